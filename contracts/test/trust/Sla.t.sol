// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IMarket } from "../../src/market/interfaces/IMarket.sol";
import { SlaArbiter } from "../../src/trust/Sla.sol";
import { ISla } from "../../src/trust/interfaces/ISla.sol";
import { IValidators } from "../../src/trust/interfaces/IValidators.sol";
import { TrustFixture } from "./TrustFixture.sol";

contract SlaTest is TrustFixture {
    function test_an_outage_pays_the_rent_of_the_slots_that_are_missing_to_the_promise() public {
        uint256 before = freeOf(buyer);
        sla.credit(lease, outage(lease, 0, 1));
        assertEq(freeOf(buyer), before, "one slot is within the promise");
        sla.credit(lease, outage(lease, 3, 4));
        assertEq(freeOf(buyer), before + 4 * uint256(SLOT) * RATE, "four slots are not");
        (uint256 missed,,) = sla.slots(lease, BEGIN / WINDOW);
        assertEq(missed, 121, "slots 0 and 3 to 6");
        assertConserved(lease);
    }

    function test_no_slot_is_paid_twice() public {
        sla.credit(lease, outage(lease, 0, 3));
        refuse(outage(lease, 2, 1), abi.encodeWithSelector(ISla.SlotDecided.selector, BEGIN + 2 * SLOT));
        ISla.Finding[] memory twice = outage(lease, 5, 2);
        twice[1] = twice[0];
        refuse(twice, abi.encodeWithSelector(ISla.SlotDecided.selector, BEGIN + 5 * SLOT));
    }

    function test_two_liars_of_five_prove_nothing() public {
        uint64 slot = BEGIN;
        ISla.Finding[] memory lie = new ISla.Finding[](1);
        lie[0] = finding(lease, slot, 3, 2, false);
        refuse(lie, abi.encodeWithSelector(ISla.NoQuorum.selector, slot, 2, 3));
        // One of them in a second seat, by its own name and by another's.
        lie[0] = withVote(lie[0], lie[0].votes[1]);
        refuse(lie, abi.encodeWithSelector(IValidators.WrongSeat.selector, 4, 5));
        lie[0].votes[2] = vote(FIRST_KEY + 4, 5, lease, slot, false);
        refuse(lie, abi.encodeWithSelector(IValidators.WrongSeat.selector, 5, 5));
        (lie[0].votes[0], lie[0].votes[1], lie[0].votes[2]) =
        (vote(FIRST_KEY + 4, 2, lease, slot, false), lie[0].votes[0], lie[0].votes[1]);
        bytes memory notSeated =
            abi.encodeWithSelector(IValidators.NotSeated.selector, VM.addr(FIRST_KEY + 4), 2, VM.addr(FIRST_KEY + 2));
        refuse(lie, notSeated);
        // With an honest one, who has found it up.
        lie[0].votes[0] = vote(FIRST_KEY + 2, 2, lease, slot, true);
        refuse(lie, abi.encodeWithSelector(ISla.OppositeVote.selector, slot, 2));
    }

    function test_what_was_said_of_one_slot_or_lease_counts_for_no_other() public {
        bytes32 other = leaseUnder(sla.arbiter(terms), 2);
        ISla.Finding[] memory replayed = outage(lease, 0, 1);
        VM.expectRevert(replayedBy(other, BEGIN));
        sla.credit(other, replayed);
        replayed[0].slot = BEGIN + SLOT;
        refuse(replayed, replayedBy(lease, BEGIN + SLOT));
        replayed[0].slot = BEGIN + 1;
        refuse(replayed, abi.encodeWithSelector(ISla.WrongSlot.selector, BEGIN + 1));
        replayed = outage(lease, 0, 2);
        replayed[1].slot = BEGIN + WINDOW;
        refuse(replayed, abi.encodeWithSelector(ISla.WrongSlot.selector, BEGIN + WINDOW));
    }

    function test_a_slot_that_was_found_up_is_never_credited() public {
        sla.confirm(lease, finding(lease, BEGIN, 2, 3, true));
        refuse(outage(lease, 0, 1), abi.encodeWithSelector(ISla.SlotDecided.selector, BEGIN));
        sla.credit(lease, outage(lease, 1, 1));
        ISla.Finding memory late = finding(lease, BEGIN + SLOT, 2, 3, true);
        VM.expectRevert(abi.encodeWithSelector(ISla.SlotDecided.selector, BEGIN + SLOT));
        sla.confirm(lease, late);
        ISla.Finding memory opposite = finding(lease, BEGIN + 2 * SLOT, 0, 3, false);
        VM.expectRevert(abi.encodeWithSelector(ISla.OppositeVote.selector, BEGIN + 2 * SLOT, 0));
        sla.confirm(lease, opposite);
    }

    function test_no_more_is_paid_than_the_bond_and_nothing_after_the_lease() public {
        uint256 before = freeOf(buyer);
        sla.credit(lease, outage(lease, 0, 10));
        drawEpoch(BEGIN / EPOCH, "another");
        ISla.Finding[] memory next = new ISla.Finding[](3);
        for (uint256 i = 0; i < 3; ++i) {
            next[i] = finding(lease, uint64(BEGIN + WINDOW + i * SLOT), 0, 3, false);
        }
        sla.credit(lease, next);
        assertEq(freeOf(buyer), before + BOND, "all of it, and no more");
        VM.prank(buyer);
        market.close(lease);
        refuse(lastSlots(), wrongState(lease, IMarket.LeaseState.Ended, IMarket.LeaseState.Active));
    }

    /// @dev Who had a quorum once could take the bonds of all later leases, and who knows a random number choose its lease by it.
    function test_only_slots_count_whose_committees_nobody_could_know_when_the_lease_began() public {
        uint64 before = BEGIN - SLOT;
        drawEpoch(before / EPOCH - 1, "known");
        ISla.Finding[] memory old = new ISla.Finding[](1);
        old[0] = finding(lease, before, 0, 3, false);
        refuse(old, abi.encodeWithSelector(ISla.OutsideLease.selector, before));
        assertEq(sla.countsFrom(lease), BEGIN, "from the second next epoch on");
        sla.begin(lease);
        assertEq(sla.countsFrom(lease), BEGIN, "a second call changes nothing");
        bytes32 late = activeUnder(sla.arbiter(terms), 11);
        ISla.Finding[] memory found = outage(late, 0, 1);
        VM.expectRevert(abi.encodeWithSelector(ISla.OutsideLease.selector, BEGIN));
        sla.credit(late, found);
        VM.prank(buyer);
        market.close(late);
        VM.expectRevert(abi.encodeWithSelector(ISla.NotRunning.selector, late));
        sla.begin(late);
    }

    function test_slots_to_come_and_those_after_the_funds_count_for_nothing() public {
        uint64 next = NOW + SLOT;
        ISla.Finding[] memory found = new ISla.Finding[](1);
        found[0] = finding(lease, next, 0, 3, false);
        refuse(found, abi.encodeWithSelector(ISla.OutsideLease.selector, next));
        uint64 end = LEASED + DURATION;
        VM.warp(end + 2 * SLOT);
        found[0] = finding(lease, end, 0, 3, false);
        refuse(found, abi.encodeWithSelector(ISla.OutsideLease.selector, end));
        VM.warp(BEGIN + SLOT + 6 days + 1);
        refuse(outage(lease, 0, 1), abi.encodeWithSelector(ISla.OutsideLease.selector, BEGIN));
    }

    function test_a_lease_without_terms_has_nothing_to_fear() public {
        bytes32 free = leaseUnder(address(0), 3);
        ISla.Finding[] memory found = outage(free, 0, 2);
        VM.expectRevert(abi.encodeWithSelector(ISla.NoTerms.selector, free));
        sla.credit(free, found);
        bytes32 judged = leaseUnder(stranger, 4);
        found = outage(judged, 0, 2);
        VM.expectRevert(abi.encodeWithSelector(ISla.NoTerms.selector, judged));
        sla.credit(judged, found);
        address arbiter = sla.arbiter(terms);
        VM.prank(stranger);
        VM.expectRevert(abi.encodeWithSelector(SlaArbiter.NotSla.selector, stranger));
        SlaArbiter(arbiter).penalize(lease, BOND);
    }

    function test_terms_have_one_arbiter_and_bounds() public {
        address arbiter = sla.arbiter(terms);
        assertEq(sla.offer(terms), arbiter, "made once");
        assertEq(sla.termsOf(arbiter).uptimeBps, 9000, "its terms");
        ISla.Terms memory t = terms;
        t.uptimeBps = 9001;
        assertTrue(sla.arbiter(t) != arbiter, "other terms, another arbiter");
        t.uptimeBps = 10_001;
        refuseTerms(t);
        (t.uptimeBps, t.slot) = (9000, 9);
        refuseTerms(t);
        (t.slot, t.window) = (60, 601);
        refuseTerms(t);
        t.window = 60 * 257;
        refuseTerms(t);
        (t.window, t.quorum) = (600, 6);
        refuseTerms(t);
        (t.quorum, t.committee) = (3, 6);
        refuseTerms(t);
        (t.committee, t.payBps) = (5, 10_001);
        refuseTerms(t);
        (t.payBps, t.lot) = (100, 0);
        refuseTerms(t);
    }

    function test_terms_may_be_at_their_bounds() public {
        assertEq(sla.termsOf(sla.offer(ISla.Terms(validators, 1, 20, 10, 5, 5, 0, 0, 1))).window, 20, "the least");
        ISla.Terms memory most = ISla.Terms(validators, 10_000, 2560, 10, 128, 255, 0, 10_000, 1);
        assertEq(sla.termsOf(sla.offer(most)).window, 2560, "the most");
    }

    function test_an_answer_in_the_last_millisecond_is_in_time() public {
        terms.latencyMs = 20;
        bytes32 id = leaseUnder(sla.offer(terms), 8);
        sla.confirm(id, finding(id, BEGIN, 0, 3, true));
        terms.latencyMs = 19;
        id = leaseUnder(sla.offer(terms), 9);
        ISla.Finding memory late = finding(id, BEGIN, 0, 3, true);
        VM.expectRevert(abi.encodeWithSelector(ISla.OppositeVote.selector, BEGIN, 0));
        sla.confirm(id, late);
    }

    /// @dev However the slots are brought, in one call or in several, the same is paid: what a plain count says.
    function test_the_order_of_claims_changes_nothing(uint16 missing, uint8 promised) public {
        uint256 uptime = bound(promised, 1, 10);
        terms.uptimeBps = uint16(uptime * 1000);
        bytes32 id = leaseUnder(sla.offer(terms), 9);
        uint256 before = freeOf(buyer);
        uint256 count = 0;
        for (uint256 i = 0; i < 10; ++i) {
            if ((missing >> i) & 1 == 0) continue;
            sla.credit(id, outage(id, i, 1));
            ++count;
        }
        uint256 tolerated = 10 - uptime;
        uint256 owed = count > tolerated ? count - tolerated : 0;
        assertEq(freeOf(buyer), before + owed * SLOT * RATE, "paid");
    }

    function refuseTerms(ISla.Terms memory t) private {
        VM.expectRevert(abi.encodeWithSelector(ISla.TermsOutOfRange.selector));
        sla.offer(t);
    }

    function refuse(ISla.Finding[] memory findings, bytes memory why) private {
        VM.expectRevert(why);
        sla.credit(lease, findings);
    }

    /// @dev The signature of another message recovers to somebody else.
    function replayedBy(bytes32 id, uint64 slot) private view returns (bytes memory) {
        IValidators.Vote memory said = outage(lease, 0, 1)[0].votes[0];
        bytes32 digest = validators.digest(IValidators.Attestation(id, slot, said.up, said.latencyMs));
        bytes32 s = bytes32((uint256(said.vs) << 1) >> 1);
        address signer = ecrecover(digest, uint8(uint256(said.vs) >> 255) + 27, said.r, s);
        return abi.encodeWithSelector(IValidators.NotSeated.selector, signer, 0, VM.addr(FIRST_KEY));
    }

    function withVote(ISla.Finding memory f, IValidators.Vote memory more)
        private
        pure
        returns (ISla.Finding memory longer)
    {
        longer.slot = f.slot;
        longer.votes = new IValidators.Vote[](f.votes.length + 1);
        for (uint256 i = 0; i < f.votes.length; ++i) {
            longer.votes[i] = f.votes[i];
        }
        longer.votes[f.votes.length] = more;
    }

    function lastSlots() private view returns (ISla.Finding[] memory f) {
        f = new ISla.Finding[](1);
        f[0] = finding(lease, uint64(BEGIN + WINDOW + 9 * SLOT), 0, 3, false);
    }
}

