//! The parts of Across's contracts that transfers use, and the calls that an order makes of them.

use alloy::{
    sol,
    sol_types::{SolCall, SolValue as _},
};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use serde::{Deserialize, Serialize};
use sublet_contracts::{CloudToken, Market};
use sublet_market::{
    MarketCall, SignedCall,
    bridge::{BridgeOrder, SignedBridgeOrder},
};

use crate::{
    calldata::{call_for, signature_bytes},
    deployment::Deployment,
    error::ChainError,
};

/// Where the second argument of a call starts in its data.
const SECOND_ARGUMENT: u8 = 4 + 32;

sol! {
    // SpokePoolPeriphery
    struct Fees {
        uint256 amount;
        address recipient;
    }
    struct BaseDepositData {
        address inputToken;
        bytes32 outputToken;
        uint256 outputAmount;
        address depositor;
        bytes32 recipient;
        uint256 destinationChainId;
        bytes32 exclusiveRelayer;
        uint32 quoteTimestamp;
        uint32 fillDeadline;
        uint32 exclusivityParameter;
        bytes message;
    }
    struct DepositData {
        Fees submissionFees;
        BaseDepositData baseDepositData;
        uint256 inputAmount;
        address spokePool;
        uint256 nonce;
    }
    function depositWithAuthorization(
        address owner, DepositData data, uint256 validAfter, uint256 validBefore, bytes signature
    ) external;
    function getERC3009DepositWitness(DepositData data) external pure returns (bytes32);
    function getDepositId(
        address depositor, address authorizer, bytes32 nonceIdentifier, uint256 nonce, address spokePool
    ) external view returns (uint256);

    // SpokePool
    struct RelayData {
        bytes32 depositor;
        bytes32 recipient;
        bytes32 exclusiveRelayer;
        bytes32 inputToken;
        bytes32 outputToken;
        uint256 inputAmount;
        uint256 outputAmount;
        uint256 originChainId;
        uint256 depositId;
        uint32 fillDeadline;
        uint32 exclusivityDeadline;
        bytes message;
    }
    struct FillInfo {
        bytes32 recipient;
        bytes32 messageHash;
        uint256 outputAmount;
        uint8 fillType;
    }
    event FilledRelay(
        bytes32 inputToken, bytes32 outputToken, uint256 inputAmount, uint256 outputAmount, uint256 repaymentChainId,
        uint256 indexed originChainId, uint256 indexed depositId, uint32 fillDeadline, uint32 exclusivityDeadline,
        bytes32 exclusiveRelayer, bytes32 indexed relayer, bytes32 depositor, bytes32 recipient, bytes32 messageHash,
        FillInfo info
    );
    function fillStatuses(bytes32 relayHash) external view returns (uint256);
    function pausedDeposits() external view returns (bool);
    function pausedFills() external view returns (bool);

    // MulticallHandler
    struct HandlerCall {
        address target;
        bytes callData;
        uint256 value;
    }
    struct Instructions {
        HandlerCall[] calls;
        address fallbackRecipient;
    }
    struct Replacement {
        address token;
        uint256 offset;
    }
    function handleV3AcrossMessage(address token, uint256 amount, address relayer, bytes message) external;
    function makeCallWithBalance(address target, bytes callData, uint256 value, Replacement[] replacement) external;
}

/// The token and Across's contracts on one chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct BridgeEnd {
    /// The chain.
    pub chain_id: u64,
    /// The market's token there.
    pub token: Address,
    /// `SpokePool`, which holds what is sent and records what has arrived.
    pub spoke_pool: Address,
    /// `SpokePoolPeriphery`, which takes signed deposits.
    pub periphery: Address,
}

/// The way of one transfer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// Where the tokens leave.
    pub origin: BridgeEnd,
    /// Where they arrive.
    pub destination: BridgeEnd,
    /// `MulticallHandler` on the market's chain.
    pub handler: Address,
    /// The Market, if the destination is its chain. Otherwise the tokens arrive in their owner's wallet.
    pub credited_in: Option<Address>,
}

impl Route {
    /// Who gets the tokens on the destination, and what it is told to do with them.
    ///
    /// The handler deposits whatever has arrived, so the message does not depend on the fee that is quoted for it.
    #[must_use]
    pub fn delivery(&self, owner: Address) -> (Address, Bytes) {
        let Some(market) = self.credited_in else { return (owner, Bytes::new()) };
        let token = self.destination.token;
        let with_balance = |target, call: Vec<u8>| {
            let replacement = vec![Replacement { token, offset: U256::from(SECOND_ARGUMENT) }];
            let call =
                makeCallWithBalanceCall { target, callData: call.into(), value: U256::ZERO, replacement };
            (self.handler, call.abi_encode())
        };
        let calls = [
            with_balance(token, CloudToken::approveCall { spender: market, value: U256::ZERO }.abi_encode()),
            with_balance(market, Market::depositForCall { maker: owner, amount: U256::ZERO }.abi_encode()),
        ];
        (self.handler, all_or_nothing(calls))
    }

