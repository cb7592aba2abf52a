//! The calls of the contracts that a node makes, as storable values.

use alloy::sol_types::SolCall as _;
use alloy_primitives::{Address, B256, Bytes, U256};
use serde::{Deserialize, Serialize};
use sublet_contracts::{Access, CloudToken, Credentials, Ledger, Market};
use sublet_market::{Accept, Bid, MarketEvent, Migration, OrderSignature, Signed, SignedCall, Token};

use super::{
    deployment::{Deployment, VOUCHERS},
    error::ChainError,
    version::Version,
};
use crate::{
    calldata::{self, call_for, multicall, signature_bytes, split},
    event,
    grant::Grant,
    payment_call::{PaymentCall, sponsored},
    receipt::Receipt,
    reservation_call::ReservationCall,
    trust_call::TrustCall,
};

/// One transaction to the token or the Market. Amounts are base units: of what goes into the Market or moves between
/// wallets, whole coins of the token move.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(clippy::large_enum_variant)] // One value for each transaction, never many at once.
pub enum Call {
    /// Lets the Market take tokens from the wallet; comes before a deposit.
    Approve {
        /// How much.
        amount: u128,
    },
    /// Moves tokens from the wallet into the Market.
    Deposit {
        /// How much.
        amount: u128,
    },
    /// The same with a permit instead of an earlier approval: one step, of which nothing is left over.
    DepositWithPermit {
        /// How much.
        amount: u128,
        /// The last second of the permit, chain time.
        deadline: u64,
        /// The wallet's key over [`TokenClient::permit_digest`](super::TokenClient::permit_digest).
        signature: OrderSignature,
    },
    /// Moves free tokens from the Market into the wallet.
    Withdraw {
        /// How much.
        amount: u128,
    },
    /// Sends tokens from the wallet to another address.
    Transfer {
        /// Who gets them.
        to: Address,
        /// How much.
        amount: u128,
    },
    /// Approves or revokes a key that may act for this maker.
    SetOperator {
        /// The operator key.
        key: Address,
        /// Approve, or revoke.
        approved: bool,
    },
    /// Opens a lease from a bid and an accept.
    Settle {
        /// The buyer's bid.
        bid: Signed<Bid>,
        /// The provider's accept.
        accept: Signed<Accept>,
    },
    /// Opens several leases, or none of them.
    SettleAll {
        /// A bid and its accept for each.
        trades: Vec<(Signed<Bid>, Signed<Accept>)>,
    },
    /// Makes several calls to the Market, or none of them.
    Batch {
        /// In their order.
        calls: Vec<Self>,
    },
    /// Makes sure that a bid never becomes a lease.
    Cancel {
        /// The bid.
        bid: Bid,
    },
    /// Voids all bids signed so far.
    BumpEpoch,
    /// Provider: the machine runs, billing starts.
    Activate {
        /// The lease.
        id: B256,
    },
    /// Ends a lease that was not activated.
    Abort {
        /// The lease.
        id: B256,
    },
    /// Buyer: pays for more time.
    TopUp {
        /// The lease.
        id: B256,
        /// Further seconds.
        secs: u32,
    },
    /// Pays the provider what is HOLD old.
    Claim {
        /// The leases.
        ids: Vec<B256>,
    },
    /// Buyer: ends a lease.
    Close {
        /// The lease.
        id: B256,
    },
    /// Buyer: ends a lease that has no working machine.
    Reject {
        /// The lease.
        id: B256,
    },
    /// Provider: ends a lease before its time.
    ProviderClose {
        /// The lease.
        id: B256,
    },
    /// Ends a lease whose funds ended HOLD ago.
    Finish {
        /// The lease.
        id: B256,
    },
    /// Burns the collected fees.
    FlushBurn,
    /// Anchors the root of usage records on the Ledger.
    Anchor {
        /// Over the digests of the records.
        root: B256,
        /// How many there are.
        count: u64,
    },
    /// Records that a machine has moved between two providers.
    RecordMove {
        /// What both have signed.
        migration: Migration,
        /// The giver's signature, and the taker's.
        signatures: [OrderSignature; 2],
    },
    /// Activates the lease that a machine has come to and records its move, both or neither.
    ActivateAndRecord {
        /// What both have signed: without the time of its start.
        migration: Migration,
        /// The giver's signature, and the taker's.
        signatures: [OrderSignature; 2],
        /// The taker's over [`activation_digest`](super::MigrationsClient::activation_digest).
        activation: OrderSignature,
    },
    /// Replaces the list of credentials that this key has revoked.
    PublishStatusList {
        /// Its bits, compressed by GZIP.
        list: Bytes,
    },
    /// Gives an account roles on a lease, in place of those that it had.
    Grant {
        /// The lease.
        lease: B256,
        /// Who gets them.
        account: Address,
        /// Which, and for how long.
        grant: Grant,
    },
    /// Takes an account's roles on a lease back.
    Revoke {
        /// The lease.
        lease: B256,
        /// Who loses them.
        account: Address,
    },
    /// Makes an organisation.
    CreateOrganisation,
    /// Takes a member into an organisation, or lets it go.
    SetMember {
        /// The organisation.
        organisation: Address,
        /// Who.
        member: Address,
        /// Take in, or let go.
        is_member: bool,
    },
    /// Makes an organisation whose members are those to whom enough signers agree.
    CreateCouncil {
        /// Who decides.
        signers: Vec<Address>,
        /// How many must agree.
        needed: u8,
    },
    /// Says whether this key, a signer of a council, agrees to a member.
    Agree {
        /// The council.
        council: Address,
        /// Who is to be in, or out.
        member: Address,
        /// Agree, or not any more.
        agrees: bool,
    },
    /// Calls a contract of an application: see [`InfraOrder`](super::InfraOrder), which says what may be called.
    Infra {
        /// The contract.
        to: Address,
        /// Selector and arguments.
        data: Bytes,
    },
    /// Something of validators and service levels, in their first version.
    Trust(TrustCall),
    /// Makes a call that another key has signed, and pays its gas.
    For {
        /// The signed call.
        call: SignedCall,
    },
    /// As [`Call::Trust`], in the second version.
    Trust2(TrustCall),
    /// Something of relayers, vouchers and interruptible leases.
    Payment(PaymentCall),
    /// Something of reserved capacity.
    Reservation(ReservationCall),
    /// As [`Call::For`], for a voucher's account.
    Sponsored {
        /// The voucher.
        account: Address,
        /// The signed call.
        call: SignedCall,
        /// What it is.
        inner: Box<Self>,
    },
}

