// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Governance } from "../../src/infra/Governance.sol";
import { IApplication } from "../../src/infra/IApplication.sol";
import { Application2 } from "../../src/v2/Application2.sol";
import { Lot2 } from "../../src/v2/Lot2.sol";
import { HostsFixture } from "./HostsFixture.sol";

contract Application2Test is HostsFixture {
    uint256 private constant NOTICE_OF_CHANGES = 1 days + LEAVE + 2 * LASTS;

    function started() private {
        specify(2, 0);
        addHosts(2, 10);
        deal();
    }

    function payOf(uint96 pay) private pure returns (IApplication.Settings memory settings) {
        settings = usual();
        settings.pay = pay;
    }

    function test_settings_hold_at_once_only_while_nobody_has_anything_to_lose() public {
        app.change(payOf(2 ether));
        assertEq(app.settings().pay, 2 ether, "at once");
        uint256 before = VM.snapshotState();
        fill();
        app.change(payOf(3 ether));
        assertEq(app.settings().pay, 2 ether, "there is a pot");
        VM.revertToState(before);
        addHosts(1, 1);
        app.change(payOf(3 ether));
        assertEq(app.settings().pay, 2 ether, "there is a stake");
    }

    /// forge-config: default.fuzz.runs = 24
    /// forge-config: deep.fuzz.runs = 10000
    function testFuzz_a_host_has_its_stake_back_before_new_settings_hold(uint256 early) public {
        started();
        IApplication.Settings memory harsh = payOf(500 ether);
        (harsh.mostMisses, harsh.leaveSeconds) = (1, 366 days);
        app.change(harsh);
        uint256 due = block.timestamp + NOTICE_OF_CHANGES;
        pass(1 days);
        VM.prank(nth(0));
        app.resign();
        deal();
        early = early % 2 * (1 + early % 600);
        VM.warp(due - early - 2 * EPOCH);
        VM.prank(nth(0));
        app.withdraw();
        assertEq(app.settings().pay, PAY, "not before an epoch begins");
        deal();
        assertEq(app.settings().pay, early == 0 ? 500 ether : PAY, "with the first epoch after the notice");
        (, uint256 dueAt) = app.announced();
        assertEq(dueAt, early == 0 ? 0 : due, "what waits");
    }

    function test_a_name_has_one_to_64_bytes() public {
        Governance.Rules memory rules = Governance.Rules(1, 1, 1, 1, 1, 1);
        infra.create(string(new bytes(64)), usual(), rules, stranger);
        for (uint256 length = 0; length <= 65; length += 65) {
            VM.expectRevert(abi.encodeWithSelector(IApplication.BadSettings.selector));
            infra.create(string(new bytes(length)), usual(), rules, stranger);
        }
    }

    function test_only_managers_change_and_only_within_bounds() public {
        VM.startPrank(stranger);
        VM.expectRevert(abi.encodeWithSelector(IApplication.NotManager.selector, 0, stranger, this));
        app.change(usual());
        VM.expectRevert(abi.encodeWithSelector(IApplication.NotManager.selector, 3, stranger, this));
        app.expel(stranger, 0);
        VM.expectRevert(abi.encodeWithSelector(IApplication.NotTreasury.selector, stranger));
        app.sanction(stranger, 0, true);
        VM.expectRevert(abi.encodeWithSelector(IApplication.AlreadyInitialized.selector));
        app.initialize("mine", usual(), stranger, stranger, stranger);
        VM.expectRevert(abi.encodeWithSelector(IApplication.NotJoined.selector, stranger));
        app.withdraw();
        VM.stopPrank();
        app.change(IApplication.Settings(1, 1, 2000, 0, 366 days, 366 days, 0, 0));
        for (uint256 i = 0; i < 7; ++i) {
            IApplication.Settings memory s = usual();
            if (i == 0) s.seatStake = 0;
            if (i == 1) s.leastSeats = 0;
            if (i == 2 || i == 3) s.mostHosts = i == 2 ? 0 : 2001;
            if (i == 4 || i == 5) s.epochSeconds = i == 4 ? 0 : 366 days + 1;
            if (i == 6) s.leaveSeconds = 366 days + 1;
            VM.expectRevert(abi.encodeWithSelector(IApplication.BadSettings.selector));
            app.change(s);
        }
    }

    /// forge-config: default.fuzz.runs = 32
    /// forge-config: deep.fuzz.runs = 10000
    function testFuzz_a_manager_burns_a_tenth_at_most_and_nothing_of_a_host_that_leaves_in_time(
        uint96 wanted,
        uint8 when
    ) public {
        started();
        when %= 3;
        if (when == 0) resignFirst();
        app.expel(nth(0), wanted);
        app.expel(nth(0), wanted);
        assertTrue(app.epoch().stale, "it is put out at once");
        pass(NOTICE_OF_CHANGES - LEAVE + when / 2);
        if (when != 0) resignFirst();
        deal();
        pass(LEAVE);
        VM.prank(nth(0));
        app.withdraw();
        uint256 burned = when != 2 ? 0 : wanted < SEAT ? wanted : SEAT;
        assertEq(token.balanceOf(nth(0)), 10 * SEAT - burned, "its stake");
        assertEq(token.balanceOf(DEAD), burned, "burned");
    }

    function resignFirst() private {
        VM.prank(nth(0));
        app.resign();
    }

    function test_a_stake_waits_for_its_epoch_thirty_days_at_most() public {
        started();
        VM.startPrank(nth(0));
        VM.expectRevert(abi.encodeWithSelector(IApplication.StakeHeld.selector, 0, type(uint24).max, 1));
        app.withdraw();
        app.resign();
        assertEq(app.getVotes(nth(0)), 0, "no votes");
        uint256 freeAt = block.timestamp + LEAVE;
        VM.warp(freeAt + 30 days - 1);
        VM.expectRevert(abi.encodeWithSelector(IApplication.StakeHeld.selector, freeAt, 2, 1));
        app.withdraw();
        pass(1);
        app.withdraw();
        VM.stopPrank();
        assertEq(token.balanceOf(nth(0)), 10 * SEAT, "back");
    }

    function test_a_report_counts_only_in_the_epoch_that_it_names() public {
        started();
        nextRound();
        IApplication.Report[] memory reports = new IApplication.Report[](1);
        reports[0] = IApplication.Report(9, "an address", "tiny");
        VM.startPrank(nth(0));
        VM.expectRevert(abi.encodeWithSelector(Application2.OtherEpoch.selector, 1, 2));
        app.reportIn(1, "node", reports);
        VM.expectRevert(abi.encodeWithSelector(Application2.OtherEpoch.selector, 0, 2));
        app.report("node", reports);
        app.reportIn(2, "node", reports);
        uint256 since = block.timestamp;
        pass(5);
        app.reportIn(2, "node", reports);
        assertEq(app.worker(nth(0), 9).aliveSince, since, "the same machine");
        reports[0].addressHash = "another";
        app.reportIn(2, "node", reports);
        assertEq(app.worker(nth(0), 9).aliveSince, since + 5, "another");
        reports[0].seat = 10;
        VM.expectRevert(abi.encodeWithSelector(IApplication.SeatsOutOfRange.selector, 10, 0, 9));
        app.reportIn(2, "node", reports);
    }

    function test_an_epoch_is_dealt_by_reveals_that_come_after_its_joins() public {
        specify(2, 0);
        addHosts(1, 1);
        VM.expectRevert(abi.encodeWithSelector(IApplication.NotDue.selector, app.epoch().startedAt + LASTS));
        app.closeEpoch();
        VM.expectRevert(abi.encodeWithSelector(IApplication.NotDrawing.selector));
        app.openEpoch("");
        addHosts(1, 1);
        allReveal();
        app.closeEpoch();
        VM.expectRevert(abi.encodeWithSelector(IApplication.NotDue.selector, 0));
        app.closeEpoch();
        uint256 drawn = block.timestamp / EPOCH + 1;
        for (uint256 i = 0; i < 2; ++i) {
            VM.expectRevert(abi.encodeWithSelector(Application2.NotRevealed.selector, drawn));
            app.openEpoch("");
            if (i == 0) pass(EPOCH);
        }
        allReveal();
        app.openEpoch("");
        assertEq(app.epoch().seed, keccak256(abi.encode(validators.seeds(drawn), app, 1)), "the seed");
        VM.expectRevert(abi.encodeWithSelector(IApplication.NotDue.selector, block.timestamp + LASTS));
        app.closeEpoch();
        specify(1, 0);
        deal();
        assertEq(app.epoch().round, 1, "an early epoch is no new round");
        VM.warp(app.epoch().startedAt + LASTS);
        deal();
        assertEq(app.epoch().round, 2, "a whole one is");
    }

    function test_without_validators_an_epoch_waits_for_nobody() public {
        for (uint256 i = 0; i < 3; ++i) {
            VM.prank(validator(i));
            validators.quit();
        }
        pass(2 * EPOCH);
        specify(1, 0);
        addHosts(1, 1);
        app.closeEpoch();
        app.openEpoch("");
        assertEq(app.epoch().number, 1, "open");
    }
}