    pub(crate) fn deposit_data(&self, order: &BridgeOrder) -> DepositData {
        let (recipient, message) = self.delivery(order.owner);
        DepositData {
            submissionFees: Fees { amount: U256::from(order.relay_fee), recipient: order.relayer },
            baseDepositData: BaseDepositData {
                inputToken: self.origin.token,
                outputToken: self.destination.token.into_word(),
                outputAmount: U256::from(order.output),
                depositor: order.owner,
                recipient: recipient.into_word(),
                destinationChainId: U256::from(self.destination.chain_id),
                exclusiveRelayer: B256::ZERO,
                quoteTimestamp: order.quoted_at,
                fillDeadline: order.fill_deadline,
                exclusivityParameter: 0,
                message,
            },
            inputAmount: U256::from(order.input),
            spokePool: self.origin.spoke_pool,
            nonce: U256::from(order.salt),
        }
    }

    /// The hash of all that an order says. It is the nonce of the token's authorization, which so binds the whole order.
    #[must_use]
    pub fn witness(&self, order: &BridgeOrder) -> B256 {
        keccak256([keccak256("BridgeWitness").as_slice(), &self.deposit_data(order).abi_encode()].concat())
    }

    /// The key under which the destination's pool records the order's arrival.
    pub(crate) fn relay_hash(&self, order: &BridgeOrder, deposit_id: U256) -> B256 {
        let (recipient, message) = self.delivery(order.owner);
        let relay = RelayData {
            depositor: order.owner.into_word(),
            recipient: recipient.into_word(),
            exclusiveRelayer: B256::ZERO,
            inputToken: self.origin.token.into_word(),
            outputToken: self.destination.token.into_word(),
            inputAmount: U256::from(order.input),
            outputAmount: U256::from(order.output),
            originChainId: U256::from(self.origin.chain_id),
            depositId: deposit_id,
            fillDeadline: order.fill_deadline,
            exclusivityDeadline: 0,
            message,
        };
        keccak256((relay, U256::from(self.destination.chain_id)).abi_encode_params())
    }

    /// The periphery's call that puts an order's tokens into the bridge.
    pub(crate) fn deposit(&self, signed: &SignedBridgeOrder) -> Vec<u8> {
        depositWithAuthorizationCall {
            owner: signed.order.owner,
            data: self.deposit_data(&signed.order),
            validAfter: U256::ZERO,
            validBefore: valid_before(&signed.order),
            signature: signature_bytes(&signed.authorization),
        }
        .abi_encode()
    }

    /// The handler's call that withdraws an order's tokens from the Market to their owner, and puts them into the bridge.
    pub(crate) fn withdrawal(
        &self,
        signed: &SignedBridgeOrder,
        deployment: &Deployment,
    ) -> Result<(Address, Vec<u8>), ChainError> {
        deployment.require_current()?;
        let unsigned =
            || ChainError::Decode { what: "a bridge order", reason: "it has no withdrawal".into() };
        let signature = signed.withdrawal.ok_or_else(unsigned)?;
        let call = call_for(&SignedCall { call: market_call(&signed.order, deployment), signature });
        let message =
            all_or_nothing([(deployment.market, call), (self.origin.periphery, self.deposit(signed))]);
        Ok((self.handler, handle(message).abi_encode()))
    }
}

/// The Market's call that withdraws an order's total to its owner's wallet.
#[must_use]
pub fn market_call(order: &BridgeOrder, deployment: &Deployment) -> MarketCall {
    let amount = U256::from(deployment.unit().base_units(order.total()));
    let data = Market::withdrawCall { amount }.abi_encode();
    MarketCall { from: order.owner, data, valid_until: order.valid_until.into(), salt: order.salt }
}

pub(crate) fn valid_before(order: &BridgeOrder) -> U256 {
    U256::from(u64::from(order.valid_until) + 1)
}

/// Has the handler follow instructions, which anybody may do.
pub(crate) fn handle(message: Bytes) -> handleV3AcrossMessageCall {
    handleV3AcrossMessageCall { token: Address::ZERO, amount: U256::ZERO, relayer: Address::ZERO, message }
}

/// Without a fallback recipient, the handler reverts if one of the calls does.
pub(crate) fn all_or_nothing<const N: usize>(calls: [(Address, Vec<u8>); N]) -> Bytes {
    let call =
        |(target, data): (Address, Vec<u8>)| HandlerCall { target, callData: data.into(), value: U256::ZERO };
    Instructions { calls: calls.map(call).into(), fallbackRecipient: Address::ZERO }.abi_encode().into()
}
