// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IERC1155 } from "@openzeppelin/contracts/token/ERC1155/IERC1155.sol";
import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";

import { IMarket } from "../../src/market/interfaces/IMarket.sol";
import { IReservations } from "../../src/reservations/IReservations.sol";
import { BlockingToken } from "../payments/BlockingToken.sol";
import { History } from "../trust/History.sol";
import { ReservationsFixture } from "./ReservationsFixture.sol";

/// @title One honest party against an adversary that chooses the second, owns all other accounts, and controls the token
/// @dev The adversary's calls may fail. A round has a series of `provider` and one of the adversary's first account, which
/// share the contract's coins. It ends with the token working and everything claimed, and then the honest party counts.
abstract contract SelfishHistory is ReservationsFixture, History {
    uint16 internal constant HOURS = 4;
    uint256 private constant ACCOUNTS = 3;

    BlockingToken internal blocking;
    /// @dev The provider's series of this round, and when it begins.
    uint32 internal series;
    uint256 internal begin;
    /// @dev Unit-hours of the provider's series that the adversary has bought and not given back.
    uint256 internal sold;
    uint256 internal claims;

    /// @dev Lets time pass. The honest party does its duty on the way, in the last second that it may.
    function passTo(uint256 moment) internal virtual;

    function move() internal virtual;

    /// @dev After the last claim.
    function count() internal virtual;

    function setUp() public virtual override {
        super.setUp();
        blocking = new BlockingToken();
        useToken(address(blocking));
        beginsRound();
    }

    function afterInvariant() public {
        endsRound();
    }

    function act() internal override {
        uint256 kind = roll(16);
        if (block.timestamp >= timeOf(HOURS) && oneIn(4)) {
            endsRound();
            beginsRound();
        } else if (kind == 0) {
            passAround(timeOf(hourNow() + 1));
        } else if (kind == 1) {
            meddles();
        } else if (kind == 2) {
            if (oneIn(8)) passAround(timeOf(1 + roll(HOURS)) + CLAIM_AFTER);
            claimsBoth();
        } else {
            move();
        }
    }

    function beginsRound() internal virtual {
        IReservations.Terms memory t = usualTerms();
        (t.start, t.length) = (uint64(begin = block.timestamp - roll(1 hours)), HOURS);
        series = issue(t);
        for (uint256 i = 0; i < ACCOUNTS; ++i) {
            token.transfer(VM.addr(keyOf(i)), 200e6);
            VM.prank(VM.addr(keyOf(i)));
            token.approve(address(reservations), type(uint256).max);
            fund(VM.addr(keyOf(i)), 1);
        }
        send(VM.addr(keyOf(0)), abi.encodeCall(IReservations.issue, (t)));
    }

    function endsRound() private {
        passTo(Math.max(block.timestamp, timeOf(HOURS) + CLAIM_AFTER) + ANSWER_WITHIN);
        blocking.setPaused(false);
        for (uint256 i = 0; i < ACCOUNTS + 2; ++i) {
            blocking.setBlocked(party(i), false);
        }
        claimsBoth();
        count();
        for (uint256 i = 0; i < ACCOUNTS; ++i) {
            IReservations.Redemption[] memory open = reservations.redemptionsOf(VM.addr(keyOf(i)), 0, 100);
            for (uint256 k = 0; k < open.length; ++k) {
                tries(stranger, abi.encodeCall(IReservations.refund, (open[k].bid)));
                triesMarket(open[k].holder, abi.encodeCall(IMarket.close, (open[k].bid)));
                tries(open[k].holder, abi.encodeCall(IReservations.release, (open[k].bid)));
            }
        }
        assertEq(escrowed(), 0, "left behind");
    }

    // --------------------------------------------------------------------------------------------- the adversary

    function meddles() private {
        if (oneIn(3)) blocking.setPaused(oneIn(3));
        else blocking.setBlocked(party(oneIn(2) ? roll(ACCOUNTS) : ACCOUNTS + roll(2)), oneIn(2));
    }

    function claimsBoth() internal {
        if (tries(stranger, abi.encodeCall(IReservations.claim, (series)))) ++claims;
        tries(stranger, abi.encodeCall(IReservations.claim, (series + 1)));
    }

    /// @dev One of its accounts acts as a holder, of either series.
    function holds() internal {
        uint256 key = keyOf(roll(ACCOUNTS));
        address who = VM.addr(key);
        IReservations.Redemption[] memory open = reservations.redemptionsOf(who, 0, 100);
        IReservations.Holding[] memory held = reservations.holdingsOf(who, 0, 100);
        if (open.length != 0 && oneIn(2)) followsUp(open[roll(open.length)]);
        else if (held.length == 0 || oneIn(6)) buys(who);
        else uses(key, held[roll(held.length)]);
    }

    function buys(address who) private {
        uint32 number = oneIn(4) ? series + 1 : series;
        uint256 until = 1 + roll(HOURS);
        uint256 from = Math.max(roll(until), hourNow());
        bytes memory call = abi.encodeCall(IReservations.buy, (idOf(number, 0, HOURS), uint16(from), uint16(until), 1));
        if (tries(who, call) && number == series) sold += until - from;
    }

    function uses(uint256 key, IReservations.Holding memory h) private {
        (address who, address other, uint256 kind) = (VM.addr(key), VM.addr(keyOf(roll(ACCOUNTS))), roll(8));
        if (kind == 0) {
            tries(who, abi.encodeCall(IReservations.split, (h.id, uint16(hourNow() + 1), 1)));
        } else if (kind == 1) {
            tries(who, abi.encodeCall(IERC1155.safeTransferFrom, (who, other, h.id, 1, "")));
        } else if (kind == 2) {
            IReservations.Sale memory sale = saleOf(uint64(h.id), uint16(h.id >> 16), uint16(h.id), 9);
            sale.seller = who;
            tries(other, abi.encodeCall(IReservations.fill, (sale, sign(key, digestOf(sale)), 1)));
        } else if (kind == 3) {
            bool isDone = tries(who, abi.encodeCall(IReservations.giveBack, (h.id, 1)));
            if (isDone && h.series.number == series) sold -= uint16(h.id) - hourNow() - 1;
        } else {
            if (oneIn(4)) passAround(timeOf(uint16(h.id)) - (oneIn(2) ? 2 : SHORTEST_LEASE));
            redeems(key, h.id, h.series.provider);
        }
    }

    /// @dev It then takes the machine if the provider has one to give, cancels the bid, or does nothing.
    function redeems(uint256 key, uint256 id, address issuer) private {
        Trade memory t = reservedTrade();
        (t.bid.buyer, t.bid.settler, t.bid.provider) = (VM.addr(key), VM.addr(key), issuer);
        resign(t);
        t.bidSignature = sign(key, t.accept.bid);
        if (!tries(t.bid.buyer, abi.encodeCall(IReservations.redeem, (id, 1, t.bid))) || issuer != provider) return;
        if (!fitsLease(id, block.timestamp)) saw("late");
        if (fitsLease(id, block.timestamp) && oneIn(2)) serve(t);
        else if (oneIn(2)) cancel(t.bid);
    }

    function followsUp(IReservations.Redemption memory r) private {
        if (oneIn(3)) {
            if (oneIn(2)) passAround(r.madeAt + ANSWER_WITHIN);
            tries(r.holder, abi.encodeCall(IReservations.refund, (r.bid)));
            return;
        }
        triesMarket(
            r.holder, abi.encodeWithSelector(oneIn(2) ? IMarket.close.selector : IMarket.reject.selector, r.bid)
        );
        tries(r.holder, abi.encodeCall(IReservations.release, (r.bid)));
    }

    function passAround(uint256 moment) internal {
        passTo(moment - 1 + roll(3));
    }

    // --------------------------------------------------------------------------------------------------- helpers

    function tries(address sender, bytes memory call) internal returns (bool) {
        return triesAt(address(reservations), sender, call);
    }

    function triesMarket(address sender, bytes memory call) internal returns (bool) {
        return triesAt(address(market), sender, call);
    }

    function triesAt(address target, address sender, bytes memory call) private returns (bool ok) {
        VM.prank(sender);
        (ok,) = target.call(call);
        if (ok) saw(bytes4(call));
    }

    /// @dev Counts one of the outcomes, by a call of an account without code.
    function saw(bytes4 outcome) internal {
        expect(DONE, stranger, DEAD, abi.encodePacked(outcome));
    }

    /// @dev New accounts in each round, so that expired tokens do not pile up.
    function keyOf(uint256 account) private view returns (uint256) {
        return 1e6 + series * ACCOUNTS + account;
    }

    function party(uint256 number) private view returns (address) {
        if (number < ACCOUNTS) return VM.addr(keyOf(number));
        return number == ACCOUNTS ? provider : buyer;
    }

    function timeOf(uint256 hour) internal view returns (uint256) {
        return begin + hour * 1 hours;
    }

    function hourNow() internal view returns (uint256) {
        return (block.timestamp - begin) / 1 hours;
    }

    function fitsLease(uint256 id, uint256 moment) internal view returns (bool) {
        return moment + SHORTEST_LEASE <= timeOf(uint16(id));
    }
}

