// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { UptimeHistory } from "./UptimeHistory.sol";
import { ValidatorsFixture } from "./ValidatorsFixture.sol";

/// @title Three honest validators against an adversary with any number of accounts
/// @dev The adversary joins, leaves, reveals, withholds and contradicts itself in the seconds that it chooses. An honest validator
/// reveals at some second of each epoch in which anything happens, sometimes leaves, and must get its whole stake back.
contract Validators2HistoryTest is ValidatorsFixture, UptimeHistory {
    uint256 private constant HONEST = 3;
    uint256 private constant ACCOUNTS = 14;
    /// @dev More than a history has steps.
    uint256 private constant CHAIN = 1600;

    bytes4 private constant REVEALED = "duty";
    bytes4 private constant IN_THE_LAST_SECOND = "late";
    bytes4 private constant REFUNDED = "back";
    bytes4 private constant SELFISH_REVEAL = "show";
    bytes4 private constant FINED = "fine";
    bytes4 private constant SLASHED = "burn";
    bytes4 private constant SAMPLED = "many";

    /// @dev All use one chain of hashes, as an adversary can that copies the others' commitments.
    bytes32[CHAIN] private chain;
    mapping(address validator => uint256) private shown;
    address[ACCOUNTS] private accounts;
    uint256 private keys;
    uint256 private staked;
    /// @dev The newest number that was known, with its epoch.
    uint256 private knownEpoch;
    bytes32 private knownSeed;

    function setUp() public override {
        super.setUp();
        for (uint256 i = CHAIN - 1; i > 0; --i) {
            chain[i - 1] = keccak256(abi.encode(chain[i]));
        }
        for (uint256 i = 0; i < ACCOUNTS; ++i) {
            accounts[i] = newAccount();
            if (i < 8) join(accounts[i]);
        }
        pass(3 * EPOCH);
    }

    function outcomes() internal pure override returns (bytes memory) {
        return bytes.concat(REVEALED, IN_THE_LAST_SECOND, REFUNDED, SELFISH_REVEAL, FINED, SLASHED, SAMPLED);
    }

    function act() internal override {
        chooseSecond();
        uint256 place = roll(ACCOUNTS);
        address account = accounts[place];
        if (place >= HONEST && tryReveal(account)) note(SELFISH_REVEAL);
        (bool isSeated, uint256 freeAt) = validators.status(account);
        if (!isSeated && freeAt == 0) {
            join(account);
        } else if (!isSeated && freeAt <= block.timestamp) {
            withdraw(account, place < HONEST);
        } else if (isSeated && oneIn(8)) {
            VM.prank(account);
            validators.quit();
        } else if (place >= HONEST && oneIn(20)) {
            slash(account);
            accounts[place] = newAccount();
            note(SLASHED);
        }
        if (oneIn(3)) doDuty();
        uint256 epoch = block.timestamp / EPOCH;
        if (validators.count(epoch) > 8) note(SAMPLED);
        compare();
        knownEpoch = validators.seeds(epoch) == 0 ? epoch - 1 : epoch;
        knownSeed = validators.seeds(knownEpoch);
    }

    function compare() internal view override {
        uint256 held = 0;
        for (uint256 i = 0; i < ACCOUNTS; ++i) {
            (bool isSeated, uint256 freeAt) = validators.status(accounts[i]);
            held += stakeOf(accounts[i]);
            if (i < HONEST && (isSeated || freeAt != 0)) assertEq(stakeOf(accounts[i]), STAKE, "an honest stake");
        }
        assertEq(token.balanceOf(address(validators)), held, "each token is somebody's");
        assertEq(held + token.balanceOf(DEAD), staked, "or is burned");
        if (knownSeed != 0) assertEq(validators.seeds(knownEpoch), knownSeed, "a known number stays");
    }

    /// @dev An epoch is left only after the honest validators' duty.
    function chooseSecond() private {
        uint256 last = (block.timestamp / EPOCH + 1) * EPOCH - 1;
        uint256 kind = roll(40);
        if (kind < 10) waitUntil(last);
        else if (kind < 20) pass(roll(last + 1 - block.timestamp));
        if (kind < 28) return;
        doDuty();
        (, uint256 freeAt) = validators.status(accounts[roll(ACCOUNTS)]);
        waitUntil(last + 1);
        if (kind >= 38) waitAround(freeAt);
    }

    function doDuty() private {
        for (uint256 i = 0; i < HONEST; ++i) {
            if (tryReveal(accounts[i])) note((block.timestamp + 1) % EPOCH == 0 ? IN_THE_LAST_SECOND : REVEALED);
        }
    }

    function newAccount() private returns (address account) {
        account = validator(keys);
        keyOf[account] = FIRST_KEY + keys++;
    }

    function join(address account) private {
        token.transfer(account, STAKE);
        staked += STAKE;
        shown[account] = 0;
        VM.startPrank(account);
        token.approve(address(validators), STAKE);
        validators.join(chain[0]);
        VM.stopPrank();
    }

    function tryReveal(address account) private returns (bool) {
        (bool isDue, uint256 epoch) = validators.duty(account);
        if (!isDue) return false;
        VM.prank(account);
        validators.reveal(epoch, chain[++shown[account]]);
        return true;
    }

    function withdraw(address account, bool isHonest) private {
        uint256 before = token.balanceOf(account);
        VM.prank(account);
        validators.withdraw();
        uint256 back = token.balanceOf(account) - before;
        staked -= back;
        assertTrue(back >= (isHonest ? STAKE : STAKE * 9 / 10), "what comes back");
        if (isHonest) note(REFUNDED);
        else if (back < STAKE) note(FINED);
    }
}