contract Application2RoundsTest is HostsFixture {
    uint256 private constant DRAW = 2 * EPOCH;

    /// @dev Returns when the first round began.
    function started(uint32 lasts) private returns (uint256) {
        IApplication.Settings memory settings = usual();
        settings.epochSeconds = lasts;
        app.change(settings);
        specify(2, 0);
        addHosts(2, 1);
        deal();
        return app.epoch().startedAt;
    }

    function closeEarly(uint256 moment) private returns (uint256 nextRound_) {
        VM.warp(moment);
        specify(2, 0);
        app.closeEpoch();
        return app.epoch().nextRound;
    }

    function assertLastsUntil(uint256 end) private {
        VM.warp(end - 1);
        VM.expectRevert(abi.encodeWithSelector(IApplication.NotDue.selector, end));
        app.closeEpoch();
        pass(1);
        app.closeEpoch();
        assertEq(app.epoch().nextRound, app.epoch().round + 1, "the next round");
    }

    function assertNextRoundFrom(uint256 moment) private {
        (uint256 before, uint256 round) = (VM.snapshotState(), app.epoch().round);
        assertEq(closeEarly(moment - 1), round, "the same round");
        VM.revertToState(before);
        assertEq(closeEarly(moment), round + 1, "the next round");
    }

    function test_an_early_epoch_whose_draw_can_reach_the_rounds_end_begins_the_next_round() public {
        assertNextRoundFrom(started(LASTS) + LASTS - DRAW);
    }

    function test_hosts_have_half_of_a_short_round_to_report() public {
        assertNextRoundFrom(started(1800) + 900);
    }

    function test_an_early_epoch_ends_with_its_round() public {
        uint256 began = started(LASTS);
        closeEarly(began + 1000);
        pass(DRAW);
        app.openEpoch("");
        assertLastsUntil(began + LASTS);
    }

    function test_a_round_that_begins_early_lasts_longer_by_as_much() public {
        uint256 began = started(LASTS);
        closeEarly(began + LASTS - DRAW);
        pass(EPOCH);
        allReveal();
        app.openEpoch("");
        uint256 before = VM.snapshotState();
        assertNextRoundFrom(began + 2 * LASTS - DRAW);
        VM.revertToState(before);
        assertLastsUntil(app.epoch().startedAt + LASTS);
    }

    function test_new_settings_wait_for_a_new_round() public {
        started(30 days);
        IApplication.Settings memory settings = usual();
        settings.pay = 2 * PAY;
        app.change(settings);
        pass(60 days);
        deal();
        (, uint256 dueAt) = app.announced();
        closeEarly(dueAt);
        pass(DRAW);
        app.openEpoch("");
        assertEq(app.settings().pay, PAY, "in the same round");
        pass(30 days);
        deal();
        assertEq(app.settings().pay, 2 * PAY, "in the next");
    }
}

