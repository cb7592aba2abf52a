// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Address } from "@openzeppelin/contracts/utils/Address.sol";

/// @title The address under which the Market keeps one voucher's balance
contract VoucherAccount {
    address private immutable VOUCHERS = msg.sender;

    /// @notice Only the contract that has made the account acts for it.
    error NotVouchers();

    /// @notice Calls `target` in the account's name.
    function act(address target, bytes calldata data) external {
        if (msg.sender != VOUCHERS) revert NotVouchers();
        // slither-disable-next-line unused-return
        Address.functionCall(target, data);
    }
}
