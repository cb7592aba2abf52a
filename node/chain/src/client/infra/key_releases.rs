//! The companion `KeyReleases`: the boots of confidential workers to which holders may release their shares.

use alloy::{
    rpc::types::Log,
    sol_types::{SolCall as _, SolEvent as _},
};
use alloy_primitives::{Address, B256};
use sublet_contracts::KeyReleases::{self, Recorded};

use super::Application;
use crate::{
    call::Call,
    error::{ChainError, unreadable_log},
    event,
};

impl Application {
    /// Where key releases are recorded.
    ///
    /// # Errors
    /// The market has no `KeyReleases`.
    pub fn release_log(&self) -> Result<Address, ChainError> {
        self.chain.deployment().companion("key_releases")
    }

    /// Records a boot on one of this account's seats.
    ///
    /// # Errors
    /// As [`Application::release_log`] and [`Application::send`].
    pub async fn record_release(&self, seat: u16, launch: B256, share_key: B256) -> Result<(), ChainError> {
        let call = KeyReleases::recordCall { application: self.address, seat, launch, shareKey: share_key };
        self.chain
            .execute(Call::Infra { to: self.release_log()?, data: call.abi_encode().into() })
            .await
            .map(drop)
    }

    /// Whether a host has recorded that boot.
    ///
    /// # Errors
    /// As [`Application::release_log`] and [`Application::ask`].
    pub async fn is_release_recorded(
        &self,
        host: Address,
        seat: u16,
        launch: B256,
        share_key: B256,
    ) -> Result<bool, ChainError> {
        let call = KeyReleases::isRecordedCall {
            application: self.address,
            host,
            seat,
            launch,
            shareKey: share_key,
        };
        self.chain.rpc().view("KeyReleases.isRecorded", self.release_log()?, call).await
    }

    /// All recorded boots, the oldest first.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn key_releases(&self) -> Result<Vec<Recorded>, ChainError> {
        let Ok(contract) = self.release_log() else { return Ok(Vec::new()) };
        let filter = event::filter::<Recorded>(contract).topic1(self.address.into_word());
        let read = |log: &Log| Recorded::decode_log_data(log.data()).map_err(unreadable_log);
        self.chain.scanner().all(&[filter]).await?.iter().map(read).collect()
    }
}
