//! The record of machines that have moved between providers: the companion `Migrations`.

use alloy::{
    consensus::Transaction as _,
    providers::Provider as _,
    rpc::types::Log,
    sol_types::{SolEvent as _, SolInterface as _, SolStruct as _, eip712_domain},
};
use alloy_primitives::{Address, B256, Bytes};
use serde::Serialize;
use sublet_contracts::Migrations::{self, MigrationsCalls};
use sublet_market::{Migration, OrderSignature};

use crate::{
    call::Call,
    calldata::solidity_migration,
    client::Chain,
    error::{ChainError, unreadable_log},
    event,
};

/// A migration that was recorded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Moved {
    /// What both providers have signed.
    #[serde(flatten)]
    pub migration: Migration,
    /// The provider of the old lease.
    pub giver: Address,
    /// The provider of the new one.
    pub taker: Address,
    /// The block.
    pub block: u64,
    /// Its time, Unix seconds.
    pub timestamp: u64,
    /// The transaction.
    pub tx: B256,
}

/// What was signed of the record `logged`, and the signatures, by the input of its transaction.
fn signed_in(input: &[u8], logged: &Migration) -> Result<(Migration, [Bytes; 2]), ChainError> {
    let (signed, said, signatures) = match MigrationsCalls::abi_decode(input) {
        Ok(MigrationsCalls::record(call)) => (*logged, call.m, [call.giverSignature, call.takerSignature]),
        Ok(MigrationsCalls::activateAndRecord(call)) => {
            (Migration { started_at: 0, ..*logged }, call.m, [call.giverSignature, call.takerSignature])
        }
        _ => return Err(unreadable_log("its transaction records no migration by itself")),
    };
    if said != solidity_migration(&signed) {
        return Err(unreadable_log("its transaction says something else"));
    }
    Ok((signed, signatures))
}

/// Reads the companion `Migrations`. Its queries fail if the market has none, or the RPC does not answer.
#[derive(Debug, Clone, Copy)]
pub struct MigrationsClient<'a>(pub(super) &'a Chain);

impl MigrationsClient<'_> {
    /// Whether migrations are recorded in this network.
    #[must_use]
    pub fn records_moves(self) -> bool {
        self.0.deployment().migrations().is_ok()
    }

    /// What both providers sign of a migration (EIP-712).
    pub fn migration_digest(self, migration: &Migration) -> Result<B256, ChainError> {
        let domain = eip712_domain! {
            name: "Sublet Migrations",
            version: "1",
            chain_id: self.0.deployment().chain_id,
            verifying_contract: self.0.deployment().migrations()?,
        };
        Ok(solidity_migration(migration).eip712_signing_hash(&domain))
    }

    /// What this node's key signs so that `Migrations` can activate a lease in its name. The lease's own deadline limits it.
    #[must_use]
    pub fn activation_digest(self, id: B256) -> B256 {
        self.0.to_sign(&Call::Activate { id }, u64::MAX).digest(&self.0.domain())
    }

    /// The records that name a lease, as the machine's first one or as one that it left or came to; the oldest first.
    pub async fn moves_of(self, lease: B256) -> Result<Vec<Moved>, ChainError> {
        let all = event::filter::<Migrations::Moved>(self.0.deployment().migrations()?);
        let filters = [all.clone().topic1(lease), all.clone().topic2(lease), all.topic3(lease)];
        let mut moves = Vec::new();
        for log in self.0.scanner().past(&filters).await? {
            moves.push(self.moved(&log).await?);
        }
        Ok(moves)
    }

    async fn moved(self, log: &Log) -> Result<Moved, ChainError> {
        let (block, tx, timestamp) = self.0.scanner().place(log).await?;
        let event = Migrations::Moved::decode_log(&log.inner).map_err(unreadable_log)?.data;
        let migration = Migration {
            machine: event.machine,
            from_lease: event.fromLease,
            to_lease: event.toLease,
            constraints: event.constraints,
            stopped_at: event.stoppedAt,
            started_at: event.startedAt,
            performance: event.performance,
            charge: event.charge,
        };
        Ok(Moved { migration, giver: event.giver, taker: event.taker, block, timestamp, tx })
    }

    /// Who has signed a record, the source first, by the signatures in its transaction; checked against what it says.
    ///
    /// # Errors
    /// Also if its transaction does not match the record.
    pub async fn signers_of(self, moved: &Moved) -> Result<[Address; 2], ChainError> {
        let rpc = self.0.rpc();
        let found =
            rpc.ask("eth_getTransactionByHash", rpc.provider().get_transaction_by_hash(moved.tx)).await?;
        let found = found.ok_or_else(|| unreadable_log("its transaction is not there"))?;
        let (signed, [giver, taker]) = signed_in(found.input(), &moved.migration)?;
        let digest = self.migration_digest(&signed)?;
        let signer = |signature: &Bytes| {
            let signature = OrderSignature::try_from(&signature[..]);
            signature.and_then(|signature| signature.recover(digest)).map_err(unreadable_log)
        };
        Ok([signer(&giver)?, signer(&taker)?])
    }
}