contract Application2ForfeitsTest is HostsFixture {
    /// @dev Expels the first host in the last moment of the old notice, and returns its forfeit's time.
    function expelBefore(uint32 notice) private returns (uint256 dueAt) {
        specify(2, 0);
        addHosts(2, 1);
        deal();
        IApplication.Settings memory settings = usual();
        settings.leaveSeconds = notice;
        app.change(settings);
        (, dueAt) = app.announced();
        VM.warp(dueAt);
        app.closeEpoch();
        pass(2 * EPOCH);
        app.expel(nth(0), SEAT);
        app.openEpoch("");
        assertEq(app.settings().leaveSeconds, notice, "the new notice");
        (, dueAt) = app.forfeits(nth(0));
    }

    function assertFreeToLeaveUntil(uint256 moment) private {
        uint256 before = VM.snapshotState();
        assertEq(stakeAfterLeaving(moment), SEAT, "in time");
        VM.revertToState(before);
        assertEq(stakeAfterLeaving(moment + 1), SEAT - SEAT / 10, "too late");
    }

    function stakeAfterLeaving(uint256 moment) private returns (uint256) {
        VM.warp(moment);
        VM.startPrank(nth(0));
        app.resign();
        pass(400 days);
        app.withdraw();
        VM.stopPrank();
        return token.balanceOf(nth(0));
    }

    function test_a_longer_notice_takes_no_time_from_an_expelled_host() public {
        assertFreeToLeaveUntil(expelBefore(366 days) - LEAVE);
    }

    function test_a_shorter_notice_gives_an_expelled_host_more_time() public {
        assertFreeToLeaveUntil(expelBefore(60) - 60);
    }
}