impl Call {
    /// The contract's name of the function.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Approve { .. } => "approve",
            Self::Deposit { .. } => "deposit",
            Self::DepositWithPermit { .. } => "depositWithPermit",
            Self::Withdraw { .. } => "withdraw",
            Self::Transfer { .. } => "transfer",
            Self::SetOperator { .. } => "setOperator",
            Self::Settle { .. } => "settle",
            Self::SettleAll { .. } | Self::Batch { .. } => "multicall",
            Self::Cancel { .. } => "cancel",
            Self::BumpEpoch => "bumpEpoch",
            Self::Activate { .. } => "activate",
            Self::Abort { .. } => "abort",
            Self::TopUp { .. } => "topUp",
            Self::Claim { .. } => "claim",
            Self::Close { .. } => "close",
            Self::Reject { .. } => "reject",
            Self::ProviderClose { .. } => "providerClose",
            Self::Finish { .. } => "finish",
            Self::FlushBurn => "flushBurn",
            Self::Anchor { .. } => "anchor",
            Self::RecordMove { .. } => "recordMove",
            Self::ActivateAndRecord { .. } => "activateAndRecord",
            Self::PublishStatusList { .. } => "publish",
            Self::Grant { .. } => "grant",
            Self::Revoke { .. } => "revoke",
            Self::CreateOrganisation => "createOrganisation",
            Self::SetMember { .. } => "setMember",
            Self::CreateCouncil { .. } => "createCouncil",
            Self::Agree { .. } => "agree",
            Self::Infra { data, .. } => calldata::name_of(data),
            Self::Trust(call) | Self::Trust2(call) => call.name(),
            Self::For { .. } => "callFor",
            Self::Payment(call) => call.name(),
            Self::Reservation(call) => call.name(),
            Self::Sponsored { inner, .. } => inner.name(),
        }
    }

    /// Whether it is a call that needs a buyer's authority.
    #[must_use]
    pub fn is_buyers(&self) -> bool {
        match self {
            Self::Settle { .. }
            | Self::Cancel { .. }
            | Self::TopUp { .. }
            | Self::Close { .. }
            | Self::Reject { .. } => true,
            Self::Batch { calls } => calls.iter().all(Self::is_buyers),
            _ => false,
        }
    }

    /// The contract that is called, and the call data.
    ///
    /// # Errors
    /// The network has no such contract, or its Market no such function.
    pub(crate) fn encode(&self, deployment: &Deployment) -> Result<(Address, Bytes), ChainError> {
        if matches!(
            self,
            Self::Settle { .. }
                | Self::SettleAll { .. }
                | Self::Batch { .. }
                | Self::Cancel { .. }
                | Self::For { .. }
        ) {
            deployment.require_current()?;
        }
        let to = match self {
            Self::Trust(call) => return call.encode(deployment, Version::First),
            Self::Trust2(call) => return call.encode(deployment, Version::Second),
            Self::Payment(call) => return call.encode(deployment),
            Self::Reservation(call) => return call.encode(deployment),
            Self::Sponsored { .. } => deployment.companion(VOUCHERS)?,
            Self::Approve { .. } | Self::Transfer { .. } => deployment.token,
            Self::Anchor { .. } => deployment.ledger()?,
            Self::RecordMove { .. } | Self::ActivateAndRecord { .. } => deployment.migrations()?,
            Self::PublishStatusList { .. } => deployment.credentials()?,
            Self::Grant { .. }
            | Self::Revoke { .. }
            | Self::CreateOrganisation
            | Self::SetMember { .. }
            | Self::CreateCouncil { .. }
            | Self::Agree { .. } => deployment.access()?,
            Self::Infra { to, .. } => *to,
            _ => deployment.market,
        };
        Ok((to, self.data(deployment.market, &deployment.unit()).into()))
    }

    /// Selector and arguments.
    pub(crate) fn data(&self, market: Address, token: &Token) -> Vec<u8> {
        let coins = |amount: &u128| U256::from(token.coins(*amount));
        match self {
            Self::Approve { amount } => {
                CloudToken::approveCall { spender: market, value: coins(amount) }.abi_encode()
            }
            Self::Transfer { to, amount } => {
                CloudToken::transferCall { to: *to, value: coins(amount) }.abi_encode()
            }
            Self::Deposit { amount } => Market::depositCall { amount: coins(amount) }.abi_encode(),
            Self::DepositWithPermit { amount, deadline, signature } => {
                with_permit(coins(amount), *deadline, signature)
            }
            Self::Withdraw { amount } => Market::withdrawCall { amount: U256::from(*amount) }.abi_encode(),
            Self::SetOperator { key, approved } => {
                Market::setOperatorCall { key: *key, approved: *approved }.abi_encode()
            }
            Self::Settle { bid, accept } => settlement(bid, accept),
            Self::SettleAll { trades } => multicall(trades.iter().map(|it| settlement(&it.0, &it.1))),
            Self::Batch { calls } => multicall(calls.iter().map(|call| call.data(market, token))),
            Self::Cancel { bid } => Market::cancelCall { bid: bid.into() }.abi_encode(),
            Self::BumpEpoch => Market::bumpEpochCall {}.abi_encode(),
            Self::Activate { id } => Market::activateCall { id: *id }.abi_encode(),
            Self::Abort { id } => Market::abortCall { id: *id }.abi_encode(),
            Self::TopUp { id, secs } => Market::topUpCall { id: *id, secs: *secs }.abi_encode(),
            Self::Claim { ids } => Market::claimCall { ids: ids.clone() }.abi_encode(),
            Self::Close { id } => Market::closeCall { id: *id }.abi_encode(),
            Self::Reject { id } => Market::rejectCall { id: *id }.abi_encode(),
            Self::ProviderClose { id } => Market::providerCloseCall { id: *id }.abi_encode(),
            Self::Finish { id } => Market::finishCall { id: *id }.abi_encode(),
            Self::FlushBurn => Market::flushBurnCall {}.abi_encode(),
            Self::PublishStatusList { list } => Credentials::publishCall { list: list.clone() }.abi_encode(),
            Self::Anchor { root, count } => Ledger::anchorCall { root: *root, count: *count }.abi_encode(),
            Self::RecordMove { migration, signatures } => {
                calldata::record_migration(migration, signatures, None)
            }
            Self::ActivateAndRecord { migration, signatures, activation } => {
                calldata::record_migration(migration, signatures, Some(activation))
            }
            Self::Grant { lease, account, grant } => {
                Access::grantCall { lease: *lease, account: *account, terms: grant.to_solidity() }
                    .abi_encode()
            }
            Self::Revoke { lease, account } => {
                Access::revokeCall { lease: *lease, account: *account }.abi_encode()
            }
            Self::CreateOrganisation => Access::createOrganisationCall {}.abi_encode(),
            Self::SetMember { organisation, member, is_member } => {
                Access::setMemberCall::new((*organisation, *member, *is_member)).abi_encode()
            }
            Self::CreateCouncil { signers, needed } => {
                Access::createCouncilCall { signers: signers.clone(), needed: *needed }.abi_encode()
            }
            Self::Agree { council, member, agrees } => {
                Access::agreeCall { council: *council, member: *member, agrees: *agrees }.abi_encode()
            }
            Self::Infra { data, .. } => data.to_vec(),
            // Goes to contracts of its own: see `encode`.
            Self::Trust(_) | Self::Trust2(_) | Self::Payment(_) | Self::Reservation(_) => Vec::new(),
            Self::Sponsored { account, call, .. } => sponsored(*account, call),
            Self::For { call } => call_for(call),
        }
    }
}

