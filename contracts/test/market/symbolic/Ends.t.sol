// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IMarket } from "../../../src/market/interfaces/IMarket.sol";
import { LeaseRun } from "../../../src/market/types/LeaseRun.sol";
import { SymbolicBase } from "./SymbolicBase.sol";

/// @title Each end of a lease gives everybody exactly its share, and the shares are all that the lease held
/// @dev Two steps, as a solver does not come to an end with the sum of four balances that are each cut to their bits. One
/// balance at a time is easy, and so is the sum of numbers that nothing cuts.
contract EndsProof is SymbolicBase {
    /// @dev Seconds since the activation: paid..payTo are paid, payTo..endAt burned, endAt..funded refunded. Of the seconds
    /// of the bond, `lost` are burned.
    struct End {
        uint256 rate;
        uint256 paid;
        uint256 payTo;
        uint256 endAt;
        uint256 funded;
        uint256 bond;
        uint256 lost;
        bool burn;
        bool isReject;
    }

    /// @dev What an end adds to each balance, modulo 2^256: a buyer's penalty may be more than its refund.
    struct Shares {
        uint256 buyer;
        uint256 provider;
        uint256 payouts;
        uint256 fees;
    }

    /// @dev Modulo 2^256, which is exact: no balance has more than 128 bits, and what a lease holds has 97.
    function check_shares_are_what_the_lease_held(End memory e) public view {
        Shares memory due = shares(e);
        unchecked {
            assert(due.buyer + due.provider + due.payouts + due.fees == held(e.rate, e.funded - e.paid, e.bond));
        }
    }

    function check_close_pays_the_shares(Start memory s) public {
        active(s);
        End memory e = refunding(s);
        e.payTo = e.endAt = billed(s, e);
        VM.prank(BUYER);
        market.close(ID);
        assertShared(s, e);
    }

    function check_reject_pays_the_shares(Start memory s) public {
        active(s);
        End memory e = refunding(s);
        (e.payTo, e.endAt, e.isReject) = (undisputed(s, e), billed(s, e), true);
        unchecked {
            lose(e, e.endAt - e.payTo);
        }
        VM.prank(BUYER);
        market.reject(ID);
        assertShared(s, e);
    }

    function check_providerClose_pays_the_shares(Start memory s) public {
        active(s);
        End memory e = refunding(s);
        (e.payTo, e.endAt) = (undisputed(s, e), age(s));
        lose(e, NOTICE);
        VM.prank(PROVIDER);
        market.providerClose(ID);
        assertShared(s, e);
    }

    function check_finish_pays_the_shares(Start memory s) public {
        active(s);
        End memory e = refunding(s);
        e.payTo = e.endAt = e.funded;
        market.finish(ID);
        assertShared(s, e);
    }

    function check_abort_pays_the_shares(Start memory s, address caller) public {
        opened(s);
        End memory e = refunding(s);
        lose(e, s.moment > s.paidUntil ? e.bond : NOTICE);
        VM.prank(caller);
        market.abort(ID);
        assertShared(s, e);
    }

    /// @dev A claim is the end of the seconds that it pays, without a bond; the lease holds the rest as before.
    function check_claim_pays_the_shares(Start memory s) public {
        active(s);
        (End memory e, LeaseRun before) = (refunding(s), market.runOf(ID));
        uint256 to = undisputed(s, e);
        if (to > e.funded) to = e.funded;
        (e.payTo, e.endAt, e.funded, e.bond) = (to, to, to, 0);
        bytes32[] memory ids = new bytes32[](1);
        ids[0] = ID;
        market.claim(ids);
        assertBalances(s, e);
        LeaseRun run = market.runOf(ID);
        assert(run.paid() == to && to <= age(s) && market.rateOf(ID) == s.rate);
        assert(LeaseRun.unwrap(run.withPaid(e.paid)) == LeaseRun.unwrap(before));
    }

    /// @dev The end that gives all back.
    function refunding(Start memory s) private view returns (End memory e) {
        LeaseRun run = market.runOf(ID);
        (e.rate, e.funded, e.bond, e.burn) = (s.rate, run.funded(), s.bondSeconds, s.burn);
        e.paid = e.payTo = e.endAt = run.paid();
        // The Market's own terms, which saves the solver time; and they are what was stored.
        unchecked {
            if (run.state() == IMarket.LeaseState.Opened) assert(e.paid == 0 && e.funded == s.fundedUntil);
            else assert(e.paid == s.paidUntil - s.since && e.funded == s.fundedUntil - s.since);
        }
    }

    function lose(End memory e, uint256 secs) private pure {
        e.lost = secs > e.bond ? e.bond : secs;
    }

    // Nothing below checks its arithmetic: a path that reverts here would be one that is not proved.

    function age(Start memory s) private pure returns (uint256) {
        unchecked {
            return uint256(s.moment) - s.since;
        }
    }

    /// @dev As if its funds had no end.
    function undisputed(Start memory s, End memory e) private pure returns (uint256) {
        unchecked {
            uint256 old = age(s) > HOLD ? age(s) - HOLD : 0;
            return old > e.paid ? old : e.paid;
        }
    }

    function billed(Start memory s, End memory e) private pure returns (uint256) {
        unchecked {
            return age(s) + NOTICE < e.funded ? age(s) + NOTICE : e.funded;
        }
    }

    function shares(End memory e) private view returns (Shares memory due) {
        unchecked {
            uint256 fee = feePerSecond(e.rate);
            uint256 net = times(e.rate - fee, e.payTo - e.paid);
            uint256 burned = times(e.rate, e.endAt - e.payTo + e.lost);
            uint256 penalty = e.isReject ? (burned * 2500 + 9999) / 10_000 : 0;
            due.buyer = times(e.rate, e.funded - e.endAt) - penalty;
            due.payouts = e.burn ? net : 0;
            due.provider = net - due.payouts + times(e.rate, e.bond - e.lost);
            due.fees = times(fee, e.payTo - e.paid) + burned + penalty;
        }
    }

    /// @dev In whichever order the Market multiplies.
    function times(uint256 rate, uint256 secs) private view returns (uint256) {
        commute(rate, secs);
        return product.times(rate, secs);
    }

    function assertShared(Start memory s, End memory e) private view {
        assertBalances(s, e);
        assert(market.runOf(ID).state() == IMarket.LeaseState.Ended);
    }

    function assertBalances(Start memory s, End memory e) private view {
        Shares memory due = shares(e);
        (uint256 payouts, uint256 fees) = market.burnBucket();
        unchecked {
            // In one term: each branch is a query more.
            uint256 wrong = (market.freeOf(BUYER) ^ (s.buyerFree + due.buyer))
                | (market.freeOf(PROVIDER) ^ (s.providerFree + due.provider)) | (payouts ^ (s.payouts + due.payouts))
                | (fees ^ (s.fees + due.fees));
            assert(wrong == 0);
        }
    }
}