contract Application2SizeTest is HostsFixture {
    function test_the_released_code_fits_a_chain() public view {
        assertTrue(fromSource() || infra.APPLICATION().code.length <= 24_576, "EIP-170");
    }
}

contract Lot2Test is HostsFixture {
    function testFuzz_a_turn_is_the_inverse_of_a_seat(uint256 seats, uint256 turn, bytes32 seed) public pure {
        seats = 1 + seats % (2 ** (1 + turn % 24));
        turn %= seats;
        uint256 seat = Lot2.seatAt(turn, seats, seed);
        assertTrue(seat < seats, "a seat");
        assertEq(Lot2.turnOf(seat, seats, seed), turn, "back");
    }

    /// forge-config: default.fuzz.runs = 16
    /// forge-config: deep.fuzz.runs = 10000
    function testFuzz_the_group_of_a_turn_is_that_of_the_deal(uint256 sizes) public view {
        IApplication.Group[] memory groups = new IApplication.Group[](4);
        for (uint256 i = 0; i < 4; ++i) {
            groups[i] = IApplication.Group(0, uint32((sizes >> (16 * i)) % 4), uint32((sizes >> (16 * i + 8)) % 5));
        }
        uint256[] memory members = new uint256[](1);
        members[0] = 60 << 80;
        uint256[] memory workers = infra.deal(members, bytes32(sizes), groups);
        for (uint256 turn = 0; turn < workers.length; ++turn) {
            assertEq(Lot2.groupAt(turn, groups), uint16(workers[turn] >> 64), "the group");
        }
    }

    /// @dev 50 of 550 seats, 20 workers, 400 epochs: 727 workers are expected, with a standard deviation of 25.
    function test_a_stake_gets_its_share_however_it_is_split() public view {
        uint8[3] memory splits = [1, 5, 50];
        for (uint256 i = 0; i < 3; ++i) {
            uint256 got = this.share(splits[i]);
            assertTrue(got > 727 - 80 && got < 727 + 80, VM.toString(got));
        }
    }

    function share(uint256 accounts) external view returns (uint256 got) {
        uint256[] memory members = new uint256[](10 + accounts);
        for (uint256 i = 0; i < members.length; ++i) {
            members[i] = ((i + 1) << 96) | ((i < 10 ? 50 : 50 / accounts) << 80);
        }
        IApplication.Group[] memory groups = new IApplication.Group[](1);
        groups[0] = IApplication.Group("shard", 4, 5);
        for (uint256 epoch = 0; epoch < 400; ++epoch) {
            uint256[] memory workers = infra.deal(members, keccak256(abi.encode(epoch)), groups);
            for (uint256 i = 0; i < workers.length; ++i) {
                if (workers[i] >> 96 > 10) ++got;
            }
        }
    }
}
