// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IValidators } from "../../src/trust/interfaces/IValidators.sol";
import { Beacon } from "../../src/v2/Beacon.sol";
import { Stakes } from "../../src/v2/Stakes.sol";
import { Validators2 } from "../../src/v2/Validators2.sol";
import { ValidatorsFixture } from "./ValidatorsFixture.sol";

contract BeaconTest is ValidatorsFixture {
    function current() private view returns (uint256) {
        return block.timestamp / EPOCH;
    }

    function test_a_number_is_unknown_until_all_have_revealed_or_its_epoch_is_over() public {
        assertTrue(validators.seeds(current()) != 0, "nobody to wait for");
        assertEq(validators.nextDraw(), current() - 1, "nor is there for a draw");
        addValidators(8);
        uint256 epoch = current();
        assertEq(validators.nextDraw(), epoch + 1, "the first that nobody can know");
        for (uint256 i = 0; i < 8; ++i) {
            assertEq(validators.seeds(epoch), 0, "somebody is missing");
            assertEq(validators.revealers(epoch)[i], validator(i), "each has one seat");
            reveal(validator(i));
        }
        bytes32 seed = validators.seeds(epoch);
        assertTrue(seed != 0 && validators.seeds(epoch + 1) == 0, "this one, and no later one");
        pass(EPOCH);
        reveal(validator(0));
        assertEq(validators.seeds(epoch + 1), 0, "seven are missing");
        pass(5 * EPOCH);
        assertEq(validators.seeds(epoch), seed, "it stays");
        assertTrue(validators.seeds(epoch + 3) != validators.seeds(epoch + 4), "also without reveals");
    }

    /// forge-config: default.fuzz.runs = 24
    /// forge-config: deep.fuzz.runs = 10000
    function testFuzz_neither_order_nor_time_changes_a_number_but_each_link_does(uint256 order, uint256 absent) public {
        addValidators(20);
        uint256 epoch = current();
        address[] memory drawn = validators.revealers(epoch);
        uint256 before = VM.snapshotState();
        allReveal();
        bytes32 seed = validators.seeds(epoch);
        VM.revertToState(before);
        for (uint256 i = 0; i < 8; ++i) {
            pass(order % 70);
            reveal(drawn[(order % 8 + i * (2 * (order % 4) + 1)) % 8]);
        }
        assertEq(validators.seeds(epoch), seed, "the same");
        VM.revertToState(before);
        for (uint256 i = 0; i < 8; ++i) {
            if (drawn[i] != drawn[absent % 8]) reveal(drawn[i]);
        }
        pass(EPOCH);
        assertTrue(validators.seeds(epoch) != seed, "another");
    }

    function test_fewer_validators_than_seats_complete_a_number_within_its_epoch() public {
        addValidators(3);
        assertEq(validators.revealers(current()).length, 3, "a seat for each, and no empty one");
        allReveal();
        assertTrue(validators.seeds(current()) != 0, "nobody is missing");
    }

    function test_revealers_are_drawn_by_the_number_before() public {
        addValidators(9);
        address[] memory drawn = validators.revealers(current());
        assertEq(drawn.length, 8, "seats");
        for (uint256 seat = 0; seat < 8; ++seat) {
            uint256 place = uint256(keccak256(abi.encode(validators.seeds(current() - 1), seat))) % 9;
            assertEq(drawn[seat], validator(place), "drawn");
        }
    }

    function test_only_the_next_link_of_a_drawn_validator_counts_once_in_its_epoch() public {
        addValidators(3);
        (address vera, uint256 epoch) = (validator(0), current());
        bytes32 next = nextLink(vera);
        VM.expectRevert(abi.encodeWithSelector(Beacon.NothingToReveal.selector, address(this)));
        validators.reveal(epoch, next);
        VM.startPrank(vera);
        VM.expectRevert(abi.encodeWithSelector(Beacon.WrongEpoch.selector, epoch - 1, epoch));
        validators.reveal(epoch - 1, next);
        VM.expectRevert(abi.encodeWithSelector(Beacon.WrongLink.selector));
        validators.reveal(epoch, link(vera, LINKS - 2));
        validators.reveal(epoch, next);
        VM.expectRevert(abi.encodeWithSelector(Beacon.NothingToReveal.selector, vera));
        validators.reveal(epoch, link(vera, LINKS - 2));
        VM.stopPrank();
        slash(validator(1));
        (bool isDue,) = validators.duty(validator(1));
        assertTrue(!isDue, "no duty without a stake");
        VM.prank(validator(1));
        VM.expectRevert(abi.encodeWithSelector(Stakes.WasSlashed.selector, validator(1)));
        validators.reveal(epoch, link(validator(1), LINKS - 1));
    }

    function test_withholding_costs_a_hundredth_each_time_and_the_seat_after_ten() public {
        addValidators(3);
        pass(100 * EPOCH);
        for (uint256 i = 0; i < 14; ++i) {
            reveal(validator(0));
            reveal(validator(2));
            assertEq(stakeOf(validator(1)), STAKE - (i < 10 ? i : 10) * 1 ether, "fined for the epoch before");
            (bool isSeated,) = validators.status(validator(1));
            assertTrue(isSeated == (i < 10), "its seat");
            pass(EPOCH);
        }
        assertEq(stakeOf(validator(0)) + stakeOf(validator(2)), 2 * STAKE, "nobody else, nor for silent epochs");
        pass(7 days);
        VM.prank(validator(1));
        validators.withdraw();
        assertEq(token.balanceOf(validator(1)), 90 ether, "the rest");
        assertEq(token.balanceOf(DEAD), 10 ether, "burned");
        assertEq(token.balanceOf(address(validators)), 2 * STAKE, "conserved");
    }

    function test_leaving_does_not_escape_a_fine() public {
        addValidators(3);
        VM.prank(validator(1));
        validators.quit();
        reveal(validator(0));
        pass(7 days - 1);
        VM.startPrank(validator(1));
        VM.expectRevert(abi.encodeWithSelector(IValidators.StakeLocked.selector, validator(1), block.timestamp + 1));
        validators.withdraw();
        pass(1);
        validators.withdraw();
        assertEq(token.balanceOf(validator(1)), 99 ether, "less the fine");
        VM.expectRevert(abi.encodeWithSelector(IValidators.StakeLocked.selector, validator(1), 0));
        validators.withdraw();
    }
}

