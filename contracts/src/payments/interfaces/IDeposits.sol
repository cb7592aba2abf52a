// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

/// @title Deposits into the Market by signature alone
/// @notice The owner of the tokens signs an order, and anyone sends it. The order names who is paid for that, and how much.
/// @dev A withdrawal needs no contract: the owner signs a Market.callFor that also withdraws the fee to the relayer.
/// Amounts are the token's own smallest coins. Signatures are for the Market's EIP-712 domain.
interface IDeposits {
    /// @notice What the owner signs.
    struct Deposit {
        /// Whose tokens move, and whose account in the Market gets them.
        address owner;
        /// What is deposited.
        uint256 amount;
        /// Who gets the fee, whoever sends the order.
        address relayer;
        /// What the owner pays beside the amount.
        uint256 fee;
        /// Last second in which it may be made.
        uint64 validUntil;
        /// Makes otherwise equal orders different: each is made once.
        uint64 salt;
    }

    /// @notice A signature as tokens take it.
    struct TokenSignature {
        uint8 v;
        bytes32 r;
        bytes32 s;
    }

    /// @notice The order with digest `order` was made.
    event Relayed(bytes32 indexed order, address indexed owner, address indexed relayer, uint256 amount, uint256 fee);

    /// @notice The order's last second has passed.
    error DepositExpired(uint64 validUntil, uint256 nowSeconds);

    /// @notice The order was made before.
    error DepositWasMade(bytes32 order);

    /// @notice The order's signature is of `signer` (zero if malformed), not of its owner.
    error DepositSignatureInvalid(address signer, address owner);

    /// @notice Makes an order with a token that has ERC-3009, as USDC does.
    /// @param authorization of ReceiveWithAuthorization(owner, this contract, amount + fee, 0, validUntil + 1, digest(order)).
    /// The nonce binds it to the order, so no other signature is needed.
    function depositWithAuthorization(Deposit calldata order, TokenSignature calldata authorization) external;

    /// @notice Makes an order with a token that has ERC-2612.
    /// @param signature of the owner over the order's digest: 65 bytes r, s, v
    /// @param permit of Permit(owner, this contract, amount + fee, nonce, validUntil). One that fails is ignored if the
    /// allowance suffices, because anyone may have sent it before.
    function depositWithPermit(Deposit calldata order, bytes calldata signature, TokenSignature calldata permit)
        external;

    /// @notice The order's EIP-712 digest.
    function digest(Deposit calldata order) external view returns (bytes32);

    /// @notice Whether the order with this digest was made.
    function wasMade(bytes32 order) external view returns (bool);
}