fn with_permit(coins: U256, deadline: u64, signature: &OrderSignature) -> Vec<u8> {
    let (v, r, s) = split(signature);
    Market::depositWithPermitCall { amount: coins, deadline: U256::from(deadline), v, r, s }.abi_encode()
}

fn settlement(bid: &Signed<Bid>, accept: &Signed<Accept>) -> Vec<u8> {
    Market::settleCall {
        bid: (&bid.order).into(),
        bidSignature: signature_bytes(&bid.signature),
        accept: (&accept.order).into(),
        acceptSignature: signature_bytes(&accept.signature),
    }
    .abi_encode()
}

/// A transaction that was mined and did what it should.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxReport {
    /// The function that was called.
    pub call: String,
    /// The transaction.
    pub hash: B256,
    /// The block that has it.
    pub block: u64,
    /// Gas that was used.
    pub gas_used: u64,
    /// What it cost, in wei.
    pub fee_wei: u128,
    /// What the Market said, in order.
    pub events: Vec<MarketEvent>,
}

impl Version {
    /// A transaction to the contracts of this version.
    #[must_use]
    pub fn call(self, call: TrustCall) -> Call {
        match self {
            Self::First => Call::Trust(call),
            Self::Second => Call::Trust2(call),
        }
    }
}

/// What a receipt says, with the Market's events.
pub(crate) fn report(call: &str, receipt: &Receipt, market: Address) -> Result<TxReport, ChainError> {
    let logs = receipt.inner.logs().iter().filter(|log| log.address() == market);
    let events: Vec<_> = logs.map(event::decode).collect::<Result<_, _>>()?;
    Ok(TxReport {
        call: call.to_owned(),
        hash: receipt.transaction_hash,
        block: receipt.block_number.unwrap_or_default(),
        gas_used: receipt.gas_used,
        fee_wei: receipt.fee_wei(),
        events: events.into_iter().flatten().collect(),
    })
}
