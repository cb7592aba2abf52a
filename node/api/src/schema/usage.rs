//! What machines have used, as two sides sign it.

use schemars::JsonSchema;

use super::{Address, B256, Usage};

/// The usage records of a lease, with what a third party needs to check them.
#[derive(JsonSchema)]
pub struct UsageChain {
    /// The market that they are signed for.
    pub domain: Domain,
    /// The lease's id.
    pub lease: B256,
    /// Who pays.
    pub buyer: Address,
    /// Who runs the machine.
    pub provider: Address,
    /// In their order.
    pub records: Vec<UsageEntry>,
}

/// A record, and what leads from it to a root on the chain.
#[derive(JsonSchema)]
pub struct UsageProof {
    /// The market that the record is signed for.
    pub domain: Domain,
    /// Who pays.
    pub buyer: Address,
    /// Who runs the machine.
    pub provider: Address,
    /// The record.
    pub entry: UsageEntry,
    /// From the record's digest to the root, for OpenZeppelin's `MerkleProof`.
    pub path: Vec<B256>,
    /// What was anchored.
    pub root: B256,
    /// The contract Ledger.
    pub ledger: Address,
    /// Who anchored it.
    pub account: Address,
    /// The transaction that did.
    pub tx: B256,
}

/// The market that something is signed for (EIP-712).
#[derive(JsonSchema)]
pub struct Domain {
    /// The EVM chain id.
    pub chain_id: u64,
    /// The Market's address.
    pub market: Address,
    /// The Market's salt.
    pub salt: B256,
}

/// A usage record and its signatures.
#[derive(JsonSchema)]
pub struct UsageEntry {
    /// What its provider has signed.
    pub record: UsageRecord,
    /// The provider's EIP-712 signature over the struct `UsageRecord`, in the Market's domain.
    pub signature: String,
    /// The buyer's answer, if it has given one.
    pub receipt: Option<UsageReceipt>,
}

/// What a machine had used at one moment, over its whole lease.
#[derive(JsonSchema)]
pub struct UsageRecord {
    /// The lease's id.
    pub lease: B256,
    /// Its place among the lease's records, from 0 on.
    pub number: u64,
    /// When the time begins that it is about, Unix seconds of chain time.
    pub from: u64,
    /// When that ends.
    pub until: u64,
    /// No record comes after it.
    pub last: bool,
    /// All that was counted since the lease began.
    pub usage: Usage,
    /// Bytes between the machine and who reached it through its provider's node, both ways.
    pub tunnel_bytes: u64,
    /// The digest of the record before; zero for the first.
    pub previous: B256,
}

/// The buyer's answer to a record.
#[derive(JsonSchema)]
pub struct UsageReceipt {
    /// What differs from what the buyer's node saw; empty where it agrees.
    pub dispute: String,
    /// The buyer's EIP-712 signature over `UsageReceipt(bytes32 record,string dispute)`, in the Market's domain.
    pub signature: String,
}

#[cfg(test)]
mod tests {
    use schemars::SchemaGenerator;
    use serde::Serialize;
    use sublet_market::samples::{key, usage_chain};

    use super::*;

    fn same<S: JsonSchema>(real: impl Serialize) {
        let schema = S::json_schema(&mut SchemaGenerator::default()).to_value();
        let mut described: Vec<String> = schema["properties"].as_object().unwrap().keys().cloned().collect();
        let real = serde_json::to_value(real).unwrap();
        let mut sent: Vec<String> = real.as_object().unwrap().keys().cloned().collect();
        described.sort();
        sent.sort();
        assert_eq!(described, sent);
    }

    #[test]
    fn usage_records_are_described_as_they_are_sent() {
        let chain = usage_chain(&key(1), &key(2), 1);
        same::<Domain>(chain.domain);
        same::<UsageEntry>(&chain.records[0]);
        same::<UsageRecord>(chain.records[0].signed.record);
        same::<UsageReceipt>(&chain.records[0].receipt);
        same::<UsageChain>(chain);
    }
}
