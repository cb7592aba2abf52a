// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IApplication } from "../../src/infra/IApplication.sol";
import { ITreasury } from "../../src/infra/ITreasury.sol";
import { Treasury2 } from "../../src/v2/Treasury2.sol";
import { HostsFixture } from "./HostsFixture.sol";

/// @title Rounds of several epochs
abstract contract EpochsFixture is HostsFixture {
    /// @dev What a round's pay is spread over: its time and the longest draw.
    uint256 internal constant WHOLE = 1 days + 1200;

    /// @dev Rounds last a day.
    function daily(uint8 mostMisses) internal {
        IApplication.Settings memory settings = usual();
        (settings.epochSeconds, settings.mostMisses) = (1 days, mostMisses);
        app.change(settings);
        fill();
    }

    /// @dev Begins the next epoch and its first slot. Slots last ten minutes, and every third begins with one of the fixture's.
    function next() internal {
        deal();
        VM.warp((block.timestamp / 1800 + 1) * 1800);
    }

    function nextDay() internal {
        pass(1 days);
        next();
    }

    function standingOf(address host, uint32 round) internal view returns (uint256) {
        return uint256(treasury.standing(address(app), round, host, 0));
    }
}

contract Treasury2PayTest is EpochsFixture {
    /// @dev One worker, whose host leaves. Returns what is left of the round's pay when the second host takes over.
    function replaceOnlyHost() private returns (uint256 rest) {
        uint256 began = app.epoch().startedAt;
        VM.prank(nth(0));
        app.resign();
        addHosts(1, 1);
        pass(6 hours);
        specify(1, 0);
        next();
        return PAY * (WHOLE - (app.epoch().startedAt - began)) / WHOLE;
    }

    function allQuit() private {
        for (uint256 i = 0; i < 3; ++i) {
            VM.prank(validator(i));
            validators.quit();
        }
    }

    function startWithOneHost() private {
        daily(3);
        specify(1, 0);
        addHosts(1, 1);
        next();
    }

    function test_hosts_that_follow_each_other_share_the_pay_by_time() public {
        startWithOneHost();
        nextDay();
        attest(nth(0), 0, true);
        uint256 rest = replaceOnlyHost();
        assertEq(earnedBy(nth(0)), PAY, "until another is found");
        attest(nth(1), 0, true);
        assertEq(earnedBy(nth(0)), PAY - rest, "the first");
        assertEq(earnedBy(nth(1)), rest, "the second");
        assertEq(treasury.pot(address(app)), POT - PAY, "once");
    }

    function test_a_finding_for_the_last_round_still_takes_its_share() public {
        startWithOneHost();
        attest(nth(0), 0, true);
        uint256 rest = replaceOnlyHost();
        ITreasury.Finding[] memory late = findingNow(nth(1), 0, true);
        nextDay();
        treasury.settle(address(app), nth(0));
        treasury.attest(address(app), late);
        nextDay();
        (uint256 due,,) = treasury.account(address(app), nth(0));
        assertEq(due, PAY - rest, "the first");
        assertEq(earnedBy(nth(1)), rest, "the second");
    }

    function test_a_replacement_gets_the_pay_that_was_missed() public {
        startWithOneHost();
        attest(nth(0), 0, true);
        attest(nth(0), 0, false);
        replaceOnlyHost();
        attest(nth(1), 0, true);
        assertEq(earnedBy(nth(0)), 0, "the first");
        assertEq(earnedBy(nth(1)), PAY, "the second");
    }

    function test_a_finding_that_comes_after_that_of_a_later_epoch_takes_nothing() public {
        startWithOneHost();
        ITreasury.Finding[] memory late = findingNow(nth(0), 0, true);
        replaceOnlyHost();
        attest(nth(1), 0, true);
        treasury.attest(address(app), late);
        assertEq(earnedBy(nth(0)), 0, "the first");
        assertEq(earnedBy(nth(1)), PAY, "the second");
    }

    function test_a_seat_that_works_in_every_epoch_gets_the_whole_pay_whoever_comes_and_goes() public {
        daily(3);
        specify(4, 0);
        addHosts(3, 1);
        for (uint256 i = 1; i < 8; ++i) {
            addHosts(1, 1);
            specify(4, 0);
            next();
            attestAll(address(0), 9);
            assertEq(earnedBy(nth(0)), PAY, "its pay");
            assertEq(treasury.pot(address(app)), POT - 4 * PAY, "four workers");
            VM.prank(nth(i));
            app.resign();
            pass(2 hours);
        }
        assertEq(app.epoch().round, 1, "one round");
    }

    function test_spare_seats_do_not_multiply_the_pay() public {
        daily(3);
        addHosts(12, 1);
        for (uint256 i = 0; i < 8; ++i) {
            specify(2, 0);
            next();
            attestAll(address(0), 9);
        }
        assertEq(treasury.pot(address(app)), POT - 2 * PAY, "two workers");
    }

    function test_epochs_that_end_a_moment_early_are_each_paid() public {
        specify(2, 0);
        addHosts(2, 1);
        fill();
        deal();
        for (uint256 early = 1; early < 1200; early *= 3) {
            attestAll(address(0), 9);
            VM.warp(app.epoch().startedAt + LASTS - early);
            specify(2, 0);
            deal();
        }
        assertEq(earnedBy(nth(0)), 7 * PAY, "seven epochs");
    }

    function test_a_miss_costs_the_pay_from_its_epoch_on_and_a_host_that_returns_is_paid_again() public {
        startWithOneHost();
        uint256 began = app.epoch().startedAt;
        attest(nth(0), 0, true);
        specify(1, 0);
        next();
        assertEq(standingOf(nth(0), 1), uint256(ITreasury.Standing.Unknown), "each epoch has its own findings");
        attest(nth(0), 0, false);
        assertEq(earnedBy(nth(0)), PAY - PAY * (WHOLE - (app.epoch().startedAt - began)) / WHOLE, "the first epoch");
        next();
        assertEq(standingOf(nth(0), 1), uint256(ITreasury.Standing.Missing), "the last finding while it is out");
        specify(1, 0);
        next();
        attest(nth(0), 0, true);
        assertEq(earnedBy(nth(0)), PAY, "never more than once");
        assertEq(standingOf(nth(0), 1), uint256(ITreasury.Standing.Found), "this epoch's finding");
        nextDay();
        assertEq(standingOf(nth(0), 1), uint256(ITreasury.Standing.Found), "the last finding of a past round");
    }

    function test_an_epoch_lasts_until_its_first_slot_is_over() public {
        daily(3);
        specify(1, 0);
        addHosts(1, 1);
        app.closeEpoch();
        pass(2 * EPOCH + 1);
        app.openEpoch("");
        specify(1, 0);
        app.closeEpoch();
        // They still serve for two epochs of theirs.
        allQuit();
        uint256 slot = block.timestamp + 599;
        VM.warp(slot + 599);
        allReveal();
        VM.expectRevert(abi.encodeWithSelector(Treasury2.NoSuchSlot.selector, slot));
        app.openEpoch("");
        pass(1);
        app.openEpoch("");
    }

    function test_without_validators_an_epoch_need_not_last_a_slot() public {
        allQuit();
        pass(3 * EPOCH);
        addHosts(1, 1);
        for (uint256 i = 0; i < 2; ++i) {
            specify(1, 0);
            app.closeEpoch();
            app.openEpoch("");
        }
        assertEq(app.epoch().number, 2, "two in one second");
    }
}

