// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IApplication } from "../../src/infra/IApplication.sol";
import { ITreasury } from "../../src/infra/ITreasury.sol";
import { Treasury2 } from "../../src/v2/Treasury2.sol";
import { HostsFixture } from "./HostsFixture.sol";

contract Treasury2Test is HostsFixture {
    /// @dev Four hosts of two seats, all of which are dealt.
    function started() private {
        specify(8, 0);
        addHosts(4, 2);
        fill();
        deal();
    }

    function test_no_round_can_be_attested_before_the_first_epoch() public {
        ITreasury.Finding[] memory findings = new ITreasury.Finding[](1);
        findings[0].round = 1;
        refuse(findings, abi.encodeWithSelector(ITreasury.NotNow.selector, 1, 0));
    }

    function strict(uint8 mostMisses) private {
        IApplication.Settings memory settings = usual();
        settings.mostMisses = mostMisses;
        app.change(settings);
    }

    function assertAccount(address host, uint256 due, uint256 pending, uint256 misses) private view {
        (uint256 isDue, uint256 isPending, uint32 missed) = treasury.account(address(app), host);
        assertEq(isDue, due, "due");
        assertEq(isPending, pending, "pending");
        assertEq(missed, misses, "misses");
    }

    function test_pay_is_earned_once_can_be_lost_for_a_round_and_is_due_after_two() public {
        started();
        uint64 slot = uint64(block.timestamp);
        attestAll(address(0), 9);
        attest(nth(0), 0, true);
        assertAccount(nth(0), 0, 2 * PAY, 0);
        nextRound();
        for (uint256 i = 0; i < 2; ++i) {
            treasury.attest(address(app), finding(nth(0), 1, 1, slot + SLOT, false));
        }
        treasury.attest(address(app), finding(nth(0), 1, 1, slot, true));
        attest(nth(0), 0, true);
        assertAccount(nth(0), 0, 2 * PAY, 1);
        assertEq(treasury.pot(address(app)), POT - 8 * PAY, "the pot has it back");
        VM.prank(nth(0));
        VM.expectRevert(abi.encodeWithSelector(ITreasury.NothingDue.selector));
        treasury.collect(address(app));
        nextRound();
        assertAccount(nth(0), PAY, PAY, 1);
        refuse(finding(nth(1), 0, 1, slot, false), abi.encodeWithSelector(ITreasury.NotNow.selector, 1, 3));
        refuse(finding(nth(1), 0, 4, slot, false), abi.encodeWithSelector(ITreasury.NotNow.selector, 4, 3));
        nextRound();
        VM.prank(nth(0));
        treasury.collect(address(app));
        assertEq(token.balanceOf(nth(0)), 2 * PAY, "collected");
        assertAccount(nth(0), 0, 0, 1);
    }

    function test_a_pot_takes_whole_amounts_and_pays_what_it_has() public {
        specify(1, 0);
        addHosts(1, 1);
        token.approve(address(treasury), POT);
        treasury.fund(address(app), PAY / 4);
        deal();
        attest(nth(0), 0, true);
        assertAccount(nth(0), 0, PAY / 4, 0);
        tax();
        VM.expectRevert(abi.encodeWithSelector(ITreasury.AmountNotWhole.selector, 90, 100));
        treasury.fund(address(app), 100);
    }

    /// forge-config: default.fuzz.runs = 32
    /// forge-config: deep.fuzz.runs = 10000
    function testFuzz_only_aligned_slots_of_the_round_count(uint256 moment, bool isAligned, bool isSecond) public {
        uint256 begun = block.timestamp;
        started();
        uint256 first = app.epoch().startedAt;
        nextRound();
        uint256 second = app.epoch().startedAt;
        uint64 slot = uint64(bound(moment, begun + SLOT, block.timestamp));
        if (isAligned) slot -= slot % SLOT;
        ITreasury.Finding[] memory found = finding(nth(0), 0, isSecond ? 2 : 1, slot, true);
        if (slot % SLOT != 0 || slot < first || (slot >= second) != isSecond) {
            return refuse(found, abi.encodeWithSelector(Treasury2.NoSuchSlot.selector, slot));
        }
        treasury.attest(address(app), found);
        assertEq(earnedBy(nth(0)), PAY, "paid");
    }

    /// forge-config: default.fuzz.runs = 8
    /// forge-config: deep.fuzz.runs = 10000
    function testFuzz_only_dealt_seats_count(uint256 sizes) public {
        for (uint256 i = 0; i < 3; ++i) {
            addHosts(1, uint16(1 + (sizes >> (8 * i)) % 4));
        }
        specify(uint32(1 + (sizes >> 32) % 2), 1);
        fill();
        deal();
        // The fourth is no host, and the fifth seat nobody's.
        for (uint256 i = 0; i < 20; ++i) {
            (address host, uint16 seat) = (nth(i / 5), uint16(i % 5));
            if (isDealt(host, seat)) {
                attest(host, seat, true);
            } else {
                refuse(findingNow(host, seat, true), abi.encodeWithSelector(Treasury2.NotDealt.selector, host, seat));
            }
        }
        assertEq(POT - treasury.pot(address(app)), infra.allotment(address(app)).length * PAY, "each worker once");
    }

    function test_hosts_beyond_the_first_page_are_found_too() public {
        addHosts(1001, 1);
        specify(1001, 0);
        fill();
        deal();
        attest(nth(999), 0, true);
        attest(nth(1000), 0, true);
        assertEq(earnedBy(nth(999)) + earnedBy(nth(1000)), 2 * PAY, "both");
    }

    function test_nobody_is_missed_in_a_slot_in_which_the_next_epoch_began() public {
        started();
        pass(LASTS);
        app.closeEpoch();
        uint64 slot = uint64((block.timestamp / SLOT + 4) * SLOT);
        uint256 before = VM.snapshotState();
        VM.warp(slot + SLOT - 1);
        app.openEpoch("");
        refuse(finding(nth(0), 0, 1, slot, false), abi.encodeWithSelector(Treasury2.NoSuchSlot.selector, slot));
        treasury.attest(address(app), finding(nth(0), 0, 1, slot, true));
        VM.revertToState(before);
        VM.warp(slot + SLOT);
        app.openEpoch("");
        treasury.attest(address(app), finding(nth(0), 0, 1, slot, false));
        assertAccount(nth(0), 0, 0, 1);
    }

    function test_a_quorum_has_to_agree() public {
        started();
        ITreasury.Finding[] memory found = findingNow(nth(0), 0, true);
        found[0].votes[2] = findingNow(nth(0), 0, false)[0].votes[2];
        refuse(found, abi.encodeWithSelector(ITreasury.Divided.selector, nth(0), 0));
        found[0].votes = votes(treasury.workerOf(address(app), 1, nth(0), 0), found[0].slot, 2, true);
        refuse(found, abi.encodeWithSelector(ITreasury.NoQuorum.selector, 2, 3));
    }

    function test_no_finding_spoils_another_and_a_host_that_has_resigned_is_missed() public {
        started();
        attest(nth(0), 0, true);
        VM.prank(nth(0));
        app.resign();
        ITreasury.Finding[] memory all = new ITreasury.Finding[](4);
        (all[0], all[1]) = (findingNow(stranger, 0, true)[0], findingNow(nth(0), 0, false)[0]);
        (all[2], all[3]) = (findingNow(nth(2), 0, true)[0], findingNow(nth(1), 0, true)[0]);
        all[2].votes[1].r = 0;
        treasury.attest(address(app), all);
        assertEq(earnedBy(nth(1)), PAY, "the good one counts");
        assertEq(earnedBy(nth(0)) + earnedBy(nth(2)) + earnedBy(stranger), 0, "no other pay");
        assertTrue(app.epoch().stale, "its worker is dealt anew");
    }

    /// forge-config: default.fuzz.runs = 24
    /// forge-config: deep.fuzz.runs = 10000
    function testFuzz_too_little_gas_passes_over_no_finding(uint256 gas) public {
        started();
        ITreasury.Finding[] memory all = new ITreasury.Finding[](2);
        (all[0], all[1]) = (findingNow(nth(0), 0, true)[0], findingNow(nth(1), 0, true)[0]);
        try treasury.attest{ gas: bound(gas, 100_000, 600_000) }(address(app), all) {
            assertEq(earnedBy(nth(0)) + earnedBy(nth(1)), 2 * PAY, "all or nothing");
        } catch { }
    }

    function test_a_host_that_keeps_failing_loses_one_seats_stake_once_its_rounds_are_final() public {
        started();
        // It is left out of every other round.
        for (uint256 round = 1; round <= 6; ++round) {
            assertEq(settledStake(nth(0)), 2 * SEAT, "not yet");
            attestAll(nth(0), 9);
            nextRound();
        }
        assertEq(settledStake(nth(0)), SEAT, "one seat");
        assertEq(settledStake(nth(0)), SEAT, "once");
        assertTrue(app.isBlocked(bytes32(uint256(uint160(nth(0))))), "out for good");
        assertEq(token.balanceOf(DEAD), SEAT, "burned");
    }

    function test_misses_far_apart_burn_nothing() public {
        strict(2);
        started();
        for (uint256 round = 1; round <= 7; ++round) {
            attestAll(round % 3 == 1 ? nth(0) : address(0), 9);
            nextRound();
        }
        nextRound();
        assertEq(settledStake(nth(0)), 2 * SEAT, "whole");
    }

    function test_no_misses_burn_where_the_settings_say_so() public {
        strict(0);
        started();
        attestAll(nth(0), 9);
        assertTrue(!treasury.settle(address(app), nth(0)), "no verdict to wait for");
        nextRound();
        nextRound();
        assertEq(settledStake(nth(0)), 2 * SEAT, "whole");
    }

    /// forge-config: default.fuzz.runs = 8
    /// forge-config: deep.fuzz.runs = 10000
    function testFuzz_a_group_that_nobody_can_run_burns_nothing(uint256 sizes, bool isAll) public {
        strict(1);
        specify(uint32(1 + sizes % 5), uint32(1 + (sizes >> 8) % 3));
        addHosts(8, 1);
        deal();
        for (uint256 round = 0; round < 5; ++round) {
            attestAll(address(0), isAll ? 0 : 1);
            nextRound();
        }
        for (uint256 i = 0; i < 8; ++i) {
            assertEq(settledStake(nth(i)), SEAT, "whole");
        }
    }

    /// forge-config: default.fuzz.runs = 32
    /// forge-config: deep.fuzz.runs = 10000
    function testFuzz_a_burn_takes_half_of_the_group_found_and_no_more_missed(uint8 found, uint8 missed) public {
        strict(1);
        specify(6, 0);
        addHosts(6, 1);
        deal();
        (missed, found) = (1 + missed % 4, found % (6 - missed % 4));
        // Workers that were found first do not count as found.
        for (uint256 i = 0; i < missed + found; ++i) {
            attest(nth(i), 0, true);
            if (i < missed) attest(nth(i), 0, false);
        }
        nextRound();
        nextRound();
        assertEq(settledStake(nth(0)), found >= 3 && found >= missed ? 0 : SEAT, "its stake");
    }

    function test_resigning_excuses_later_slots_only_and_a_verdict_holds_the_stake() public {
        strict(1);
        started();
        VM.prank(nth(0));
        app.resign();
        pass(1);
        VM.prank(nth(1));
        app.resign();
        for (uint256 i = 0; i < 8; ++i) {
            attest(nth(i / 2), uint16(i % 2), i >= 4);
        }
        nextRound();
        pass(LEAVE);
        VM.prank(nth(0));
        app.withdraw();
        bytes memory held = abi.encodeWithSelector(IApplication.StakeHeld.selector, app.host(nth(1)).freeAt, 2, 2);
        VM.prank(nth(1));
        VM.expectRevert(held);
        app.withdraw();
        deal();
        VM.prank(nth(1));
        app.withdraw();
        assertEq(token.balanceOf(nth(0)), 2 * SEAT, "it had left in time");
        assertEq(token.balanceOf(nth(1)), SEAT, "it had not");
    }

    function test_a_resignation_in_an_epochs_first_second_excuses_the_next_epoch() public {
        started();
        pass(LASTS);
        app.closeEpoch();
        pass(2 * EPOCH);
        app.openEpoch("");
        specify(8, 0);
        app.closeEpoch();
        VM.prank(nth(0));
        app.resign();
        pass(2 * EPOCH);
        app.openEpoch("");
        VM.warp((block.timestamp / SLOT + 1) * SLOT);
        (,, bool isExcused) = treasury.examine(address(app), findingNow(nth(0), 0, false)[0]);
        assertTrue(isExcused, "it resigned after the joins were closed");
    }

    function test_an_old_resignation_excuses_nothing() public {
        started();
        VM.prank(nth(0));
        app.resign();
        pass(LEAVE);
        deal();
        VM.prank(nth(0));
        app.withdraw();
        join(nth(0), 2);
        nextRound();
        attest(nth(0), 0, false);
        assertAccount(nth(0), 0, 0, 1);
    }

    function test_further_misses_of_a_host_that_is_being_left_out_begin_no_further_epoch() public {
        started();
        attest(nth(0), 0, false);
        app.closeEpoch();
        attest(nth(0), 1, false);
        assertTrue(!app.epoch().stale, "it is out already");
        attest(nth(1), 0, false);
        assertTrue(app.epoch().stale, "this one is not");
    }
}

