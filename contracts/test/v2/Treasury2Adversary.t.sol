// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";

import { IApplication } from "../../src/infra/IApplication.sol";
import { ITreasury } from "../../src/infra/ITreasury.sol";
import { FuzzSelector } from "../market/Base.sol";
import { HostsFixture } from "./HostsFixture.sol";

/// @title Two honest hosts and an honest funder, with a book of what the manual promises them
/// @dev They act last in each second. Validators find every honest worker, but only in slots that begin in its epoch.
abstract contract HonestParties is HostsFixture {
    /// @dev What a history is about.
    enum Happening {
        Report,
        Pay,
        Share,
        Collect,
        Leave,
        EarlyEpoch,
        EarlyRound,
        SpareSeats,
        Miss,
        Burn,
        NewSettings,
        LongerNoticeAfterExpulsion
    }

    struct Honest {
        address account;
        /// Its workers in this epoch, and whether it must be in the next.
        uint256 workers;
        bool isPresent;
        uint256 reportedIn;
        uint256 promised;
        uint256 collected;
    }

    struct Round {
        uint256 number;
        uint256 began;
        uint256 lasts;
        uint256 longest;
        uint256 pay;
        uint256 workers;
    }

    uint256 internal constant DRAW = 2 * EPOCH;
    uint16 internal constant SEATS = 2;

    mapping(Happening => uint256) internal count;
    Honest[] internal honest;
    /// @dev The two that have not withdrawn, as places in that list.
    uint256[2] internal active;
    Round internal round;
    uint256 internal epochBegan;
    uint256 internal slotSeconds;
    uint256[] internal dealt;
    uint256 internal funded;
    /// @dev The most that past rounds may have cost, and the least time that they must have taken.
    uint256 internal mostCost;
    uint256 internal earliest;
    bool internal areFound;

    function hire(uint256 which) internal {
        active[which] = honest.length;
        honest.push().account = nth(100 + active[which]);
        join(honest[active[which]].account, SEATS);
    }

    function fundMore(uint256 amount) internal {
        token.approve(address(treasury), amount);
        treasury.fund(address(app), amount);
        funded += amount;
    }

    function attempt(address sender, address target, bytes memory call) internal returns (bool ok) {
        VM.prank(sender);
        (ok,) = target.call(call);
    }

    /// @dev Lets time pass, and the honest do their duty in each second in which they have one.
    function waitUntil(uint256 moment) internal {
        while (block.timestamp < moment) {
            doDuty();
            uint256 next = Math.min(moment, Math.min(future(firstSlot()), future(round.began + round.lasts / 2 - 1)));
            uint256 drawn = app.epoch().drawBlock;
            if (drawn != 0) {
                next = Math.min(next, Math.min(future((drawn + 1) * EPOCH), future(firstSlot() + slotSeconds)));
            } else {
                next = Math.min(next, closeOrLearnWhen());
            }
            VM.warp(next);
        }
    }

    function future(uint256 moment) private view returns (uint256) {
        return moment > block.timestamp ? moment : type(uint256).max;
    }

    function firstSlot() internal view returns (uint256) {
        return Math.ceilDiv(epochBegan, slotSeconds) * slotSeconds;
    }

    function closeOrLearnWhen() private returns (uint256 moment) {
        (bool ok, bytes memory reason) = address(app).call(abi.encodeCall(app.closeEpoch, ()));
        if (ok) return block.timestamp;
        assembly ("memory-safe") {
            moment := mload(add(reason, 36))
        }
    }

    function doDuty() private {
        open();
        if (treasury.pot(address(app)) < POT / 2) fundMore(POT);
        if (!areFound && block.timestamp >= firstSlot()) attestOwn();
        for (uint256 i = 0; i < 2; ++i) {
            Honest storage own = honest[active[i]];
            IApplication.HostView memory host = app.host(own.account);
            (uint256 forfeit,) = app.forfeits(own.account);
            if (host.freeAt != 0) {
                if (block.timestamp >= host.freeAt) withdraw(i);
            } else if (forfeit != 0) {
                VM.prank(own.account);
                app.resign();
            } else if (own.reportedIn < round.number && block.timestamp >= round.began + round.lasts / 2 - 1) {
                // As late as the manual allows.
                uint32 number = app.epoch().number;
                VM.prank(own.account);
                app.reportIn(number, "node", new IApplication.Report[](0));
                own.reportedIn = round.number;
                ++count[Happening.Report];
            }
        }
    }

    function withdraw(uint256 which) private {
        Honest storage own = honest[active[which]];
        if (!attempt(own.account, address(app), abi.encodeCall(app.withdraw, ()))) return;
        assertEq(token.balanceOf(own.account) - own.collected, SEATS * SEAT, "an honest host's stake comes back");
        ++count[Happening.Leave];
        hire(which);
    }

    function attestOwn() private {
        areFound = true;
        for (uint256 i = 0; i < dealt.length; ++i) {
            (address host, uint16 seat) = (address(uint160(dealt[i] >> 96)), uint16(dealt[i] >> 80));
            if (host < nth(100)) continue;
            if (treasury.standing(address(app), uint32(round.number), host, seat) != ITreasury.Standing.Unknown) {
                continue;
            }
            treasury.attest(address(app), finding(host, seat, uint32(round.number), uint64(firstSlot()), true));
            ++count[Happening.Pay];
        }
    }

    /// @dev Opens the next epoch if anybody can, and writes down what the last one has earned the honest.
    function open() internal returns (bool) {
        if (app.epoch().drawBlock == 0 || !attempt(stranger, address(app), abi.encodeCall(app.openEpoch, ("")))) {
            return false;
        }
        bool isNewRound = app.epoch().round != round.number;
        uint256 share = restAt(epochBegan) - (isNewRound ? 0 : restAt(block.timestamp));
        (epochBegan, areFound, dealt) = (block.timestamp, false, infra.allotment(address(app)));
        if (isNewRound) beginRound();
        else ++count[Happening.EarlyEpoch];
        round.workers = Math.max(round.workers, dealt.length);
        for (uint256 i = 0; i < 2; ++i) {
            Honest storage own = honest[active[i]];
            own.promised += own.workers * share;
            if (own.workers != 0 && !isNewRound) ++count[Happening.Share];
            own.workers = workersOf(own.account);
            bool isPresent = app.host(own.account).present;
            bool isBlocked = app.isBlocked(bytes32(uint256(uint160(own.account))));
            assertTrue(isPresent || !own.isPresent || isBlocked, "an honest host keeps its place");
            own.isPresent = isPresent;
            if (isPresent && own.workers < SEATS) ++count[Happening.SpareSeats];
        }
        return true;
    }

    function beginRound() private {
        IApplication.Settings memory settings = app.settings();
        if (block.timestamp < round.began + round.lasts) ++count[Happening.EarlyRound];
        if (round.number != 0 && settings.epochSeconds != round.lasts) ++count[Happening.NewSettings];
        earliest = round.number == 0 ? block.timestamp - DRAW : earliest + round.lasts;
        mostCost += round.workers * round.pay;
        uint256 longest = settings.epochSeconds + (settings.epochSeconds < round.lasts ? 3 : 2) * DRAW;
        round = Round(round.number + 1, block.timestamp, settings.epochSeconds, longest, settings.pay, 0);
        slotSeconds = Math.min(600, settings.epochSeconds / 8);
    }

    function restAt(uint256 moment) private view returns (uint256) {
        uint256 whole = round.lasts + DRAW;
        return round.pay * Math.saturatingSub(whole, moment - round.began) / whole;
    }

    function workersOf(address account) private view returns (uint256 workers) {
        for (uint256 i = 0; i < dealt.length; ++i) {
            if (address(uint160(dealt[i] >> 96)) == account) ++workers;
        }
    }
}