contract Treasury2VerdictsTest is EpochsFixture {
    /// @dev Attests the workers of the groups in a range, of the first host or of the others.
    function attestGroups(uint256 first, uint256 last, bool isOwn, bool up) private returns (uint256 count) {
        uint256[] memory workers = infra.allotment(address(app));
        for (uint256 i = 0; i < workers.length; ++i) {
            (address host, uint256 group) = (address(uint160(workers[i] >> 96)), uint16(workers[i] >> 64));
            if (group < first || group > last || (host == nth(0)) != isOwn) continue;
            attest(host, uint16(workers[i] >> 80), up);
            ++count;
        }
    }

    function isBurned() private returns (bool) {
        nextDay();
        nextDay();
        treasury.settle(address(app), nth(0));
        return token.balanceOf(DEAD) == SEAT;
    }

    /// @dev Nobody can run the second group. The first host has many of its workers, and a few of the first.
    function startWithBrokenGroup() private {
        daily(1);
        specify(20, 220);
        addHosts(1, 80);
        addHosts(1, 160);
        next();
    }

    function test_a_miss_in_a_broken_group_hides_no_later_one() public {
        startWithBrokenGroup();
        attestGroups(1, 1, true, false);
        attestGroups(0, 0, true, false);
        attestGroups(0, 0, false, true);
        assertTrue(isBurned(), "burned");
    }

    function test_misses_in_a_broken_group_hide_no_earlier_one() public {
        startWithBrokenGroup();
        attestGroups(0, 0, true, false);
        assertTrue(attestGroups(1, 1, true, false) >= 64, "more misses than tallies are kept");
        attestGroups(0, 0, false, true);
        (,, uint256 misses) = treasury.account(address(app), nth(0));
        assertEq(misses, 1, "they count as one round");
        assertTrue(isBurned(), "burned");
    }

    function test_exactly_half_of_a_group_proves_a_fault() public {
        daily(1);
        specify(2, 0);
        addHosts(2, 1);
        next();
        attestAll(nth(0), 9);
        assertTrue(isBurned(), "burned");
    }

    /// @dev The first host comes back, and misses the only worker of each of 64 groups.
    function missManyBrokenGroups() private {
        IApplication.Group[] memory groups = new IApplication.Group[](64);
        for (uint256 i = 0; i < 64; ++i) {
            groups[i] = IApplication.Group(0, 1, 1);
        }
        app.specify(app.version(), IApplication.Splice(0, 0, ""), keccak256(""), groups, "");
        next();
        assertEq(attestGroups(0, 63, true, false), 64, "all");
        specify(1, 0);
        next();
    }

    /// @dev The first host misses a worker of a group of which a second host runs more. Then that one leaves.
    function missAtFault() private {
        addHosts(1, 65);
        specify(129, 0);
        next();
        attest(nth(0), 0, false);
        attestGroups(0, 0, false, true);
        VM.prank(nth(1));
        app.resign();
        next();
    }

    function test_many_broken_groups_burn_nothing_and_hide_nothing() public {
        daily(1);
        addHosts(1, 64);
        uint256 before = VM.snapshotState();
        missManyBrokenGroups();
        missManyBrokenGroups();
        assertTrue(!isBurned(), "no fault");
        VM.revertToState(before);
        missManyBrokenGroups();
        missAtFault();
        missManyBrokenGroups();
        assertEq(app.epoch().round, 1, "one round");
        assertTrue(isBurned(), "one fault among them");
    }

    function test_a_seat_that_was_missed_under_a_broken_document_is_judged_again_under_the_next() public {
        daily(1);
        specify(3, 0);
        addHosts(3, 1);
        next();
        attestAll(address(0), 0);
        next();
        specify(3, 0);
        next();
        attestAll(nth(0), 9);
        assertTrue(app.epoch().stale && app.epoch().round == 1, "it is left out again");
        assertTrue(isBurned(), "burned");
    }

    function test_workers_of_other_epochs_do_not_prove_a_fault() public {
        daily(1);
        specify(4, 0);
        addHosts(4, 1);
        next();
        attestGroups(0, 0, false, true);
        app.expel(nth(3), 0);
        next();
        attest(nth(0), 0, false);
        assertTrue(app.epoch().round == 1 && !isBurned(), "nobody was found in its epoch");
    }

    function test_a_verdict_is_open_while_the_open_rounds_could_burn_a_stake() public {
        daily(2);
        specify(3, 0);
        addHosts(3, 1);
        next();
        attestGroups(0, 0, false, true);
        ITreasury.Finding[] memory late = findingNow(nth(0), 0, false);
        nextDay();
        attestAll(nth(0), 9);
        assertTrue(!treasury.settle(address(app), nth(0)), "one miss");
        treasury.attest(address(app), late);
        assertTrue(treasury.settle(address(app), nth(0)), "two, in whatever order they came");
        nextDay();
        assertTrue(treasury.settle(address(app), nth(0)), "one fault and one miss");
        nextDay();
        assertTrue(!treasury.settle(address(app), nth(0)) && token.balanceOf(DEAD) == SEAT, "judged");
    }

    function test_old_faults_hold_no_stake_under_stricter_settings() public {
        daily(3);
        specify(3, 0);
        addHosts(3, 1);
        next();
        attestAll(nth(0), 9);
        IApplication.Settings memory stricter = usual();
        stricter.mostMisses = 1;
        app.change(stricter);
        for (uint256 i = 0; i < 5; ++i) {
            nextDay();
            treasury.settle(address(app), nth(0));
        }
        assertEq(app.settings().mostMisses, 1, "stricter");
        assertTrue(!treasury.settle(address(app), nth(0)), "nothing is open");
    }
}
