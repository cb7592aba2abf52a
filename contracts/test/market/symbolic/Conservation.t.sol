// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IMarket } from "../../../src/market/interfaces/IMarket.sol";
import { SymbolicBase } from "./SymbolicBase.sol";
import { Times } from "./SymbolicMarket.sol";

/// @title No call on a lease makes or loses a base unit
/// @dev The calls that pay or end it are in Ends.t.sol.
contract ConservationProof is SymbolicBase {
    /// @dev What the others take for granted of products, for all numbers.
    function check_products_distribute(uint256 factor, uint256 a, uint256 b) public view {
        unchecked {
            assert(product.times(factor, a) == product.times(a, factor));
            assert(product.times(factor, a + b) == product.times(factor, a) + product.times(factor, b));
            assert(a >> 64 != 0 || b >> 32 != 0 || product.times(a, b) < 2 ** 96);
        }
    }

    function check_topUp_conserves(Start memory s, uint32 secs) public {
        uint256 total = active(s);
        VM.prank(BUYER);
        market.topUp(ID, secs);
        unchecked {
            spread(s.rate, s.fundedUntil - s.paidUntil, secs);
        }
        assertHolds(s, lease(), total);
    }

    function check_activate_conserves(Start memory s) public {
        uint256 total = opened(s);
        VM.prank(PROVIDER);
        market.activate(ID);
        commute(s.rate, s.fundedUntil);
        assertHolds(s, lease(), total);
    }

    /// @dev The lease is active with its times in order, and nothing is missing.
    function assertHolds(Start memory s, Times memory t, uint256 total) private view {
        (IMarket.LeaseState state,) = market.times(ID);
        unchecked {
            uint256 has = loose() + held(s.rate, t.fundedUntil - t.paidUntil, s.bondSeconds);
            bool ordered = t.paidUntil <= t.fundedUntil && t.fundedUntil <= t.maxEnd;
            assert(ordered && t.paidUntil <= s.moment && state == IMarket.LeaseState.Active && has == total);
        }
    }

    function lease() private view returns (Times memory t) {
        (, t) = market.times(ID);
    }
}
