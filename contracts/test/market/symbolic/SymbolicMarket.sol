// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IERC20 } from "@openzeppelin/contracts/token/ERC20/IERC20.sol";

import { Market } from "../../../src/market/Market.sol";
import { Account } from "../../../src/market/types/Account.sol";
import { LeaseRun } from "../../../src/market/types/LeaseRun.sol";
import { LeaseTerms } from "../../../src/market/types/LeaseTerms.sol";

struct Times {
    uint32 paidUntil;
    uint32 fundedUntil;
    uint32 maxEnd;
}

/// @title A Market whose storage can be set, so that one call can start from any state
contract SymbolicMarket is Market {
    constructor(IERC20 token_, Params memory params_, bytes32 salt) Market(token_, params_, salt) { }

    /// @dev Points do not decay here: that is a loop over days, and no money depends on it.
    function _since(uint256, uint256 points) internal pure override returns (uint256) {
        return points;
    }

    /// @dev Some points, without a look at how many there were: no money depends on that.
    function _scored(Account a, uint256 fee, uint256, uint256) internal view override returns (Account) {
        return a.withPoints(uint64(fee), uint32(block.timestamp / 1 days));
    }

    function setAccount(address maker, Account account_) external {
        _makers[maker].account = account_;
    }

    function setOperatorOf(address maker, address key, bool approved) external {
        _makers[maker].operators[key] = approved;
    }

    function setLease(bytes32 id, LeaseTerms terms, LeaseRun run) external {
        _leases[id].terms = terms;
        _leases[id].run = run;
    }

    /// @dev As stored: reading the decayed points would draw the clock into each check.
    function freeOf(address maker) external view returns (uint256) {
        return _makers[maker].account.free();
    }

    /// @dev All of a maker but its operators.
    function accountOf(address maker) external view returns (Account) {
        return _makers[maker].account;
    }

    /// @dev A lease's times, by the clock. Without checks, which would only add paths.
    function times(bytes32 id) external view returns (LeaseState state, Times memory t) {
        (LeaseTerms terms, LeaseRun run) = (_leases[id].terms, _leases[id].run);
        state = run.state();
        unchecked {
            t.fundedUntil = uint32(terms.since() + run.funded());
            t.paidUntil = state == LeaseState.Ended ? t.fundedUntil : uint32(terms.since() + run.paid());
            t.maxEnd = uint32(terms.since() + run.longest());
        }
    }

    /// @dev What moves of a lease, as stored.
    function runOf(bytes32 id) external view returns (LeaseRun) {
        return _leases[id].run;
    }

    /// @dev Base units per second.
    function rateOf(bytes32 id) external view returns (uint64) {
        return _leases[id].terms.rate();
    }
}
