// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IApplication } from "../../src/infra/IApplication.sol";
import { ITreasury } from "../../src/infra/ITreasury.sol";
import { IValidators } from "../../src/trust/interfaces/IValidators.sol";
import { TrustFixture } from "../trust/TrustFixture.sol";
import { InfraFixture } from "./InfraFixture.sol";

/// @title Five validators, four workers, five hosts of which one is in reserve, and money to pay them
contract TreasuryTest is TrustFixture, InfraFixture {
    uint256 private constant POT = 10 ether;

    function setUp() public override(TrustFixture, InfraFixture) {
        InfraFixture.setUp();
        specified(shards());
        for (uint256 i = 1; i <= 5; ++i) {
            joined(nth(i), 1);
        }
        fill(POT);
        open(close(), "a");
        allReport();
    }

    function attesting() internal view override returns (address) {
        return address(validators);
    }

    function fill(uint256 amount) private {
        token.approve(address(treasury), amount);
        treasury.fund(address(app), amount);
    }

    function allReport() private {
        for (uint256 i = 1; i <= 5; ++i) {
            if (!app.isBlocked(bytes32(uint256(uint160(nth(i)))))) said(nth(i), 1);
        }
    }

    /// @dev What the first `count` of the five say of the worker of a host.
    function found(address host, uint32 round, uint8 count, bool up)
        private
        view
        returns (ITreasury.Finding[] memory all)
    {
        all = new ITreasury.Finding[](1);
        bytes32 worker = treasury.workerOf(address(app), round, host, 0);
        all[0] = ITreasury.Finding(host, 0, round, BEGIN, finding(worker, BEGIN, 0, count, up).votes);
    }

    function attested(address host, bool up) private {
        treasury.attest(address(app), found(host, app.epoch().round, 4, up));
    }

    function assertWhole() private view {
        uint256 owed = treasury.pot(address(app));
        for (uint256 i = 1; i <= 5; ++i) {
            (uint256 due, uint256 pending,) = treasury.account(address(app), nth(i));
            owed += due + pending;
        }
        assertEq(token.balanceOf(address(treasury)), owed, "every token belongs to someone");
    }

    function nextRound() private {
        nextEpoch("b");
        allReport();
    }

    function test_a_host_is_paid_once_for_each_round_in_which_its_worker_was_found() public {
        attested(nth(1), true);
        attested(nth(1), true);
        (uint256 due, uint256 pending,) = treasury.account(address(app), nth(1));
        assertEq(due, 0, "it may still be missed");
        assertEq(pending, PAY, "once");
        VM.prank(nth(1));
        VM.expectRevert(abi.encodeWithSelector(ITreasury.NothingDue.selector));
        treasury.collect(address(app));
        nextRound();
        attested(nth(1), true);
        nextRound();
        assertWhole();
        VM.prank(nth(1));
        assertEq(treasury.collect(address(app)), PAY, "what cannot be lost any more");
        assertEq(token.balanceOf(nth(1)), PAY, "in its wallet");
        nextRound();
        nextRound();
        VM.prank(nth(1));
        assertEq(treasury.collect(address(app)), PAY, "the other round, also long after");
        assertWhole();
    }

    /// @dev Epochs that begin early are no way to be paid more often.
    function test_an_early_epoch_is_paid_together_with_the_next() public {
        attested(nth(1), true);
        VM.prank(FOUNDER);
        app.specify(1, IApplication.Splice(0, 0, "x"), keccak256("xfirst"), shards(), "");
        open(close(), "b");
        allReport();
        attested(nth(1), true);
        (, uint256 pending,) = treasury.account(address(app), nth(1));
        assertEq(pending, PAY, "one round");
    }

    function test_a_missed_worker_costs_the_pay_and_goes_to_another_host_at_once() public {
        attested(nth(1), true);
        attested(nth(1), false);
        attested(nth(1), true);
        (uint256 due, uint256 pending, uint32 misses) = treasury.account(address(app), nth(1));
        assertEq(due + pending, 0, "the round's pay is lost");
        assertEq(misses, 1, "misses");
        assertEq(treasury.pot(address(app)), POT, "and back in the pot, which is nobody's gain");
        // No need to wait for the end of the epoch.
        open(close(), "b");
        assertEq(workersOf(nth(1)), 0, "out");
        assertEq(infra.allotment(address(app)).length, 4, "the reserve has its seat");
        allReport();
        nextRound();
        assertEq(app.members().length, 5, "it is back, as it has reported");
        assertEq(app.host(nth(1)).stake, SEAT, "its stake is whole");
    }

    function test_who_fails_again_and_again_loses_the_stake_of_a_seat_and_its_place() public {
        for (uint256 i = 0; i < MOST_MISSES; ++i) {
            assertTrue(!app.isBlocked(bytes32(uint256(uint160(nth(1))))), "not yet");
            attested(nth(1), false);
            open(close(), "b");
            allReport();
            nextRound();
        }
        assertTrue(app.isBlocked(bytes32(uint256(uint160(nth(1))))), "for good");
        assertEq(token.balanceOf(DEAD), SEAT, "burned");
        assertEq(app.members().length, 4, "the others go on");
    }

    /// @dev A failure long ago does not count against a host.
    function test_misses_that_are_far_apart_do_not_add_up() public {
        for (uint256 i = 0; i < MOST_MISSES; ++i) {
            attested(nth(1), false);
            for (uint256 j = 0; j < 4; ++j) {
                nextRound();
            }
        }
        (,, uint32 misses) = treasury.account(address(app), nth(1));
        assertEq(misses, 1, "misses");
    }

    function test_too_few_divided_or_other_validators_prove_nothing() public {
        ITreasury.Finding[] memory lie = found(nth(1), 1, 3, false);
        VM.expectRevert(abi.encodeWithSelector(ITreasury.NoQuorum.selector, 3, 4));
        treasury.attest(address(app), lie);
        lie = found(nth(1), 1, 4, false);
        lie[0].votes[1] = vote(FIRST_KEY + 1, 1, treasury.workerOf(address(app), 1, nth(1), 0), BEGIN, true);
        VM.expectRevert(abi.encodeWithSelector(ITreasury.Divided.selector, nth(1), 0));
        treasury.attest(address(app), lie);
        // What was said of one round, host or application counts for no other.
        lie = found(nth(1), 1, 4, false);
        lie[0].host = nth(2);
        (bool done,) = address(treasury).call(abi.encodeCall(treasury.attest, (address(app), lie)));
        assertTrue(!done, "a word about another host");
        lie = found(nth(1), 2, 4, true);
        VM.expectRevert(abi.encodeWithSelector(ITreasury.NotNow.selector, 2, 1));
        treasury.attest(address(app), lie);
        ITreasury.Finding[] memory late = found(nth(1), 1, 4, true);
        nextRound();
        nextRound();
        VM.expectRevert(abi.encodeWithSelector(ITreasury.NotNow.selector, 1, 3));
        treasury.attest(address(app), late);
    }

    function test_an_empty_pot_pays_what_is_left() public {
        for (uint256 i = 0; i < 4; ++i) {
            attested(nth(1 + i), true);
            nextRound();
            attested(nth(1 + i), true);
            attested(nth(5), true);
            nextRound();
        }
        assertEq(treasury.pot(address(app)), 0, "all is given out");
        assertWhole();
        (uint256 due, uint256 pending,) = treasury.account(address(app), nth(5));
        assertEq(due + pending, 3 * uint256(PAY), "after what came before it");
    }

    /// @dev A host with two seats that runs one machine for both.
    function test_one_machine_on_two_seats_costs_the_whole_stake() public {
        joined(nth(6), 2);
        nextRound();
        IApplication.Report[] memory reports = new IApplication.Report[](2);
        (reports[0], reports[1]) = (IApplication.Report(0, "here", "tiny"), IApplication.Report(1, "there", "tiny"));
        VM.prank(nth(6));
        app.report("node", reports);
        VM.expectRevert(abi.encodeWithSelector(ITreasury.NoContradiction.selector));
        treasury.contradict(address(app), nth(6), 0, 1);
        VM.expectRevert(abi.encodeWithSelector(ITreasury.NoContradiction.selector));
        treasury.contradict(address(app), nth(6), 0, 0);
        reports[1].addressHash = "here";
        VM.prank(nth(6));
        app.report("node", reports);
        uint256 inTime = VM.snapshotState();
        nextRound();
        VM.expectRevert(abi.encodeWithSelector(ITreasury.NoContradiction.selector));
        treasury.contradict(address(app), nth(6), 0, 1);
        VM.revertToState(inTime);
        VM.prank(stranger);
        treasury.contradict(address(app), nth(6), 0, 1);
        assertEq(token.balanceOf(DEAD), 2 * uint256(SEAT), "burned");
        assertTrue(app.isBlocked(bytes32(uint256(uint160(nth(6))))), "and out");
        // An honest host has nothing to fear.
        VM.expectRevert(abi.encodeWithSelector(ITreasury.NoContradiction.selector));
        treasury.contradict(address(app), nth(1), 0, 1);
    }

    /// @dev What was earned in the round before this one can still be lost, and found.
    function test_the_round_before_counts_as_this_one() public {
        ITreasury.Finding[] memory first = found(nth(1), 1, 4, true);
        ITreasury.Finding[] memory lost = found(nth(2), 1, 4, true);
        ITreasury.Finding[] memory missed = found(nth(2), 1, 4, false);
        treasury.attest(address(app), lost);
        nextRound();
        attested(nth(1), true);
        attested(nth(2), true);
        treasury.attest(address(app), first);
        (, uint256 pending,) = treasury.account(address(app), nth(1));
        assertEq(pending, 2 * uint256(PAY), "both rounds");
        treasury.attest(address(app), missed);
        (, pending,) = treasury.account(address(app), nth(2));
        assertEq(pending, PAY, "the second one alone");
        assertTrue(treasury.standing(address(app), 1, nth(1), 0) == ITreasury.Standing.Found, "found");
        assertTrue(treasury.standing(address(app), 1, nth(2), 0) == ITreasury.Standing.Missing, "missing");
        assertWhole();
    }

    function test_a_pot_is_filled_with_what_arrives_or_not_at_all() public {
        tax();
        token.approve(address(treasury), 100);
        VM.expectRevert(abi.encodeWithSelector(ITreasury.AmountNotWhole.selector, 90, 100));
        treasury.fund(address(app), 100);
    }

    function test_nobody_but_the_treasury_sanctions() public {
        VM.prank(FOUNDER);
        VM.expectRevert(abi.encodeWithSelector(IApplication.NotTreasury.selector, FOUNDER));
        app.sanction(nth(1), SEAT, true);
    }

    /// @dev Two validators are no committee, whatever they agree on.
    function test_two_validators_put_out_nobody() public {
        ITreasury.Finding[] memory lie = missedByTwoOf(2);
        VM.expectRevert(abi.encodeWithSelector(ITreasury.NoQuorum.selector, 2, 2));
        treasury.attest(address(app), lie);
    }

    function test_two_of_three_validators_are_enough() public {
        treasury.attest(address(app), missedByTwoOf(3));
        assertTrue(treasury.standing(address(app), 1, nth(1), 0) == ITreasury.Standing.Missing, "missed");
    }

    /// @dev All other validators leave.
    function missedByTwoOf(uint256 count) private returns (ITreasury.Finding[] memory all) {
        for (uint256 i = count; i < 5; ++i) {
            VM.prank(VM.addr(FIRST_KEY + i));
            validators.quit();
        }
        uint256 epoch = block.timestamp / EPOCH + 3;
        VM.warp(epoch * EPOCH + 10);
        drawEpoch(epoch - 1, "later");
        uint64 slot = uint64(epoch * EPOCH);
        bytes32 worker = treasury.workerOf(address(app), 1, nth(1), 0);
        all = new ITreasury.Finding[](1);
        all[0] = ITreasury.Finding(nth(1), 0, 1, slot, finding(worker, slot, 0, 2, false).votes);
    }
}