contract Validators2Test is ValidatorsFixture {
    bytes32 private constant ID = "a lease";

    function test_the_row_changes_three_epochs_later_and_has_no_gaps() public {
        addValidators(4);
        uint256 epoch = block.timestamp / EPOCH;
        assertEq(validators.count(epoch - 1), 0, "not earlier");
        VM.startPrank(validator(1));
        VM.expectRevert(abi.encodeWithSelector(IValidators.AlreadyStaked.selector, validator(1)));
        validators.join(0);
        validators.quit();
        VM.expectRevert(abi.encodeWithSelector(IValidators.NotValidator.selector, validator(1)));
        validators.quit();
        VM.expectRevert(abi.encodeWithSelector(IValidators.AlreadyStaked.selector, validator(1)));
        validators.join(0);
        VM.stopPrank();
        assertEq(validators.validators(epoch + 2)[1], validator(1), "still there");
        assertEq(validators.validators(epoch + 3)[1], validator(3), "the last one has its place");
        VM.prank(validator(3));
        validators.quit();
        assertEq(abi.encode(validators.validators(epoch + 3)).length, 128, "two are left");
        assertEq(validators.validators(epoch + 3)[1], validator(2), "in order");
        pass(7 days);
        VM.startPrank(validator(1));
        validators.withdraw();
        token.approve(address(validators), STAKE);
        validators.join(0);
        (, uint256 joins) = validators.stakeOf(validator(1));
        assertEq(joins, 2, "its next chain is another");
    }

    function test_a_token_that_keeps_a_part_holds_no_stake() public {
        token.approve(address(validators), STAKE);
        tax();
        VM.expectRevert(abi.encodeWithSelector(IValidators.StakeIncomplete.selector, 90 ether, STAKE));
        validators.join(0);
    }

    function test_two_validators_are_no_committee() public {
        addValidators(2);
        uint64 slot = uint64(block.timestamp);
        IValidators.Vote[] memory said = votes(ID, slot, 2, false);
        VM.expectRevert(abi.encodeWithSelector(Validators2.TooFewValidators.selector, 2, 3));
        validators.check(ID, slot, 71, said);
    }

    /// forge-config: default.fuzz.runs = 32
    /// forge-config: deep.fuzz.runs = 10000
    function testFuzz_a_word_counts_only_while_its_stake_is_there(uint256 wait) public {
        addValidators(3);
        for (uint256 i = 0; i < 3; ++i) {
            VM.prank(validator(i));
            validators.quit();
        }
        uint64 slot = uint64(block.timestamp + 3 * EPOCH - 1);
        IValidators.Vote[] memory said = votes(ID, slot, 3, false);
        uint256[5] memory edges = [slot - 1, slot, slot + 6 days, slot + 6 days + 1, slot + wait % 400 days];
        VM.warp(edges[wait % 5]);
        try validators.check(ID, slot, 71, said) {
            (, uint256 freeAt) = validators.status(validator(0));
            assertTrue(slot <= block.timestamp && block.timestamp <= slot + 6 days, "in time");
            assertTrue(block.timestamp < freeAt, "slashable");
        } catch (bytes memory reason) {
            assertEq(bytes4(reason), bytes32(Validators2.SlotOutOfTime.selector), "the reason");
            assertTrue(slot > block.timestamp || block.timestamp > slot + 6 days, "out of time");
        }
    }

    function test_a_contradiction_burns_the_stake_and_the_word_for_good() public {
        addValidators(4);
        uint64 slot = uint64(block.timestamp);
        IValidators.Vote[] memory said = votes(ID, slot, 3, false);
        slash(validator(1));
        assertEq(token.balanceOf(DEAD), STAKE, "burned");
        assertEq(validators.slashed()[0], validator(1), "listed");
        assertEq(validators.count(slot / EPOCH + 3), 3, "unseated");
        VM.expectRevert(abi.encodeWithSelector(Stakes.WasSlashed.selector, validator(1)));
        validators.check(ID, slot, 71, said);
        VM.prank(validator(1));
        VM.expectRevert(abi.encodeWithSelector(Stakes.WasSlashed.selector, validator(1)));
        validators.join(0);
        VM.expectRevert(abi.encodeWithSelector(IValidators.NotValidator.selector, validator(1)));
        this.slashAgain(validator(1));
        VM.prank(validator(2));
        validators.quit();
        slash(validator(2));
        assertEq(token.balanceOf(DEAD), 2 * STAKE, "also after leaving");
    }

    function slashAgain(address account) external {
        slash(account);
    }

    function test_only_two_words_of_one_validator_on_one_slot_contradict() public {
        addValidators(2);
        IValidators.Attestation memory said = IValidators.Attestation(ID, 600, true, 0);
        bytes memory signature = sign(FIRST_KEY, validators.digest(said));
        IValidators.Attestation[4] memory others = [
            said,
            IValidators.Attestation("another", 600, false, 0),
            IValidators.Attestation(ID, 1200, false, 0),
            IValidators.Attestation(ID, 600, false, 0)
        ];
        for (uint256 i = 0; i < 4; ++i) {
            bytes memory second = sign(FIRST_KEY + i / 3, validators.digest(others[i]));
            VM.expectRevert(abi.encodeWithSelector(IValidators.NoContradiction.selector));
            validators.slash(said, signature, others[i], second);
        }
        assertEq(validators.digest(said), IValidators(firstValidators).digest(said), "one signature for both versions");
    }

    function test_each_vote_is_of_its_own_seat() public {
        addValidators(72);
        uint64 slot = uint64(block.timestamp);
        IValidators.Vote[] memory said = votes(ID, slot, 4, true);
        (uint256 seats,) = validators.check(ID, slot, 71, said);
        assertEq(seats, 71, "seats");
        said[3] = said[2];
        VM.expectRevert(abi.encodeWithSelector(IValidators.WrongSeat.selector, 2, 71));
        validators.check(ID, slot, 71, said);
        said[3].seat = 71;
        VM.expectRevert(abi.encodeWithSelector(IValidators.WrongSeat.selector, 71, 71));
        validators.check(ID, slot, 71, said);
        said[3].seat = 3;
        bytes memory wrong =
            abi.encodeWithSelector(IValidators.NotSeated.selector, seated(ID, slot, 71, 2), 3, seated(ID, slot, 71, 3));
        VM.expectRevert(wrong);
        validators.check(ID, slot, 71, said);
    }
}
