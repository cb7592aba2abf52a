// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IValidators } from "../../src/trust/interfaces/IValidators.sol";
import { TrustFixture } from "./TrustFixture.sol";

contract ValidatorsTest is TrustFixture {
    address[] private row;

    function test_a_stake_comes_back_a_week_after_its_validator_has_left() public {
        address one = VM.addr(FIRST_KEY);
        VM.startPrank(one);
        VM.expectRevert(abi.encodeWithSelector(IValidators.StakeLocked.selector, one, 0));
        validators.withdraw();
        VM.expectRevert(abi.encodeWithSelector(IValidators.AlreadyStaked.selector, one));
        validators.join();
        validators.quit();
        VM.expectRevert(abi.encodeWithSelector(IValidators.NotValidator.selector, one));
        validators.quit();
        VM.expectRevert(abi.encodeWithSelector(IValidators.AlreadyStaked.selector, one));
        validators.join();
        VM.warp(NOW + 7 days - 1);
        VM.expectRevert(abi.encodeWithSelector(IValidators.StakeLocked.selector, one, NOW + 7 days));
        validators.withdraw();
        VM.warp(NOW + 7 days);
        validators.withdraw();
        assertEq(token.balanceOf(one), STAKE, "stake");
        VM.expectRevert(abi.encodeWithSelector(IValidators.StakeLocked.selector, one, 0));
        validators.withdraw();
        VM.stopPrank();
    }

    function test_who_contradicts_itself_loses_the_stake_also_after_it_has_left() public {
        slashable(FIRST_KEY);
        VM.prank(VM.addr(FIRST_KEY + 1));
        validators.quit();
        slashable(FIRST_KEY + 1);
        assertEq(token.balanceOf(address(validators)), 3 * STAKE, "the others' stakes");
        assertEq(token.balanceOf(DEAD), 2 * STAKE, "burned");
        assertEq(validators.validators(NOW / EPOCH + 3).length, 3, "the others serve on");
        // Who lost it may begin anew.
        join(FIRST_KEY);
    }

    function slashable(uint256 key) private {
        IValidators.Attestation memory up = IValidators.Attestation(lease, BEGIN, true, 20);
        IValidators.Attestation memory down = IValidators.Attestation(lease, BEGIN, false, 0);
        bytes memory saidUp = attest(key, lease, BEGIN, true, 20);
        bytes memory saidDown = attest(key, lease, BEGIN, false, 0);
        VM.prank(stranger);
        validators.slash(up, saidUp, down, saidDown);
        VM.expectRevert(abi.encodeWithSelector(IValidators.NotValidator.selector, VM.addr(key)));
        validators.slash(up, saidUp, down, saidDown);
    }

    function test_nobody_is_slashed_for_what_is_no_contradiction() public {
        IValidators.Attestation memory up = IValidators.Attestation(lease, BEGIN, true, 20);
        IValidators.Attestation memory later = IValidators.Attestation(lease, BEGIN + SLOT, false, 0);
        IValidators.Attestation memory down = IValidators.Attestation(lease, BEGIN, false, 0);
        bytes memory said = attest(FIRST_KEY, lease, BEGIN, true, 20);
        refuseSlash(up, said, up, said);
        refuseSlash(up, said, later, attest(FIRST_KEY, lease, BEGIN + SLOT, false, 0));
        refuseSlash(up, said, down, attest(FIRST_KEY + 1, lease, BEGIN, false, 0));
    }

    function refuseSlash(
        IValidators.Attestation memory one,
        bytes memory signature,
        IValidators.Attestation memory other,
        bytes memory second
    ) private {
        VM.expectRevert(abi.encodeWithSelector(IValidators.NoContradiction.selector));
        validators.slash(one, signature, other, second);
    }

    function test_the_random_number_is_that_of_the_first_block_of_its_epoch() public {
        uint256 epoch = BEGIN / EPOCH;
        uint256 begin = epoch * EPOCH;
        bytes memory notFirst = abi.encodeWithSelector(IValidators.NotFirstBlock.selector, epoch);
        (bytes memory parent, bytes memory header) = block_(begin, begin + 1, "the second");
        VM.expectRevert(notFirst);
        validators.draw(epoch, parent, header);
        (parent, header) = block_(begin - 2, begin - 1, "too early");
        VM.expectRevert(notFirst);
        validators.draw(epoch, parent, header);
        (parent, header) = block_(begin - 1, begin, "the first");
        bytes memory unknown = abi.encodeWithSelector(IValidators.UnknownBlock.selector);
        VM.expectRevert(unknown);
        validators.draw(epoch, header, header);
        bytes memory forged = headerOf(keccak256(parent), HEIGHT, begin, "what suits me");
        VM.expectRevert(unknown);
        validators.draw(epoch, parent, forged);
        validators.draw(epoch, parent, header);
        assertEq(validators.seeds(epoch), keccak256(abi.encode(bytes32("the first"))), "seed");
        // What is there stays.
        validators.draw(epoch, parent, forged);
        assertEq(validators.seeds(epoch), keccak256(abi.encode(bytes32("the first"))), "seed");
    }

    function test_who_joins_or_leaves_changes_no_committee_whose_random_number_is_known() public {
        uint256 epoch = NOW / EPOCH;
        join(FIRST_KEY + 5);
        VM.prank(VM.addr(FIRST_KEY));
        validators.quit();
        assertEq(validators.validators(epoch).length, 5, "now");
        assertEq(validators.validators(epoch + 1).length, 5, "the next epoch, whose number is there");
        assertEq(validators.validators(epoch + 2).length, 5, "one whose number somebody may know");
        address[] memory then = validators.validators(epoch + 3);
        assertEq(then.length, 5, "after that");
        assertEq(then[0], VM.addr(FIRST_KEY + 5), "the newcomer has the free place");
    }

    function test_a_stake_is_whole_and_everybody_can_see_whose_it_is() public {
        address one = VM.addr(FIRST_KEY);
        assertEq(validators.stake(), STAKE, "stake");
        assertEq(address(validators.token()), address(token), "token");
        (bool isSeated, uint256 freeAt) = validators.status(one);
        assertTrue(isSeated && freeAt == 0, "it serves");
        VM.prank(one);
        validators.quit();
        (isSeated, freeAt) = validators.status(one);
        assertTrue(!isSeated && freeAt == NOW + 7 days, "it leaves");
        address poor = VM.addr(FIRST_KEY + 9);
        token.transfer(poor, STAKE);
        tax();
        VM.startPrank(poor);
        token.approve(address(validators), STAKE);
        VM.expectRevert(abi.encodeWithSelector(IValidators.StakeIncomplete.selector, STAKE - STAKE / 10, STAKE));
        validators.join();
        VM.stopPrank();
    }

    function test_a_committee_has_no_more_seats_than_there_are_validators() public view {
        (uint256 seats,) = validators.check(lease, BEGIN, 71, new IValidators.Vote[](0));
        assertEq(seats, 5, "seats");
    }

    /// @dev More validators than seats: the random number says who has one.
    function test_a_small_committee_is_drawn_of_all() public {
        bytes32 seed = validators.seeds(BEGIN / EPOCH - 1);
        uint256 place = uint256(keccak256(abi.encode(seed, lease, BEGIN, uint8(0)))) % 5;
        IValidators.Vote[] memory votes = new IValidators.Vote[](1);
        votes[0] = vote(FIRST_KEY + place, 0, lease, BEGIN, true);
        (uint256 seats, address[] memory voters) = validators.check(lease, BEGIN, 1, votes);
        assertEq(seats, 1, "seats");
        assertEq(voters[0], VM.addr(FIRST_KEY + place), "voter");
        votes[0] = vote(FIRST_KEY + (place + 1) % 5, 0, lease, BEGIN, true);
        VM.expectRevert(
            abi.encodeWithSelector(IValidators.NotSeated.selector, VM.addr(FIRST_KEY + (place + 1) % 5), 0, voters[0])
        );
        validators.check(lease, BEGIN, 1, votes);
        uint64 later = BEGIN + 10 * uint64(EPOCH);
        VM.expectRevert(abi.encodeWithSelector(IValidators.NotDrawn.selector, later / EPOCH - 1));
        validators.check(lease, later, 1, votes);
    }

    /// @dev Against a plain list in which the last one takes the free place.
    function test_the_row_is_right_whoever_comes_and_goes(uint256 seed) public {
        row = validators.validators(BEGIN / EPOCH);
        for (uint256 i = 0; i < 12; ++i) {
            seed = uint256(keccak256(abi.encode(seed)));
            if (seed % 2 == 0 || row.length == 0) {
                join(FIRST_KEY + 10 + i);
                row.push(VM.addr(FIRST_KEY + 10 + i));
            } else {
                uint256 place = (seed >> 8) % row.length;
                VM.prank(row[place]);
                validators.quit();
                row[place] = row[row.length - 1];
                row.pop();
            }
            VM.warp(block.timestamp + (seed >> 128) % 700);
        }
        address[] memory all = validators.validators(block.timestamp / EPOCH + 3);
        assertEq(keccak256(abi.encode(all)), keccak256(abi.encode(row)), "the row");
        assertEq(validators.validators(BEGIN / EPOCH).length, 5, "the past stays");
    }
}
