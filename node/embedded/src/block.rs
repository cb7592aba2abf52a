//! Blocks and transactions, as they are sent and as they are stored.

use alloy::{
    consensus::{
        EMPTY_ROOT_HASH, Header, Receipt, ReceiptEnvelope, SignableTransaction as _, Transaction as _,
        TxEip1559, TxEnvelope,
    },
    eips::{Decodable2718 as _, Encodable2718 as _},
};
use alloy_primitives::{Address, B64, B256, Bloom, Bytes, FixedBytes, Log, Signature, TxKind, keccak256};
use alloy_rlp::{RlpDecodable, RlpEncodable};
use serde::{Deserialize, Serialize};
use sublet_market::{OrderKey, OrderSignature};

use crate::{Charter, Error};

/// Of a block, and so of a transaction.
pub(crate) const GAS_LIMIT: u64 = 30_000_000;
/// As in geth's pool. The largest contract creation takes 49 kB.
pub(crate) const MAX_TRANSACTION_BYTES: usize = 128 << 10;
/// Of a block's transactions together.
pub(crate) const MAX_BLOCK_BYTES: usize = 1 << 20;

/// Separates the signatures of blocks from all others of the founder's key.
const DOMAIN: &[u8] = b"sublet block 1";

/// A block as members send it to each other. Its header follows from executing it.
#[derive(Debug, Clone, PartialEq, Eq, RlpEncodable, RlpDecodable)]
#[non_exhaustive]
pub struct Block {
    /// Its height.
    pub number: u64,
    /// Unix seconds.
    pub timestamp: u64,
    /// The founder's, over the hash of its header.
    pub signature: FixedBytes<65>,
    /// Signed, as EIP-2718 encodes them.
    pub transactions: Vec<Bytes>,
}

/// The newest block of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Head {
    /// Its height.
    pub number: u64,
    /// The hash of its header.
    pub hash: B256,
    /// Unix seconds.
    pub timestamp: u64,
    /// The height of the newest block with transactions. Later ones only tell the time.
    pub last_work: u64,
}

/// What is stored of every block.
#[derive(Debug, RlpEncodable, RlpDecodable)]
pub(crate) struct Seal {
    pub(crate) timestamp: u64,
    pub(crate) hash: B256,
    pub(crate) signature: FixedBytes<65>,
}

/// What a block's transactions come to. It is stored only for blocks that have some.
#[derive(Debug, Clone, Copy, RlpEncodable, RlpDecodable)]
pub(crate) struct Outcome {
    /// How many hosts the market has had.
    pub(crate) term: u64,
    /// A running digest of all changes of the state, in place of a Merkle root.
    pub(crate) state_root: B256,
    pub(crate) transactions_root: B256,
    pub(crate) receipts_root: B256,
    pub(crate) gas_used: u64,
}

impl Outcome {
    pub(crate) const GENESIS: Self = Self::empty(0, B256::ZERO);

    /// Of a block without transactions.
    pub(crate) const fn empty(term: u64, state_root: B256) -> Self {
        Self {
            term,
            state_root,
            transactions_root: EMPTY_ROOT_HASH,
            receipts_root: EMPTY_ROOT_HASH,
            gas_used: 0,
        }
    }

    /// An ordinary header of EIP-1559, so that tools can hash it. Its nonce is the term.
    pub(crate) fn header(&self, at: Place, charter: &Charter, logs_bloom: Bloom) -> Header {
        Header {
            parent_hash: at.parent,
            beneficiary: charter.founder,
            state_root: self.state_root,
            transactions_root: self.transactions_root,
            receipts_root: self.receipts_root,
            logs_bloom,
            number: at.number,
            gas_limit: GAS_LIMIT,
            gas_used: self.gas_used,
            timestamp: at.timestamp,
            mix_hash: at.parent,
            nonce: B64::from(self.term),
            base_fee_per_gas: Some(charter.gas_price()),
            ..Header::default()
        }
    }
}

/// What a transaction can see of its block.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place {
    pub(crate) number: u64,
    pub(crate) parent: B256,
    pub(crate) timestamp: u64,
}

impl Place {
    pub(crate) fn of_genesis(charter: &Charter) -> Self {
        Self { number: 0, parent: charter.digest(), timestamp: charter.created_at }
    }

    pub(crate) fn after(head: &Head, timestamp: u64) -> Self {
        Self { number: head.number.saturating_add(1), parent: head.hash, timestamp }
    }
}

fn signed_digest(hash: B256) -> B256 {
    keccak256([DOMAIN, hash.as_slice()].concat())
}

pub(crate) fn sign(key: &OrderKey, hash: B256) -> FixedBytes<65> {
    key.sign_digest(signed_digest(hash)).as_bytes().into()
}