/// @title A provider that answers every redemption in which a lease fits gets its bond back, and is paid for all hours that
/// were sold and not given back
contract HonestProviderHistoryTest is SelfishHistory {
    function outcomes() internal pure override returns (bytes memory) {
        return bytes.concat(
            bytes.concat(IReservations.buy.selector, IReservations.split.selector, IReservations.fill.selector),
            bytes.concat(IReservations.release.selector, IReservations.giveBack.selector, IReservations.claim.selector),
            bytes.concat(IERC1155.safeTransferFrom.selector, IMarket.close.selector, IMarket.reject.selector),
            bytes.concat(IReservations.retire.selector, IReservations.refund.selector, "late", "duty")
        );
    }

    function move() internal override {
        if (oneIn(30)) tries(provider, abi.encodeCall(IReservations.retire, (idOf(series, 0, HOURS), 1)));
        else holds();
    }

    function passTo(uint256 moment) internal override {
        IReservations.Redemption[] memory open = reservations.redemptionsOf(provider, 0, 100);
        uint256 first = moment;
        for (uint256 i = 0; i < open.length; ++i) {
            if (needsAnswer(open[i])) first = Math.min(first, open[i].madeAt + ANSWER_WITHIN);
        }
        waitUntil(first);
        for (uint256 i = 0; i < open.length && first < moment; ++i) {
            if (!needsAnswer(open[i])) continue;
            tries(open[i].holder, abi.encodeCall(IReservations.refund, (open[i].bid)));
            send(provider, abi.encodeCall(IReservations.answer, (open[i].bid)));
            saw("duty");
        }
        waitUntil(moment);
    }

    function needsAnswer(IReservations.Redemption memory r) private view returns (bool) {
        return !r.answered && fitsLease(r.id, r.madeAt) && market.lease(r.bid).maxEnd == 0;
    }

    function compare() internal view override {
        assertTrue(token.balanceOf(provider) + escrowed() >= promised(), "the provider's due is there");
    }

    function count() internal view override {
        assertTrue(token.balanceOf(provider) >= promised(), "the provider has its bond and its pay");
    }

    /// @dev Each claim rounds the fee up.
    function promised() private view returns (uint256) {
        return WALLET + sold * PRICE * 99 / 100 - claims;
    }
}

