// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { SafeERC20, IERC20 } from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import { Bytes } from "@openzeppelin/contracts/utils/Bytes.sol";
import { Create2 } from "@openzeppelin/contracts/utils/Create2.sol";
import { LowLevelCall } from "@openzeppelin/contracts/utils/LowLevelCall.sol";
import { Multicall } from "@openzeppelin/contracts/utils/Multicall.sol";
import { ReentrancyGuardTransient } from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";
import { SafeCast } from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import { IMarket } from "../market/interfaces/IMarket.sol";
import { VoucherAccount } from "./VoucherAccount.sol";
import { IVouchers } from "./interfaces/IVouchers.sol";

/// @title Vouchers: a sponsor's money that its holder can spend only on leases
/// @dev No owner. None of the calls that callFor allows leaves the Market, so the holder can do nothing else while it is the
/// operator.
contract Vouchers is IVouchers, ReentrancyGuardTransient {
    using SafeCast for uint256;
    using SafeERC20 for IERC20;

    struct Voucher {
        address holder;
        uint96 dailyLimit;
        address sponsor;
        uint64 end;
        /// When the current day ends, and the free balance at its start.
        uint64 dayEnd;
        uint96 dayBalance;
        uint96 cap;
        uint96 refunded;
        address[] providers;
    }

    /// @dev Bounds what a provider pays in gas to find itself.
    uint256 private constant MAX_PROVIDERS = 16;

    IMarket private immutable MARKET;
    IERC20 private immutable TOKEN;
    uint256 private immutable UNIT;

    mapping(address account => Voucher) private _vouchers;
    mapping(address sponsor => address[]) private _accounts;

    constructor(IMarket market) {
        (MARKET, TOKEN, UNIT) = (market, market.token(), market.unit());
    }

    /// @inheritdoc IVouchers
    function create(Terms calldata terms, uint256 coins) external nonReentrant returns (address account) {
        if (terms.holder == address(0) || terms.end <= block.timestamp || terms.providers.length > MAX_PROVIDERS) {
            revert TermsInvalid();
        }
        bytes32 salt = keccak256(abi.encode(msg.sender, terms.holder));
        account = Create2.computeAddress(salt, keccak256(type(VoucherAccount).creationCode));
        Voucher storage v = _vouchers[account];
        if (v.holder != address(0)) revert VoucherExists(account);
        (v.holder, v.dailyLimit, v.sponsor, v.end) = (terms.holder, terms.dailyLimit, msg.sender, terms.end);
        v.providers = terms.providers;
        _accounts[msg.sender].push(account);
        new VoucherAccount{ salt: salt }();
        v.cap = _fund(account, coins);
        emit VoucherCreated(account, msg.sender, terms.holder, v.cap);
    }

    /// @inheritdoc IVouchers
    function callFor(address account, IMarket.Call calldata request, bytes calldata signature) external nonReentrant {
        Voucher storage v = _existing(account);
        bytes[] memory calls = _calls(request.data);
        _checkAll(account, v, calls);
        uint96 before = _free(account);
        _setOperator(account, v.holder, true);
        // slither-disable-next-line unused-return
        MARKET.callFor(request, signature);
        _setOperator(account, v.holder, false);
        _checkTopUps(account, v, calls);
        uint96 left = _free(account);
        if (left < before) _count(v, before, before - left);
    }

    // slither-disable-start reentrancy-no-eth
    /// @inheritdoc IVouchers
    function refund(address account) external nonReentrant {
        Voucher storage v = _existing(account);
        bool isEnding = block.timestamp < v.end;
        if (isEnding && msg.sender != v.sponsor) revert NotSponsor(msg.sender, v.sponsor);
        // Tokens that were sent to the account as if it were a wallet would be lost otherwise. They hold nothing else up.
        uint256 stray = TOKEN.balanceOf(account);
        if (stray != 0) {
            try VoucherAccount(account).act(address(TOKEN), abi.encodeCall(IERC20.transfer, (v.sponsor, stray))) { }
                catch { }
        }
        uint256 amount = _withdraw(account, v.sponsor, isEnding);
        // Last, so that a gas limit which starves the withdrawal does not cover the rest either.
        if (isEnding) v.end = block.timestamp.toUint64();
        v.refunded += amount.toUint96();
        emit VoucherRefunded(account, v.sponsor, amount);
    }

    // slither-disable-end reentrancy-no-eth

    /// @inheritdoc IVouchers
    function isOperator(address maker, address key) external view returns (bool) {
        return MARKET.isOperator(maker, key) || (key != address(0) && _vouchers[maker].holder == key);
    }

    /// @inheritdoc IVouchers
    function holderOf(address account) external view returns (address) {
        return _vouchers[account].holder;
    }

    /// @inheritdoc IVouchers
    function voucher(address account) public view returns (VoucherView memory found) {
        Voucher storage v = _vouchers[account];
        if (v.holder == address(0)) return found;
        uint96 free = _free(account);
        uint96 available = block.timestamp < v.end ? _available(v, free) : 0;
        Terms memory terms = Terms(v.holder, v.end, v.dailyLimit, v.providers);
        return VoucherView(account, v.sponsor, terms, v.cap, free, available, v.refunded);
    }

    /// @inheritdoc IVouchers
    function vouchersOf(address sponsor, uint256 skip, uint256 count) external view returns (VoucherView[] memory all) {
        address[] storage accounts = _accounts[sponsor];
        all = new VoucherView[](Math.min(count, Math.saturatingSub(accounts.length, skip)));
        for (uint256 i = 0; i < all.length; i++) {
            all[i] = voucher(accounts[skip + i]);
        }
    }

    /// @return cap what the account was credited, which is less than was sent if the token takes a fee
    function _fund(address account, uint256 coins) private returns (uint96 cap) {
        (uint256 held, uint96 free) = (TOKEN.balanceOf(address(this)), _free(account));
        TOKEN.safeTransferFrom(msg.sender, address(this), coins);
        uint256 arrived = TOKEN.balanceOf(address(this)) - held;
        TOKEN.forceApprove(address(MARKET), arrived);
        MARKET.depositFor(account, arrived);
        return _free(account) - free;
    }

    /// @param mayFail whether a token that refuses leaves the balance in the account, instead of reverting the call
    /// @return amount the whole coins of the free balance, if they were paid
    function _withdraw(address account, address to, bool mayFail) private returns (uint256 amount) {
        uint256 free = _free(account);
        amount = free - free % UNIT;
        if (amount == 0) return 0;
        try VoucherAccount(account).act(address(MARKET), abi.encodeCall(IMarket.withdrawTo, (to, amount))) { }
        catch (bytes memory reason) {
            if (!mayFail) LowLevelCall.bubbleRevert(reason);
            return 0;
        }
    }

    function _setOperator(address account, address holder, bool approved) private {
        VoucherAccount(account).act(address(MARKET), abi.encodeCall(IMarket.setOperator, (holder, approved)));
    }

    /// @dev Counts a fall of the balance against the terms, whatever its cause: a reject's penalty can exceed its refund.
    function _count(Voucher storage v, uint96 before, uint96 needed) private {
        if (block.timestamp >= v.end) revert BeyondVoucherEnd(block.timestamp, v.end);
        if (v.dailyLimit == 0) return;
        uint96 available = _available(v, before);
        if (needed > available) revert DailyLimitReached(needed, available);
        if (block.timestamp >= v.dayEnd) (v.dayEnd, v.dayBalance) = ((block.timestamp + 1 days).toUint64(), before);
    }

    /// @dev How much of `free` the daily limit leaves. Refunds count as unspent.
    function _available(Voucher storage v, uint96 free) private view returns (uint96) {
        if (v.dailyLimit == 0) return free;
        uint256 start = block.timestamp < v.dayEnd ? v.dayBalance : free;
        return Math.saturatingSub(free, Math.saturatingSub(start, v.dailyLimit)).toUint96();
    }

    function _checkAll(address account, Voucher storage v, bytes[] memory calls) private view {
        for (uint256 i = 0; i < calls.length; i++) {
            bytes4 selector = _selector(calls[i]);
            if (!_isAllowed(selector)) revert CallNotAllowed(selector);
            if (selector == IMarket.settle.selector) _checkSettlement(account, v, calls[i]);
        }
    }

    function _checkSettlement(address account, Voucher storage v, bytes memory call) private view {
        (IMarket.Bid memory bid,, IMarket.Accept memory accept,) =
            abi.decode(_arguments(call), (IMarket.Bid, bytes, IMarket.Accept, bytes));
        // As a provider it would put up a bond, which an arbiter could hand to the holder.
        if (accept.provider == account) revert ProviderNotAllowed(account);
        // A reseller settles its own purchase in the same call.
        if (bid.buyer != account) return;
        if (!_pays(v, accept.provider)) revert ProviderNotAllowed(accept.provider);
        uint256 until = block.timestamp + accept.activateWithin + bid.duration;
        if (until > v.end) revert BeyondVoucherEnd(until, v.end);
    }

    /// @dev After the calls, so that several top-ups of one lease count together.
    function _checkTopUps(address account, Voucher storage v, bytes[] memory calls) private view {
        for (uint256 i = 0; i < calls.length; i++) {
            if (_selector(calls[i]) != IMarket.topUp.selector) continue;
            IMarket.LeaseView memory lease = MARKET.lease(abi.decode(_arguments(calls[i]), (bytes32)));
            if (lease.buyer == account && lease.fundedUntil > v.end) revert BeyondVoucherEnd(lease.fundedUntil, v.end);
        }
    }

    function _pays(Voucher storage v, address provider) private view returns (bool) {
        uint256 count = v.providers.length;
        for (uint256 i = 0; i < count; i++) {
            if (v.providers[i] == provider) return true;
        }
        return count == 0;
    }

    function _existing(address account) private view returns (Voucher storage v) {
        v = _vouchers[account];
        if (v.holder == address(0)) revert NoVoucher(account);
    }

    function _free(address account) private view returns (uint96 free) {
        // slither-disable-next-line unused-return
        (free,,) = MARKET.account(account);
    }

    /// @dev The calls of a multicall, or the one call.
    function _calls(bytes calldata data) private pure returns (bytes[] memory calls) {
        if (_selector(data) == Multicall.multicall.selector) return abi.decode(data[4:], (bytes[]));
        calls = new bytes[](1);
        calls[0] = data;
    }

    function _isAllowed(bytes4 selector) private pure returns (bool) {
        return selector == IMarket.settle.selector || selector == IMarket.topUp.selector
            || selector == IMarket.close.selector || selector == IMarket.reject.selector
            || selector == IMarket.cancel.selector || selector == IMarket.revokeAccept.selector;
    }

    /// @dev The Market appends the signer's address to a call, which would complete a selector that is cut short.
    function _selector(bytes memory call) private pure returns (bytes4) {
        // forge-lint: disable-next-line(unsafe-typecast)
        return call.length < 4 ? bytes4(0) : bytes4(call);
    }

    function _arguments(bytes memory call) private pure returns (bytes memory) {
        return Bytes.slice(call, 4);
    }
}
