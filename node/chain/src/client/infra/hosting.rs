//! What a host does and hears in an application, where the two versions differ.

use alloy::sol_types::SolValue as _;
use alloy_primitives::{Address, B256, Bytes, keccak256};
use sublet_contracts::{Application as Contract, Application2, IApplication};

use super::Application;
use crate::{
    call::TxReport,
    error::{ChainError, unreadable_log},
    parts::send_in_parts,
    version::Version,
};

/// Whether an epoch has lasted twice its time. Its hosts' nodes would have closed it, so they are gone or have left.
#[must_use]
pub fn is_epoch_overdue(epoch: &IApplication::Epoch, epoch_seconds: u64, now: u64) -> bool {
    now >= epoch.startedAt.saturating_add(epoch_seconds.saturating_mul(2))
}

impl Application {
    /// Says which workers are up in an epoch, in several transactions if one would need too much gas.
    ///
    /// # Errors
    /// As [`crate::Chain::execute`]; the second version refuses it once that epoch is over.
    pub async fn report(
        &self,
        number: u32,
        node: B256,
        reports: Vec<IApplication::Report>,
    ) -> Result<TxReport, ChainError> {
        send_in_parts(&reports, |part| self.report_part(number, node, part.to_vec())).await
    }

    async fn report_part(
        &self,
        number: u32,
        node: B256,
        reports: Vec<IApplication::Report>,
    ) -> Result<TxReport, ChainError> {
        if self.version == Version::First {
            return self.send(Contract::reportCall { node, reports }).await;
        }
        let report =
            |IApplication::Report { seat, addressHash: hash, measurement }| (seat, hash, measurement).into();
        let reports = reports.into_iter().map(report).collect();
        self.send(Application2::reportInCall { number, node, reports }).await
    }

    /// Whether the number that deals the next epoch is there.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn is_drawn(&self, epoch: &IApplication::Epoch) -> Result<bool, ChainError> {
        Ok(match (epoch.drawBlock, self.version) {
            (0, _) => false,
            (block, Version::First) => self.chain.newest().head.number > block,
            (number, Version::Second) => self.chain.validators().revealed_seed(number).await?.is_some(),
        })
    }

    /// What `openEpoch` is shown of the draw: the block's header in RLP, and nothing in the second version.
    ///
    /// # Errors
    /// The endpoint has no such block, or its fields do not make its hash.
    pub async fn header(&self, number: u64) -> Result<Bytes, ChainError> {
        if self.version == Version::Second {
            return Ok(Bytes::new());
        }
        let block = self.chain.rpc().full_block(number).await?;
        let problem =
            |reason: &str| ChainError::Decode { what: "a block's header", reason: reason.to_owned() };
        let header = block.ok_or_else(|| problem("the endpoint does not have the block"))?.header;
        let encoded = alloy_rlp::encode(&header.inner);
        if keccak256(&encoded) != header.hash {
            return Err(problem("its fields do not make its hash: this chain's headers have others"));
        }
        Ok(encoded.into())
    }

    /// Settings that wait, and from when on they may hold.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn announced(&self) -> Result<Option<(IApplication::Settings, u64)>, ChainError> {
        if self.version == Version::First {
            return Ok(None);
        }
        let found = self.ask(Application2::announcedCall {}).await?;
        let settings = IApplication::Settings::abi_decode(&found.settings_.abi_encode());
        let settings = settings.map_err(unreadable_log)?;
        Ok((found.dueAt > 0).then_some((settings, found.dueAt)))
    }

    /// Whether an account is expelled or blocked.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn is_blocked(&self, host: Address) -> Result<bool, ChainError> {
        self.ask(Contract::isBlockedCall { what: host.into_word() }).await
    }

    /// Whether a host's reports are refused for its account, its certificate or its DID.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn shuts_out(&self, host: &IApplication::HostView) -> Result<bool, ChainError> {
        let did = (!host.did.is_empty()).then(|| keccak256(&host.did));
        let certificate = (!host.certificate.is_zero()).then_some(host.certificate);
        for what in [Some(host.host.into_word()), certificate, did].into_iter().flatten() {
            if self.ask(Contract::isBlockedCall { what }).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// What a manager wants burned of a host's stake, base units, unless the stake is free by a moment.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn forfeit(&self, host: Address) -> Result<Option<(u128, u64)>, ChainError> {
        if self.version == Version::First {
            return Ok(None);
        }
        let found = self.ask(Application2::forfeitsCall { host }).await?;
        let amount = self.chain.deployment().unit().base_units(found.coins.to());
        Ok((amount > 0).then_some((amount, found.dueAt)))
    }
}