/// @title A holder that asks for its refund within a day gets it from a silent provider, and its share from any other
/// @dev The adversary is the provider too. The holder has one token in each round, and no machine of it ever works.
contract HonestHolderHistoryTest is SelfishHistory {
    enum Phase {
        Holding,
        Redeemed,
        /// The provider has answered, or activated the lease.
        Answered,
        Defaulted,
        /// The holder has called refund.
        Asked,
        Over
    }

    Phase private phase;
    uint256 private id;
    Trade private trade;
    uint256 private madeAt;
    /// @dev The holder's wallet by the manual, once the token works.
    uint256 private promised = WALLET;

    function outcomes() internal pure override returns (bytes memory) {
        return bytes.concat(
            bytes.concat(IReservations.answer.selector, IReservations.retire.selector, IReservations.claim.selector),
            bytes.concat(IMarket.activate.selector, IMarket.abort.selector, IMarket.providerClose.selector),
            // A refund, one that the token has held up, a return, and one to a blocked provider.
            bytes.concat("paid", "held", "back", "blkd")
        );
    }

    function beginsRound() internal override {
        super.beginsRound();
        uint16 from = uint16(roll(2));
        uint16 until = HOURS - uint16(roll(2));
        VM.prank(buyer);
        id = reservations.buy(idOf(series, 0, HOURS), from, until, 1);
        (phase, promised) = (Phase.Holding, promised - (until - from) * uint256(PRICE));
        if (oneIn(3)) blocking.setBlocked(provider, true);
    }

    function move() internal override {
        uint256 kind = roll(5);
        if (kind == 0) holds();
        else if (kind <= 2 && (phase != Phase.Holding || oneIn(4))) provides();
        else if (phase == Phase.Holding) rents();
        else if (phase == Phase.Answered) leaves();
        else if (phase == Phase.Defaulted || phase == Phase.Asked) asks();
    }

    function provides() private {
        (bytes32 bid, uint256 kind) = (trade.accept.bid, roll(5));
        if (phase == Phase.Redeemed && oneIn(3)) passAround(madeAt + (oneIn(2) ? 30 minutes : ANSWER_WITHIN));
        bool hasAnswered = false;
        if (kind == 0) hasAnswered = tries(provider, abi.encodeCall(IReservations.answer, (bid)));
        else if (kind == 1) tries(provider, abi.encodeCall(IReservations.retire, (idOf(series, 0, HOURS), 1)));
        else if (kind == 2) tries(provider, abi.encodeCall(IReservations.refund, (bid)));
        else hasAnswered = accepts();
        if (hasAnswered && phase == Phase.Redeemed) phase = Phase.Answered;
    }

    function accepts() private returns (bool hasActivated) {
        Trade memory t = trade;
        (t.accept.settleBy, t.accept.activateWithin) = (uint64(block.timestamp), 30 minutes);
        resign(t);
        triesMarket(buyer, abi.encodeCall(IMarket.settle, (t.bid, t.bidSignature, t.accept, t.acceptSignature)));
        hasActivated = oneIn(2) && triesMarket(provider, abi.encodeCall(IMarket.activate, (t.accept.bid)));
        bytes4 end = hasActivated ? IMarket.providerClose.selector : IMarket.abort.selector;
        if (oneIn(2)) triesMarket(provider, abi.encodeWithSelector(end, t.accept.bid));
    }

    function rents() private {
        passTo(timeOf(uint16(id >> 16)));
        if (oneIn(8)) passTo(timeOf(uint16(id)) - SHORTEST_LEASE);
        if (!fitsLease(id, block.timestamp)) return;
        Trade memory t = reservedTrade();
        t.bid.validUntil = uint64(block.timestamp + 30 minutes);
        resign(t);
        redeem(id, 1, t);
        (trade, madeAt, phase) = (t, block.timestamp, Phase.Redeemed);
    }

    /// @dev Ends the lease or the bid, and then rents again or gives the hours back.
    function leaves() private {
        bytes32 bid = trade.accept.bid;
        if (market.lease(bid).state == IMarket.LeaseState.Opened) passTo(market.lease(bid).activateBy + 1);
        triesMarket(buyer, abi.encodeCall(IMarket.cancel, (trade.bid)));
        triesMarket(buyer, abi.encodeCall(IMarket.abort, (bid)));
        triesMarket(buyer, abi.encodeCall(IMarket.close, (bid)));
        send(buyer, abi.encodeCall(IReservations.release, (bid)));
        phase = Phase.Holding;
        if (oneIn(4) || hourNow() + 1 >= uint16(id) || !canBePaid()) return;
        send(buyer, abi.encodeCall(IReservations.giveBack, (id, 1)));
        (phase, promised) = (Phase.Over, promised + (uint16(id) - hourNow() - 1) * PRICE * RETURN_BPS / 10_000);
        saw(blocking.isBlocked(provider) ? bytes4("blkd") : bytes4("back"));
    }

    function asks() private {
        bool isOpen = reservations.redemptionOf(trade.accept.bid).holder != address(0);
        tries(buyer, abi.encodeCall(IReservations.refund, (trade.accept.bid)));
        if (isOpen) saw(canBePaid() ? bytes4("paid") : bytes4("held"));
        phase = canBePaid() ? Phase.Over : Phase.Asked;
    }

    function passTo(uint256 moment) internal override {
        if (phase == Phase.Redeemed && moment > madeAt + ANSWER_WITHIN) {
            (phase, promised) = (Phase.Defaulted, promised + (uint16(id) - (madeAt - begin) / 1 hours) * PRICE);
        }
        if (phase == Phase.Defaulted) {
            uint256 claimable = timeOf((madeAt - begin) / 1 hours + 1) + CLAIM_AFTER;
            if (moment >= claimable) {
                waitUntil(claimable - 1);
                claimsBoth();
                asks();
            }
        }
        waitUntil(moment);
    }

    function canBePaid() private view returns (bool) {
        return !blocking.isPaused() && !blocking.isBlocked(buyer);
    }

    function compare() internal view override {
        bool isWaiting = phase == Phase.Defaulted || phase == Phase.Asked;
        assertTrue(token.balanceOf(buyer) + (isWaiting ? escrowed() : 0) >= promised, "the holder's due is there");
    }

    function count() internal override {
        if (phase == Phase.Answered) leaves();
        if (phase == Phase.Asked) asks();
        assertEq(token.balanceOf(buyer), promised, "the holder's wallet");
    }
}