pub(crate) fn is_signed_by(founder: Address, hash: B256, signature: FixedBytes<65>) -> bool {
    OrderSignature::from_bytes(signature.0).and_then(|it| it.recover(signed_digest(hash))) == Ok(founder)
}

/// A signed transaction whose form is checked.
#[derive(Debug, Clone)]
pub struct Transaction {
    pub(crate) raw: Bytes,
    pub(crate) envelope: TxEnvelope,
    pub(crate) from: Address,
}

impl Transaction {
    /// Reads a transaction for the chain `chain_id`.
    ///
    /// # Errors
    /// [`Error::Refused`], in geth's words where it has some.
    pub fn decode(raw: Bytes, chain_id: u64) -> Result<Self, Error> {
        let refused = |why: String| Err(Error::Refused(why));
        if raw.len() > MAX_TRANSACTION_BYTES {
            return refused(format!(
                "oversized data: a transaction has at most {MAX_TRANSACTION_BYTES} bytes"
            ));
        }
        let envelope = match TxEnvelope::decode_2718_exact(&raw) {
            Ok(envelope @ (TxEnvelope::Legacy(_) | TxEnvelope::Eip2930(_) | TxEnvelope::Eip1559(_))) => {
                envelope
            }
            Ok(_) => return refused("transaction type not supported: use type 0, 1 or 2".to_owned()),
            Err(error) => return refused(format!("invalid transaction: {error}")),
        };
        if envelope.chain_id() != Some(chain_id) {
            return refused(format!("invalid chain id: sign for chain {chain_id}"));
        }
        if envelope.gas_limit() > GAS_LIMIT {
            return refused(format!("exceeds block gas limit of {GAS_LIMIT}"));
        }
        let signature = OrderSignature::from_bytes(envelope.signature().as_bytes());
        match signature.and_then(|it| it.recover(envelope.signature_hash())) {
            Ok(from) => Ok(Self { raw, envelope, from }),
            Err(error) => refused(format!("invalid sender: {error}")),
        }
    }

    /// Signs a call, or a creation, without fees.
    ///
    /// # Errors
    /// As [`Transaction::decode`].
    pub fn sign(
        key: &OrderKey,
        chain_id: u64,
        nonce: u64,
        (to, input): (TxKind, Bytes),
        gas_limit: u64,
    ) -> Result<Self, Error> {
        Self::signed(key, TxEip1559 { chain_id, nonce, gas_limit, to, input, ..TxEip1559::default() })
    }

    pub(crate) fn signed(key: &OrderKey, unsigned: TxEip1559) -> Result<Self, Error> {
        let chain_id = unsigned.chain_id;
        let signature = Signature::from_raw_array(key.sign_digest(unsigned.signature_hash()).as_bytes());
        let signed = unsigned.into_signed(signature.map_err(|error| Error::Refused(error.to_string()))?);
        Self::decode(TxEnvelope::from(signed).encoded_2718().into(), chain_id)
    }

    /// Its hash.
    #[must_use]
    pub fn hash(&self) -> B256 {
        *self.envelope.tx_hash()
    }

    /// Who has signed it.
    #[must_use]
    pub fn sender(&self) -> Address {
        self.from
    }

    /// As EIP-2718 encodes it.
    #[must_use]
    pub fn raw(&self) -> &Bytes {
        &self.raw
    }
}

/// A transaction in a block, with its result.
#[derive(Debug, Clone, RlpEncodable, RlpDecodable)]
pub(crate) struct Executed {
    pub(crate) block: u64,
    pub(crate) index: u64,
    pub(crate) hash: B256,
    pub(crate) from: Address,
    pub(crate) is_success: bool,
    pub(crate) gas_used: u64,
    /// With that of the block's earlier transactions.
    pub(crate) cumulative_gas: u64,
    /// The index of its first log in the block.
    pub(crate) first_log: u64,
    pub(crate) logs: Vec<Log>,
    pub(crate) raw: Bytes,
}

impl Executed {
    pub(crate) fn envelope(&self) -> Result<TxEnvelope, Error> {
        TxEnvelope::decode_2718_exact(&self.raw).map_err(|error| Error::Damaged(error.to_string()))
    }

    pub(crate) fn receipt(&self, envelope: &TxEnvelope) -> ReceiptEnvelope {
        let receipt = Receipt {
            status: self.is_success.into(),
            cumulative_gas_used: self.cumulative_gas,
            logs: self.logs.clone(),
        };
        ReceiptEnvelope::from_typed(envelope.tx_type(), receipt)
    }
}

/// The bloom filter of a block with these transactions.
pub(crate) fn bloom_of(all: &[Executed]) -> Bloom {
    alloy_primitives::logs_bloom(all.iter().flat_map(|one| &one.logs))
}