/// @title Time, slots, seats and the order of calls as the fuzzer chooses. Validators sign anything about the last host and
/// strangers, and the truth about the others.
contract Treasury2HistoryTest is HostsFixture {
    uint256 private state;
    uint256 private collected;
    mapping(address host => uint256) private deserved;
    mapping(bytes32 worker => bool) private wasDealt;

    function roll(uint256 below) private returns (uint256) {
        state = uint256(keccak256(abi.encode(state)));
        return state % below;
    }

    /// forge-config: default.fuzz.runs = 8
    /// forge-config: deep.fuzz.runs = 10000
    function testFuzz_honest_stakes_stay_only_dealt_seats_are_paid_and_tokens_are_conserved(uint256 seed) public {
        state = seed;
        IApplication.Settings memory settings = usual();
        settings.mostMisses = uint8(1 + roll(3));
        app.change(settings);
        specify(uint32(1 + roll(3)), uint32(roll(3)));
        addHosts(4, 2);
        fill();
        deal();
        noteDealt();
        for (uint256 step = 0; step < 80; ++step) {
            act();
            uint256 owed = treasury.pot(address(app));
            uint256 staked = 0;
            for (uint256 i = 0; i < 5; ++i) {
                owed += earnedBy(nth(i));
                staked += app.host(nth(i)).stake;
                assertTrue(earnedBy(nth(i)) + token.balanceOf(nth(i)) <= deserved[nth(i)], "pay for dealt seats only");
                if (i < 3) assertEq(app.host(nth(i)).stake, 2 * SEAT, "an honest stake");
            }
            assertEq(token.balanceOf(address(treasury)), owed, "the treasury's tokens");
            assertEq(owed + collected, POT, "the pot");
            assertEq(token.balanceOf(address(app)), staked, "the stakes");
        }
    }

    function act() private {
        (uint256 kind, address host) = (roll(10), nth(roll(5)));
        if (kind == 0) return pass(roll(2 * LASTS));
        if (kind == 1 && (app.epoch().stale || block.timestamp >= app.epoch().startedAt + LASTS)) {
            deal();
            return noteDealt();
        }
        if (kind == 2) {
            VM.prank(host);
            try treasury.collect(address(app)) returns (uint256 amount) {
                collected += amount;
            } catch { }
            return;
        }
        uint64 slot = uint64((block.timestamp / SLOT - roll(2) * roll(4)) * SLOT + roll(2) * roll(2));
        bool up = host < nth(3) || roll(2) == 0;
        try treasury.attest(
            address(app), finding(host, uint16(roll(3)), app.epoch().round - uint32(roll(4) / 3), slot, up)
        ) { }
            catch { }
    }

    function noteDealt() private {
        uint256[] memory workers = infra.allotment(address(app));
        for (uint256 i = 0; i < workers.length; ++i) {
            bytes32 worker = keccak256(abi.encode(app.epoch().round, workers[i] >> 80));
            if (!wasDealt[worker]) deserved[address(uint160(workers[i] >> 96))] += PAY;
            wasDealt[worker] = true;
        }
    }
}
