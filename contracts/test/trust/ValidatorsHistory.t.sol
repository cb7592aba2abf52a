// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IValidators } from "../../src/trust/interfaces/IValidators.sol";
import { History } from "./History.sol";
import { TrustFixture } from "./TrustFixture.sol";

/// @title Seven accounts join, leave and contradict themselves
contract ValidatorsHistoryTest is TrustFixture, History {
    /// @dev The row as it is from an epoch on.
    struct Change {
        uint256 epoch;
        bytes32 row;
    }

    uint256 private constant ACCOUNTS = 7;

    address[] private row;
    Change[] private changes;
    mapping(address => uint256) private freeAt;
    mapping(address => uint256) private wallet;
    uint256 private burned;

    function setUp() public override {
        super.setUp();
        for (uint256 i = 0; i < ACCOUNTS; ++i) {
            address who = VM.addr(FIRST_KEY + i);
            if (i < 5) row.push(who);
            token.transfer(who, wallet[who] = 200 * STAKE);
            VM.prank(who);
            token.approve(address(validators), type(uint256).max);
        }
        changes.push(Change(BEGIN / EPOCH, keccak256(abi.encode(row))));
    }

    function outcomes() internal pure override returns (bytes memory) {
        return bytes.concat(
            bytes.concat(IValidators.join.selector, IValidators.AlreadyStaked.selector),
            bytes.concat(IValidators.quit.selector, IValidators.NotValidator.selector),
            bytes.concat(IValidators.withdraw.selector, IValidators.StakeLocked.selector),
            bytes.concat(IValidators.slash.selector, IValidators.NoContradiction.selector)
        );
    }

    function act() internal override {
        (uint256 kind, uint256 key) = (roll(6), FIRST_KEY + roll(ACCOUNTS));
        if (kind <= 1) joins(VM.addr(key));
        else if (kind == 2) quits(VM.addr(key));
        else if (kind == 3) withdraws(VM.addr(key));
        else if (kind == 4) isAccused(key);
        else waitUntil(block.timestamp + roll(2 * EPOCH));
        // Whatever has happened since, an epoch has the row that it had, up to its last one.
        uint256 nth = roll(changes.length);
        assertRow(changes[nth].epoch, changes[nth].row);
        if (nth != 0) assertRow(changes[nth].epoch - 1, changes[nth - 1].row);
    }

    function joins(address who) private {
        bytes4 wanted = isStaked(who) ? IValidators.AlreadyStaked.selector : DONE;
        if (!expect(wanted, who, address(validators), abi.encodeCall(IValidators.join, ()))) return;
        wallet[who] -= STAKE;
        row.push(who);
        noteRow();
    }

    function quits(address who) private {
        bytes4 wanted = isSeated(who) ? DONE : IValidators.NotValidator.selector;
        if (!expect(wanted, who, address(validators), abi.encodeCall(IValidators.quit, ()))) return;
        freeAt[who] = block.timestamp + 7 days;
        unseat(who);
    }

    function withdraws(address who) private {
        if (oneIn(2)) waitAround(freeAt[who]);
        bytes4 wanted = freeAt[who] != 0 && freeAt[who] <= block.timestamp ? DONE : IValidators.StakeLocked.selector;
        if (!expect(wanted, who, address(validators), abi.encodeCall(IValidators.withdraw, ()))) return;
        freeAt[who] = 0;
        wallet[who] += STAKE;
    }

    /// @dev Rightly, or by words of another lease, slot or signer, or by the same word twice.
    function isAccused(uint256 key) private {
        (uint256 flaw, address who) = (roll(7), VM.addr(key));
        IValidators.Attestation memory one = IValidators.Attestation(lease, BEGIN, true, 20);
        IValidators.Attestation memory other =
            IValidators.Attestation(flaw == 0 ? ~lease : lease, flaw == 1 ? NOW : BEGIN, flaw == 2, 20);
        bytes memory second = sign(flaw == 3 ? key + 1 : key, validators.digest(other));
        bytes memory call = abi.encodeCall(IValidators.slash, (one, sign(key, validators.digest(one)), other, second));
        bytes4 wanted = isStaked(who) ? DONE : IValidators.NotValidator.selector;
        if (!expect(flaw <= 3 ? IValidators.NoContradiction.selector : wanted, stranger, address(validators), call)) {
            return;
        }
        if (isSeated(who)) unseat(who);
        freeAt[who] = 0;
        burned += STAKE;
    }

    function compare() internal view override {
        uint256 staked = 0;
        for (uint256 i = 0; i < ACCOUNTS; ++i) {
            address who = VM.addr(FIRST_KEY + i);
            (bool seated, uint256 free) = validators.status(who);
            assertTrue(seated == isSeated(who) && free == freeAt[who], "status");
            assertEq(token.balanceOf(who), wallet[who], "wallet");
            if (isStaked(who)) staked += STAKE;
        }
        assertEq(token.balanceOf(address(validators)), staked, "every token is a stake");
        assertEq(token.balanceOf(DEAD), burned, "burned");
    }

    function unseat(address who) private {
        row[placeOf(who)] = row[row.length - 1];
        row.pop();
        noteRow();
    }

    function noteRow() private {
        uint256 epoch = block.timestamp / EPOCH + 3;
        if (changes[changes.length - 1].epoch == epoch) changes.pop();
        changes.push(Change(epoch, keccak256(abi.encode(row))));
        assertRow(epoch, keccak256(abi.encode(row)));
    }

    function assertRow(uint256 epoch, bytes32 wanted) private view {
        assertEq(keccak256(abi.encode(validators.validators(epoch))), wanted, "the row");
    }

    function placeOf(address who) private view returns (uint256 place) {
        while (place < row.length && row[place] != who) ++place;
    }

    function isSeated(address who) private view returns (bool) {
        return placeOf(who) < row.length;
    }

    function isStaked(address who) private view returns (bool) {
        return isSeated(who) || freeAt[who] != 0;
    }
}
