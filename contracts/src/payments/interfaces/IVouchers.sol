// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IMarket } from "../../market/interfaces/IMarket.sol";

/// @title Vouchers: a sponsor's money that its holder can spend only on leases
/// @notice Each voucher is an account in the Market. Its holder signs bids and calls as that account's operator would, but is
/// its operator only during `callFor`, which enforces the voucher's terms. What is left goes back to the sponsor.
/// @dev Amounts are the Market's base units unless they are called coins; times are Unix seconds.
interface IVouchers {
    /// @notice What a sponsor chooses.
    struct Terms {
        /// The key that may spend it.
        address holder;
        /// No lease is funded beyond this second.
        uint64 end;
        /// The most by which the balance may fall in a day; zero for no limit. A day begins with a payment. A
        /// reject's penalty counts, as far as it exceeds the refund.
        uint96 dailyLimit;
        /// The only providers that it pays, at most 16; empty for any.
        address[] providers;
    }

    /// @notice A voucher as views return it. All fields are zero for an account that is none.
    struct VoucherView {
        address account;
        address sponsor;
        Terms terms;
        /// What the sponsor has put in.
        uint96 cap;
        /// The account's free balance.
        uint96 free;
        /// How much of that the terms allow to be spent now.
        uint96 available;
        /// What has gone back to the sponsor.
        uint96 refunded;
    }

    /// @notice `sponsor` has put `cap` into the new voucher `account`.
    event VoucherCreated(address indexed account, address indexed sponsor, address indexed holder, uint96 cap);

    /// @notice `amount` went back to the sponsor's wallet. The voucher pays for nothing from now on.
    event VoucherRefunded(address indexed account, address indexed sponsor, uint256 amount);

    /// @notice The holder is zero, the end has passed, or there are too many providers.
    error TermsInvalid();

    /// @notice The sponsor has a voucher for this holder already.
    error VoucherExists(address account);

    /// @notice The account is no voucher.
    error NoVoucher(address account);

    /// @notice A voucher does not make the Market's call with this selector.
    error CallNotAllowed(bytes4 selector);

    /// @notice The voucher does not pay this provider.
    error ProviderNotAllowed(address provider);

    /// @notice The lease could be funded until `until`, beyond the voucher's end; or the balance would fall at `until`.
    error BeyondVoucherEnd(uint256 until, uint64 end);

    /// @notice The call takes `needed` of the balance, and the daily limit leaves `available`.
    error DailyLimitReached(uint256 needed, uint256 available);

    /// @notice Before its end, only the sponsor can take a voucher back.
    error NotSponsor(address caller, address sponsor);

    /// @notice Makes a voucher with `coins` of the caller's tokens, for which it has approved this contract.
    /// @return account the voucher's account in the Market
    function create(Terms calldata terms, uint256 coins) external returns (address account);

    /// @notice Makes a signed call of the Market while the voucher's holder is the account's operator. Caller: anyone.
    /// @param request settle, topUp, close, reject, cancel or revokeAccept, or a multicall of those. It may be signed by a
    /// provider that settles.
    function callFor(address account, IMarket.Call calldata request, bytes calldata signature) external;

    /// @notice Ends a voucher and pays its free balance to the sponsor's wallet. Running leases keep their funds, and a later
    /// call collects what they refund, and tokens that were transferred to the account. The call that ends the voucher succeeds
    /// even if the token refuses to pay, as one does that is paused or blocks the sponsor; a later one then reverts.
    /// Caller: the sponsor, or anyone after the end.
    function refund(address account) external;

    /// @notice As the Market's isOperator, but also true for a voucher's holder, whose signatures count for its account.
    function isOperator(address maker, address key) external view returns (bool);

    /// @notice The holder of a voucher; zero for another account.
    function holderOf(address account) external view returns (address);

    /// @notice One voucher.
    function voucher(address account) external view returns (VoucherView memory);

    /// @notice A sponsor's vouchers in the order of their creation: at most `count`, after the first `skip`.
    function vouchersOf(address sponsor, uint256 skip, uint256 count) external view returns (VoucherView[] memory);
}