/// @title The fuzzer plays the manager, four hosts, a funder, the validators who reveal, and anybody who may call
/// @dev It chooses the second, mostly one beside a boundary, and acts first in it.
contract Treasury2AdversaryHistoryTest is HonestParties {
    uint256 private constant ACCOUNTS = 4;

    uint256 private dice;
    uint256 private clock;
    uint256 private reveals;
    uint256 private collected;
    /// @dev Findings about its own workers that it holds back.
    bytes[] private kept;

    function step(uint256 seed) public {
        // Forge likes small numbers, and repeats them.
        dice = uint256(keccak256(abi.encode(dice, seed)));
        if (clock == 0) begin();
        else VM.warp(clock);
        uint256 kind = roll(24);
        if (kind < 7) waitUntil(Math.min(boundary() - 1 + roll(3), block.timestamp + 2 * round.lasts));
        else if (kind < 11) cutShort();
        else if (kind < 15) attestOwnWorkers();
        else if (kind < 19) actAsHost(nth(roll(ACCOUNTS)));
        else if (kind < 22) actAsAnybody();
        else manage();
        clock = block.timestamp;
    }

    function invariant_the_honest_end_with_what_the_manual_promises() public view {
        if (clock == 0) return;
        uint256 pot = treasury.pot(address(app));
        uint256 owed = 0;
        for (uint256 i = 0; i < honest.length; ++i) {
            uint256 earned = earnedBy(honest[i].account);
            assertTrue(earned + honest[i].collected >= honest[i].promised, "an honest host's pay");
            owed += earned;
        }
        for (uint256 i = 0; i < ACCOUNTS; ++i) {
            owed += earnedBy(nth(i));
        }
        assertTrue(clock <= round.began + round.longest, "rounds go on");
        assertTrue(round.began >= earliest, "rounds come no faster than their time");
        assertTrue(funded - pot <= mostCost + round.workers * round.pay, "a round pays each worker once");
        assertEq(token.balanceOf(address(treasury)), pot + owed, "the treasury's tokens");
        assertEq(pot + owed + collected, funded, "the pot");
    }

    /// @dev The same each time: none of the checks is an empty one.
    function test_a_long_history_has_every_duty_and_every_move() public {
        for (uint256 i = 0; i < 1200; ++i) {
            this.step(i);
            this.invariant_the_honest_end_with_what_the_manual_promises();
        }
        for (uint256 i = 0; i <= uint256(type(Happening).max); ++i) {
            assertTrue(count[Happening(i)] != 0, string.concat("never happened: ", VM.toString(i)));
        }
    }

    function targetContracts() external view returns (address[] memory targets) {
        targets = new address[](1);
        targets[0] = address(this);
    }

    function targetSelectors() external view returns (FuzzSelector[] memory targets) {
        targets = new FuzzSelector[](1);
        targets[0] = FuzzSelector(address(this), new bytes4[](1));
        targets[0].selectors[0] = this.step.selector;
    }

    function roll(uint256 sides) private returns (uint256) {
        dice = uint256(keccak256(abi.encode(dice)));
        return dice % sides;
    }

    function anySettings() private returns (IApplication.Settings memory s) {
        s = usual();
        s.epochSeconds = [600, LASTS, 5000, 12 hours, 1 days][roll(5)];
        s.leaveSeconds = [0, 60, LEAVE, 3 days][roll(4)];
        (s.mostMisses, s.pay) = (uint8(roll(4)), uint96(1 + roll(2 * PAY)));
    }

    function begin() private {
        app.change(anySettings());
        specify(uint32(1 + roll(4)), 0);
        fundMore(POT);
        hire(0);
        hire(1);
        join(nth(0), 3);
        app.closeEpoch();
        pass(DRAW + roll(EPOCH));
        assertTrue(open(), "the first epoch");
    }

    function boundary() private returns (uint256) {
        (uint256 end, uint256 drawn) = (round.began + round.lasts, app.epoch().drawBlock * EPOCH);
        uint256[10] memory all = [
            end,
            end - DRAW,
            end - round.lasts / 2,
            epochBegan + round.lasts,
            firstSlot(),
            firstSlot() + slotSeconds,
            drawn + 1,
            drawn + EPOCH,
            block.timestamp + roll(DRAW),
            block.timestamp + roll(2 * round.lasts)
        ];
        uint256 which = roll(all.length);
        while (all[which] < block.timestamp) ++which;
        return all[which];
    }

    /// @dev A new document ends the epoch. Sometimes the next one is opened in the first second in which it can be.
    function cutShort() private {
        specify(uint32(1 + roll(6)), uint32(roll(3)));
        if (!attempt(stranger, address(app), abi.encodeCall(app.closeEpoch, ())) || roll(2) == 0) return;
        uint256 drawn = app.epoch().drawBlock * EPOCH;
        waitUntil(drawn);
        // The fixture's chains of hashes are short.
        if (reveals + 1 < LINKS && roll(2) == 0) {
            ++reveals;
            allReveal();
        } else {
            waitUntil(drawn + EPOCH);
        }
        openOrAmbush();
    }

    function openOrAmbush() private {
        (IApplication.Settings memory next, uint256 dueAt) = app.announced();
        bool isLonger = dueAt != 0 && dueAt <= block.timestamp && next.leaveSeconds > app.settings().leaveSeconds;
        if (isLonger) app.expel(honest[active[roll(2)]].account, SEATS * SEAT);
        if (open() && isLonger && app.settings().leaveSeconds == next.leaveSeconds) {
            ++count[Happening.LongerNoticeAfterExpulsion];
        }
    }

    /// @dev Its workers are up or missing as it likes, and it submits that now or later.
    function attestOwnWorkers() private {
        waitUntil(firstSlot());
        if (block.timestamp < firstSlot()) return;
        uint64 slot = uint64(block.timestamp / slotSeconds * slotSeconds);
        for (uint256 i = 0; i < dealt.length; ++i) {
            (address host, bool up) = (address(uint160(dealt[i] >> 96)), roll(6) != 0);
            if (host >= nth(100)) continue;
            ITreasury.Finding[] memory found = finding(host, uint16(dealt[i] >> 80), uint32(round.number), slot, up);
            bytes memory call = abi.encodeCall(treasury.attest, (address(app), found));
            if (roll(5) == 0) kept.push(call);
            else if (attempt(host, address(treasury), call) && !up) ++count[Happening.Miss];
        }
    }

    function actAsHost(address host) private {
        IApplication.HostView memory own = app.host(host);
        app.setBlocked(bytes32(uint256(uint160(host))), false);
        if (own.stake != uint256(own.seats) * SEAT) ++count[Happening.Burn];
        if (own.seats == 0) return join(host, uint16(1 + roll(4)));
        bytes memory call = abi.encodeCall(app.reportIn, (app.epoch().number, "node", new IApplication.Report[](0)));
        if (own.freeAt != 0) call = abi.encodeCall(app.withdraw, ());
        else if (roll(8) == 0) call = abi.encodeCall(app.resign, ());
        attempt(host, address(app), call);
    }

    function actAsAnybody() private {
        uint256 kind = roll(6);
        if (kind == 0) {
            attempt(stranger, address(app), abi.encodeCall(app.closeEpoch, ()));
        } else if (kind == 1) {
            openOrAmbush();
        } else if (kind == 2) {
            fundMore(roll(PAY));
        } else if (kind == 3) {
            Honest storage own = honest[active[roll(2)]];
            uint256 amount = collect(own.account);
            own.collected += amount;
            if (amount != 0) ++count[Happening.Collect];
        } else if (kind == 4) {
            collect(nth(roll(ACCOUNTS)));
        } else if (kept.length != 0) {
            attempt(stranger, address(treasury), kept[kept.length - 1]);
            kept.pop();
        }
    }

    function collect(address host) private returns (uint256 amount) {
        uint256 before = token.balanceOf(host);
        attempt(host, address(treasury), abi.encodeCall(treasury.collect, (address(app))));
        amount = token.balanceOf(host) - before;
        collected += amount;
    }

    function manage() private {
        (, uint256 dueAt) = app.announced();
        if (roll(12) == 0) app.expel(honest[active[roll(2)]].account, SEAT);
        else if (dueAt == 0 || roll(20) == 0) app.change(anySettings());
        else if (roll(3) == 0) halt(dueAt - roll(2 * DRAW));
    }

    /// @dev The chain stands still through a notice, which would take many rounds. The honest are up to date before.
    function halt(uint256 until) private {
        waitUntil(Math.max(block.timestamp, Math.max(firstSlot(), round.began + round.lasts / 2)) + 1);
        if (!areFound || block.timestamp < round.began + round.lasts / 2 || until <= block.timestamp) return;
        round.longest += until - block.timestamp;
        VM.warp(until);
        cutShort();
    }
}
