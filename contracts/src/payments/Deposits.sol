// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IERC3009 } from "@openzeppelin/contracts/interfaces/draft-IERC3009.sol";
import { IERC20Permit } from "@openzeppelin/contracts/token/ERC20/extensions/IERC20Permit.sol";
import { SafeERC20, IERC20 } from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import { ReentrancyGuardTransient } from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import { ECDSA } from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";
import { MessageHashUtils } from "@openzeppelin/contracts/utils/cryptography/MessageHashUtils.sol";

import { IMarket } from "../market/interfaces/IMarket.sol";
import { IDeposits } from "./interfaces/IDeposits.sol";

/// @title Deposits into the Market by signature alone
/// @dev No owner. It holds no tokens between calls.
contract Deposits is IDeposits, ReentrancyGuardTransient {
    using SafeERC20 for IERC20;

    bytes32 private constant TYPEHASH =
        keccak256("Deposit(address owner,uint256 amount,address relayer,uint256 fee,uint64 validUntil,uint64 salt)");

    IMarket private immutable MARKET;
    IERC20 private immutable TOKEN;

    /// @inheritdoc IDeposits
    mapping(bytes32 order => bool) public wasMade;

    constructor(IMarket market) {
        (MARKET, TOKEN) = (market, market.token());
    }

    /// @inheritdoc IDeposits
    function depositWithAuthorization(Deposit calldata order, TokenSignature calldata authorization)
        external
        nonReentrant
    {
        (bytes32 id, uint256 before) = _begin(order);
        _receive(order, id, authorization);
        _forward(order, id, before);
    }

    /// @inheritdoc IDeposits
    function depositWithPermit(Deposit calldata order, bytes calldata signature, TokenSignature calldata permit)
        external
        nonReentrant
    {
        (bytes32 id, uint256 before) = _begin(order);
        // slither-disable-next-line unused-return
        (address signer,,) = ECDSA.tryRecoverCalldata(id, signature);
        if (signer != order.owner || signer == address(0)) revert DepositSignatureInvalid(signer, order.owner);
        _pull(order, permit);
        _forward(order, id, before);
    }

    /// @inheritdoc IDeposits
    function digest(Deposit calldata order) public view returns (bytes32) {
        return MessageHashUtils.toTypedDataHash(MARKET.domainSeparator(), keccak256(abi.encode(TYPEHASH, order)));
    }

    function _begin(Deposit calldata order) private returns (bytes32 id, uint256 balance) {
        if (block.timestamp > order.validUntil) revert DepositExpired(order.validUntil, block.timestamp);
        id = digest(order);
        if (wasMade[id]) revert DepositWasMade(id);
        wasMade[id] = true;
        balance = TOKEN.balanceOf(address(this));
    }

    function _receive(Deposit calldata order, bytes32 id, TokenSignature calldata signed) private {
        (uint256 total, uint256 validBefore) = (order.amount + order.fee, uint256(order.validUntil) + 1);
        IERC3009(address(TOKEN))
            .receiveWithAuthorization(
                order.owner, address(this), total, 0, validBefore, id, signed.v, signed.r, signed.s
            );
    }

    function _pull(Deposit calldata order, TokenSignature calldata signed) private {
        uint256 total = order.amount + order.fee;
        try IERC20Permit(address(TOKEN))
            .permit(order.owner, address(this), total, order.validUntil, signed.v, signed.r, signed.s) { }
            catch { }
        // The owner has signed the order.
        // slither-disable-next-line arbitrary-send-erc20,arbitrary-send-erc20-permit
        TOKEN.safeTransferFrom(order.owner, address(this), total);
    }

    /// @dev Deposits what has arrived beside the fee, which is less than the amount if the token takes a fee itself.
    function _forward(Deposit calldata order, bytes32 id, uint256 before) private {
        uint256 amount = TOKEN.balanceOf(address(this)) - before - order.fee;
        emit Relayed(id, order.owner, order.relayer, amount, order.fee);
        if (order.fee != 0) TOKEN.safeTransfer(order.relayer, order.fee);
        TOKEN.forceApprove(address(MARKET), amount);
        MARKET.depositFor(order.owner, amount);
    }
}
