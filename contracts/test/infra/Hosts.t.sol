// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IApplication } from "../../src/infra/IApplication.sol";
import { InfraFixture } from "./InfraFixture.sol";

contract HostsTest is InfraFixture {
    function setUp() public override {
        super.setUp();
        specified(shards());
        for (uint256 i = 1; i <= 4; ++i) {
            joined(nth(i), 1);
        }
    }

    function test_the_first_epoch_begins_when_there_are_seats_for_all() public {
        open(close(), "a");
        assertEq(infra.allotment(address(app)).length, 4, "workers");
        for (uint256 i = 1; i <= 4; ++i) {
            assertEq(workersOf(nth(i)), 1, "each host has one");
        }
    }

    function test_who_says_nothing_in_an_epoch_is_replaced_in_the_next_but_one() public {
        joined(nth(5), 1);
        open(close(), "a");
        for (uint256 i = 2; i <= 5; ++i) {
            said(nth(i), 1);
        }
        nextEpoch("b");
        assertEq(workersOf(nth(1)), 0, "the silent one is out");
        assertEq(infra.allotment(address(app)).length, 4, "the reserve has its seat");
        // It comes back when it speaks again.
        said(nth(1), 1);
        for (uint256 i = 2; i <= 5; ++i) {
            said(nth(i), 1);
        }
        nextEpoch("c");
        assertEq(app.members().length, 5, "all are in");
    }

    function test_joins_after_the_close_are_not_dealt() public {
        uint64 drawBlock = close();
        joined(nth(9), 100);
        open(drawBlock, "a");
        assertEq(workersOf(nth(9)), 0, "it came too late");
        assertEq(app.members().length, 4, "members");
        for (uint256 i = 1; i <= 4; ++i) {
            said(nth(i), 1);
        }
        nextEpoch("b");
        assertEq(app.members().length, 5, "it is in the next");
    }

    /// @dev A vote or a host that is put out begins an epoch early: nobody has had the time to say that it is there.
    function test_an_early_epoch_drops_nobody() public {
        open(close(), "a");
        for (uint32 i = 1; i <= 3; ++i) {
            VM.prank(FOUNDER);
            app.specify(i, IApplication.Splice(0, 0, "x"), digests(i), shards(), bytes(""));
            open(close(), "b");
            assertEq(app.members().length, 4, "members");
        }
        nextEpoch("c");
        assertEq(app.members().length, 0, "after a whole epoch of silence");
    }

    function digests(uint256 times) private pure returns (bytes32) {
        bytes memory document = "first";
        for (uint256 i = 0; i < times; ++i) {
            document = bytes.concat("x", document);
        }
        return keccak256(document);
    }

    /// @dev Whoever changes hosts while an epoch lasts does not change who runs what in it.
    function test_an_allotment_stays_as_it_is_while_hosts_come_and_go() public {
        open(close(), "a");
        bytes32 before = keccak256(abi.encode(infra.allotment(address(app))));
        VM.prank(nth(2));
        app.resign();
        joined(nth(7), 3);
        said(nth(1), 1);
        assertEq(keccak256(abi.encode(infra.allotment(address(app)))), before, "after a leave and a join");
        close_(); // the next one is drawn, and this one still lasts
        VM.prank(nth(3));
        app.resign();
        joined(nth(8), 3);
        assertEq(keccak256(abi.encode(infra.allotment(address(app)))), before, "while the next is drawn");
    }

    function close_() private {
        VM.warp(uint256(app.epoch().startedAt) + LASTS);
        app.closeEpoch();
    }

    function test_a_stake_comes_back_once_its_seats_are_free() public {
        open(close(), "a");
        VM.prank(nth(1));
        app.resign();
        uint64 freeAt = uint64(block.timestamp) + LEAVE;
        VM.warp(freeAt);
        VM.prank(nth(1));
        VM.expectRevert(abi.encodeWithSelector(IApplication.StakeHeld.selector, freeAt, 2, 1));
        app.withdraw();
        nextEpoch("b");
        VM.prank(nth(1));
        app.withdraw();
        assertEq(token.balanceOf(nth(1)), SEAT, "stake");
        assertEq(token.balanceOf(address(app)), 3 * uint256(SEAT), "those of the others");
        VM.prank(nth(1));
        VM.expectRevert(abi.encodeWithSelector(IApplication.NotJoined.selector, nth(1)));
        app.withdraw();
        joined(nth(6), 1);
        assertEq(app.hosts().length, 4, "its place was taken again");
    }

    /// @dev Stake decides: a thousand accounts with a seat each weigh as one with a thousand seats.
    function test_a_thousand_accounts_weigh_as_much_as_their_stake() public {
        joined(nth(10), 900);
        for (uint256 i = 0; i < 900; ++i) {
            joined(nth(1_000 + i), 1);
        }
        VM.warp(block.timestamp + 1);
        uint256 votes = 0;
        for (uint256 i = 0; i < 900; ++i) {
            votes += app.getVotes(nth(1_000 + i));
        }
        assertEq(votes, app.getVotes(nth(10)), "votes");
        IApplication.Group[] memory groups = new IApplication.Group[](1);
        groups[0] = group("shard", 20, 90);
        VM.prank(FOUNDER);
        app.specify(1, IApplication.Splice(0, 5, "second"), keccak256("second"), groups, bytes(""));
        open(close(), "a");
        assertEq(workersOf(nth(10)) + 900 + 4, 1_804, "every seat is a worker when all are needed");
    }

    function test_a_blocked_host_or_credential_is_out_in_one_epoch() public {
        joined(nth(5), 1);
        open(close(), "a");
        VM.prank(FOUNDER);
        app.expel(nth(1), SEAT / 2);
        // No need to wait for the end of the epoch.
        open(close(), "b");
        assertEq(workersOf(nth(1)), 0, "out");
        assertEq(infra.allotment(address(app)).length, 4, "its seat has gone to another");
        assertEq(token.balanceOf(DEAD), SEAT / 2, "burned, so that nobody gains");
        bytes32 key = bytes32(uint256(uint160(nth(1))));
        IApplication.Report[] memory none = new IApplication.Report[](0);
        VM.prank(nth(1));
        VM.expectRevert(abi.encodeWithSelector(IApplication.IsBlocked.selector, key));
        app.report("node", none);
        VM.prank(FOUNDER);
        app.setBlocked("a bad certificate", true);
        VM.prank(nth(8));
        VM.expectRevert(abi.encodeWithSelector(IApplication.IsBlocked.selector, bytes32("a bad certificate")));
        app.join(1, "", "a bad certificate");
    }

    function test_a_host_whose_credential_or_did_is_blocked_later_cannot_stay() public {
        token.transfer(nth(5), SEAT);
        VM.startPrank(nth(5));
        token.approve(address(app), SEAT);
        app.join(1, "did:web:five", "its certificate");
        VM.stopPrank();
        open(close(), "a");
        bytes32[2] memory shown = [bytes32("its certificate"), keccak256("did:web:five")];
        for (uint256 i = 0; i < shown.length; ++i) {
            VM.prank(FOUNDER);
            app.setBlocked(shown[i], true);
            VM.prank(nth(5));
            VM.expectRevert(abi.encodeWithSelector(IApplication.IsBlocked.selector, shown[i]));
            app.report("node", new IApplication.Report[](0));
            VM.prank(FOUNDER);
            app.setBlocked(shown[i], false);
        }
        said(nth(5), 1);
    }

    /// @dev Where nobody specifies anything, or the chain's headers cannot be checked, no epoch ever opens.
    function test_a_stake_comes_back_also_where_no_epoch_ever_opens() public {
        VM.prank(nth(1));
        app.resign();
        VM.warp(START + LEAVE);
        VM.prank(nth(1));
        app.withdraw();
        assertEq(token.balanceOf(nth(1)), SEAT, "it was in no epoch");
        joined(nth(1), 1);
        close();
        VM.prank(nth(2));
        app.resign();
        uint64 freeAt = uint64(block.timestamp) + LEAVE;
        VM.warp(freeAt);
        VM.prank(nth(2));
        VM.expectRevert(abi.encodeWithSelector(IApplication.StakeHeld.selector, freeAt, 2, 0));
        app.withdraw();
        VM.warp(uint256(freeAt) + 30 days);
        VM.prank(nth(2));
        app.withdraw();
        assertEq(token.balanceOf(nth(2)), SEAT, "it has waited long enough");
    }

    /// @dev A stranger with many small stakes that run nothing.
    function test_who_is_silent_gives_way_when_all_places_are_taken() public {
        IApplication.Settings memory few = app.settings();
        few.mostHosts = 6;
        VM.prank(FOUNDER);
        app.change(few);
        joined(nth(5), 1);
        joined(nth(6), 1);
        token.transfer(nth(7), SEAT);
        VM.startPrank(nth(7));
        token.approve(address(app), SEAT);
        VM.expectRevert(abi.encodeWithSelector(IApplication.NoRoom.selector, 6));
        app.join(1, "", 0);
        VM.stopPrank();
        for (uint256 round = 0; round < 2; ++round) {
            if (round == 0) open(close(), "a");
            else nextEpoch("b");
            for (uint256 i = 1; i <= 4; ++i) {
                said(nth(i), 1);
            }
        }
        VM.startPrank(nth(7));
        app.join(1, "", 0);
        VM.stopPrank();
        nextEpoch("c");
        assertEq(app.members().length, 5, "four and the new one");
        assertEq(app.hosts().length, 6, "one of the silent ones has no place");
        // It gets that of the other when it reports, and the other has none then. Both have their stakes.
        said(nth(5), 1);
        VM.expectRevert(abi.encodeWithSelector(IApplication.NoRoom.selector, 6));
        said(nth(6), 1);
        for (uint256 i = 5; i <= 6; ++i) {
            VM.prank(nth(i));
            app.resign();
        }
        VM.warp(block.timestamp + LEAVE + 30 days);
        for (uint256 i = 5; i <= 6; ++i) {
            VM.prank(nth(i));
            app.withdraw();
            assertEq(token.balanceOf(nth(i)), SEAT, "stake");
        }
    }

    function test_a_did_is_short() public {
        token.transfer(nth(5), SEAT);
        VM.startPrank(nth(5));
        token.approve(address(app), SEAT);
        VM.expectRevert(abi.encodeWithSelector(IApplication.DocumentTooLong.selector, 257, 256));
        app.join(1, string(new bytes(257)), 0);
        VM.stopPrank();
    }

    /// @dev The randomness is that of one block, whoever calls, however late, and however often somebody tries.
    function test_nobody_chooses_the_randomness() public {
        uint64 drawBlock = close();
        VM.expectRevert(abi.encodeWithSelector(IApplication.NotDue.selector, 0));
        app.closeEpoch();
        VM.roll(uint256(drawBlock) + 50);
        bytes memory drawn = header(drawBlock, "true");
        VM.setBlockhash(drawBlock, keccak256(drawn));
        bytes memory later = header(drawBlock + 1, "better");
        VM.setBlockhash(drawBlock + 1, keccak256(later));
        VM.expectRevert(abi.encodeWithSelector(IApplication.WrongHeader.selector, drawBlock));
        app.openEpoch(later);
        bytes memory made = header(drawBlock, "made up");
        VM.expectRevert(abi.encodeWithSelector(IApplication.WrongHeader.selector, drawBlock));
        app.openEpoch(made);
        VM.expectRevert(abi.encodeWithSelector(IApplication.NotDue.selector, 0));
        app.closeEpoch();
        app.openEpoch(drawn);
        assertEq(app.epoch().seed, keccak256(abi.encode(bytes32("true"), address(app), uint32(1))), "seed");
        VM.expectRevert(abi.encodeWithSelector(IApplication.NotDrawing.selector));
        app.openEpoch(drawn);
    }
}