/// @dev Writes snapshots/sla.json under `bin/test --gas`.
contract SlaGasTest is TrustFixture {
    /// @dev What a signature may cost at most, once its validator and slot are warm.
    uint256 private constant MOST_SIGNATURE = 9000;

    function test_gas_of_a_dispute() public {
        sla.credit(lease, outage(lease, 0, 2));
        VM.snapshotGasLastCall("sla", "credit of 2 slots by 3 signatures each");
        ISla.Finding[] memory found = outage(lease, 2, 2);
        found[0] = finding(lease, found[0].slot, 0, 5, false);
        sla.credit(lease, found);
        uint256 eight = VM.snapshotGasLastCall("sla", "credit of 2 slots by 8 signatures");
        found = outage(lease, 4, 2);
        for (uint256 i = 0; i < 2; ++i) {
            found[i] = finding(lease, found[i].slot, 0, 5, false);
        }
        sla.credit(lease, found);
        uint256 ten = VM.snapshotGasLastCall("sla", "credit of 2 slots by 10 signatures");
        assertTrue((ten - eight) / 2 <= MOST_SIGNATURE, "a signature costs too much");
        sla.credit(lease, outage(lease, 6, 4));
        VM.snapshotGasLastCall("sla", "credit of 4 slots by 3 signatures each");
        bytes32 other = leaseUnder(sla.arbiter(terms), 7);
        sla.confirm(other, finding(other, BEGIN, 0, 3, true));
        VM.snapshotGasLastCall("sla", "confirm a slot by 3 signatures");
    }

    function test_gas_of_validators() public {
        (bytes memory parent, bytes memory header) = block_(BEGIN - 1, BEGIN, "seed");
        validators.draw(BEGIN / EPOCH, parent, header);
        VM.snapshotGasLastCall("sla", "draw");
        join(FIRST_KEY + 5);
        terms.window = 1200;
        sla.offer(terms);
        VM.snapshotGasLastCall("sla", "offer new terms");
        bytes32 id = activeUnder(sla.arbiter(terms), 8);
        sla.begin(id);
        VM.snapshotGasLastCall("sla", "begin");
    }
}
