// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IERC1155Errors } from "@openzeppelin/contracts/interfaces/draft-IERC6093.sol";
import { IERC1155 } from "@openzeppelin/contracts/token/ERC1155/IERC1155.sol";
import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";

import { IReservations } from "../../src/reservations/IReservations.sol";
import { History } from "../trust/History.sol";
import { ReservationsFixture } from "./ReservationsFixture.sol";

/// @title Two series at a time are traded, redeemed, refunded and claimed, beside a model that counts each hour
/// @dev A round ends with everything claimed. The next has new holders, so that expired tokens do not pile up.
contract ReservationsHistoryTest is ReservationsFixture, History {
    uint256 private constant MAX_LENGTH = 6;
    uint256 private constant SLOTS = 2;
    bytes4 private constant TOO_FEW = IERC1155Errors.ERC1155InsufficientBalance.selector;
    bytes4 private constant BAD_PIECE = IReservations.PieceInvalid.selector;

    struct Series {
        uint256 start;
        uint256 length;
        uint256 units;
        uint256 price;
        uint256 bond;
        uint256 returnBps;
        uint256 claimed;
        uint256[MAX_LENGTH] sold;
        uint256[MAX_LENGTH] bonded;
    }

    /// @dev Tokens of one id.
    struct Lot {
        uint32 series;
        uint16 from;
        uint16 until;
        uint32 units;
    }

    struct Redemption {
        Lot lot;
        bytes32 bid;
        address holder;
        uint256 madeAt;
        bool answered;
        bool activated;
        bool ended;
    }

    mapping(uint256 number => Series) private series;
    /// @dev The round's series are this one and the one before.
    uint32 private latest;
    /// @dev The round's two holders, whose keys are `latest` and the next number, and the contract.
    address[3] private owners;
    mapping(address owner => uint64[]) private ids;
    mapping(address owner => mapping(uint256 id => uint32)) private held;
    mapping(address owner => mapping(uint256 salt => uint256)) private filled;
    mapping(address owner => uint256) private wallet;
    Redemption[SLOTS] private redemptions;

    function setUp() public override {
        super.setUp();
        useUsdc();
        wallet[provider] = WALLET;
        beginsRound();
    }

    function outcomes() internal pure override returns (bytes memory) {
        bytes memory done = bytes.concat(
            bytes.concat(IReservations.issue.selector, IReservations.retire.selector, IReservations.buy.selector),
            bytes.concat(IReservations.split.selector, IReservations.fill.selector, IReservations.redeem.selector),
            bytes.concat(IReservations.answer.selector, IReservations.release.selector, IReservations.refund.selector),
            bytes.concat(IReservations.giveBack.selector, IReservations.claim.selector)
        );
        return bytes.concat(
            bytes.concat(done, IERC1155.safeTransferFrom.selector),
            bytes.concat(TOO_FEW, BAD_PIECE, IReservations.NotCurrent.selector, IReservations.SoldOut.selector),
            bytes.concat(IReservations.InUse.selector, IReservations.NoDefault.selector),
            bytes.concat(IReservations.AnswerLate.selector, IReservations.NoHourToClaim.selector)
        );
    }

    function act() internal override {
        (uint256 kind, uint256 who) = (roll(16), roll(2));
        Redemption storage r = redemptions[roll(SLOTS)];
        uint32 number = latest - uint32(roll(2));
        if (isOver(latest) && isOver(latest - 1) && oneIn(3)) {
            endsRound();
            beginsRound();
        } else if (kind <= 1) {
            waitAround(series[number].start + (hourOf(number, block.timestamp) + 1) * 1 hours);
        } else if (kind == 2) {
            if (isOver(number) || oneIn(8)) {
                waitAround(series[number].start + CLAIM_AFTER + roll(MAX_LENGTH) * 1 hours);
            }
            claims(number);
        } else if (kind <= 6 && r.holder != address(0)) {
            followsUp(r);
        } else if ((kind >= 7 && kind <= 9) || ids[owners[who]].length == 0) {
            if (ids[owners[2]].length == 0) return;
            if (oneIn(6)) retires(pick(owners[2]));
            else buys(owners[who], pick(owners[2]));
        } else {
            uses(who, pick(owners[who]), kind, r);
        }
    }

    function uses(uint256 who, Lot memory lot, uint256 kind, Redemption storage r) private {
        if (kind == 10) splits(owners[who], lot);
        else if (kind == 11 || kind == 12) sells(who, lot);
        else if (kind == 13) givesBack(owners[who], lot);
        else if (kind == 14 || r.holder != address(0)) transfers(owners[who], owners[roll(2)], lot);
        else redeems(who, lot, r);
    }

    function compare() internal view override {
        uint256[MAX_LENGTH][2] memory unsold;
        uint256[MAX_LENGTH][2] memory sold;
        for (uint256 i = 0; i < 3; ++i) {
            IReservations.Holding[] memory all = reservations.holdingsOf(owners[i], 0, 1000);
            assertEq(all.length, ids[owners[i]].length, "ids");
            for (uint256 k = 0; k < all.length; ++k) {
                assertTrue(all[k].units != 0, "no empty holding");
                assertEq(all[k].units, held[owners[i]][all[k].id], "holding");
                assertHolds(owners[i], all[k].id, all[k].units);
                count(i == 2 ? unsold : sold, all[k].id, all[k].units);
            }
        }
        IReservations.Redemption[] memory open = reservations.redemptionsOf(provider, 0, 1000);
        for (uint256 i = 0; i < open.length; ++i) {
            count(sold, open[i].id, open[i].units);
        }
        uint256 coins = compareSeries(latest, unsold[0], sold[0]) + compareSeries(latest - 1, unsold[1], sold[1]);
        assertEq(escrowed(), coins, "the contract's coins");
        address[4] memory paid = [owners[0], owners[1], provider, DEAD];
        for (uint256 i = 0; i < 4; ++i) {
            assertEq(token.balanceOf(paid[i]), wallet[paid[i]], "wallet");
        }
    }

    /// @dev Forge calls it at the end of each history.
    function afterInvariant() public {
        endsRound();
    }

    function count(uint256[MAX_LENGTH][2] memory tokens, uint256 id, uint256 units) private view {
        for (uint256 hour = uint16(id >> 16); hour < uint16(id); ++hour) {
            tokens[latest - (id >> 32)][hour] += units;
        }
    }

    /// @return coins what the contract must hold for this series
    function compareSeries(uint32 number, uint256[MAX_LENGTH] memory unsold, uint256[MAX_LENGTH] memory sold)
        private
        view
        returns (uint256 coins)
    {
        Series memory s = series[number];
        (uint256 current, uint256 owed) = (hourOf(number, block.timestamp), 0);
        for (uint256 hour = 0; hour < s.length; ++hour) {
            assertTrue(unsold[hour] + sold[hour] <= s.units, "no more tokens than were issued");
            if (hour >= s.claimed) coins += s.sold[hour] * s.price + s.bonded[hour] * s.bond;
            if (hour < current) continue;
            assertEq(sold[hour], s.sold[hour], "each sold token is paid for");
            assertEq(unsold[hour] + sold[hour], s.bonded[hour], "each token is bonded");
            owed = Math.max(owed, s.bonded[hour]);
        }
        assertEq(reservations.unitsOwed(number), owed, "units owed");
    }

    // ---------------------------------------------------------------------------------------------------- series

    function beginsRound() private {
        issues();
        issues();
        owners = [VM.addr(latest), VM.addr(latest + 1), address(reservations)];
        for (uint256 i = 0; i < 2; ++i) {
            token.transfer(owners[i], wallet[owners[i]] = 1e6);
            VM.prank(owners[i]);
            token.approve(address(reservations), type(uint256).max);
            fund(owners[i], 1);
        }
    }

    function endsRound() private {
        waitUntil(Math.max(series[latest].start, series[latest - 1].start) + MAX_LENGTH * 1 hours + CLAIM_AFTER);
        claims(latest);
        claims(latest - 1);
        assertEq(escrowed(), 0, "nothing is left once everything is claimed");
        for (uint256 i = 0; i < SLOTS; ++i) {
            if (redemptions[i].holder == address(0)) continue;
            waitUntil(redemptions[i].madeAt + ANSWER_WITHIN + 1);
            refunds(redemptions[i]);
            if (redemptions[i].holder == address(0)) continue;
            closes(redemptions[i]);
            releases(redemptions[i]);
        }
        while (ids[owners[2]].length != 0) {
            uint64 id = ids[owners[2]][0];
            retires(lotOf(id, held[owners[2]][id]));
        }
    }

    function issues() private {
        IReservations.Terms memory t = usualTerms();
        (t.start, t.length) = (uint64(block.timestamp - 3599 + roll(2 hours)), uint16(1 + roll(MAX_LENGTH)));
        (t.units, t.price, t.returnBps) = (uint32(1 + roll(5)), uint96(1 + roll(1000)), uint16(roll(5) * 2500));
        t.bond = uint96(100 + roll(1000));
        calls(DONE, provider, abi.encodeCall(IReservations.issue, (t)));
        Series storage s = series[++latest];
        (s.start, s.length, s.units) = (t.start, t.length, t.units);
        (s.price, s.bond, s.returnBps) = (t.price, t.bond, t.returnBps);
        for (uint256 hour = 0; hour < t.length; ++hour) {
            s.bonded[hour] = t.units;
            wallet[provider] -= t.units * t.bond;
        }
        add(address(reservations), Lot(latest, 0, t.length, t.units));
    }

    function retires(Lot memory lot) private {
        bytes memory call = abi.encodeCall(IReservations.retire, (idOf(lot), lot.units));
        if (!calls(has(owners[2], lot), provider, call)) return;
        remove(owners[2], lot);
        wallet[provider] += voids(lot, lot.from, false) * series[lot.series].bond;
    }

    function buys(address holder, Lot memory lot) private {
        (uint16 from, uint16 until) = someHours(lot);
        bytes memory call = abi.encodeCall(IReservations.buy, (idOf(lot), from, until, lot.units));
        from = uint16(Math.max(from, hourOf(lot.series, block.timestamp)));
        if (!calls(from < until ? has(owners[2], lot) : BAD_PIECE, holder, call)) return;
        cut(owners[2], lot, from, until);
        add(holder, Lot(lot.series, from, until, lot.units));
        for (uint256 hour = from; hour < until; ++hour) {
            series[lot.series].sold[hour] += lot.units;
            wallet[holder] -= lot.units * series[lot.series].price;
        }
    }

    function claims(uint32 number) private {
        Series storage s = series[number];
        (uint256 first, uint256 gross) = (s.claimed, 0);
        while (s.claimed < s.length && s.start + (s.claimed + 1) * 1 hours + CLAIM_AFTER <= block.timestamp) {
            gross += s.sold[s.claimed] * s.price;
            wallet[provider] += s.bonded[s.claimed++] * s.bond;
        }
        wallet[DEAD] += (gross + 99) / 100;
        wallet[provider] += gross - (gross + 99) / 100;
        bytes4 wanted = s.claimed > first ? DONE : IReservations.NoHourToClaim.selector;
        calls(wanted, stranger, abi.encodeCall(IReservations.claim, (number)));
    }

    // ---------------------------------------------------------------------------------------------------- trades

    function splits(address holder, Lot memory lot) private {
        uint16 hour = lot.from + uint16(roll(lot.until - lot.from));
        bytes memory call = abi.encodeCall(IReservations.split, (idOf(lot), hour, lot.units));
        if (!calls(hour > lot.from ? has(holder, lot) : BAD_PIECE, holder, call)) return;
        remove(holder, lot);
        add(holder, Lot(lot.series, lot.from, hour, lot.units));
        add(holder, Lot(lot.series, hour, lot.until, lot.units));
    }

    function transfers(address from, address to, Lot memory lot) private {
        bytes memory call = abi.encodeCall(IERC1155.safeTransferFrom, (from, to, idOf(lot), lot.units, ""));
        if (!calls(has(from, lot), from, call)) return;
        remove(from, lot);
        add(to, lot);
    }

    function sells(uint256 who, Lot memory lot) private {
        (address seller, address taker) = (owners[who], owners[1 - who]);
        IReservations.Sale memory sale = saleOf(idOf(lot), 0, 0, uint32(1 + roll(4)));
        (sale.from, sale.until) = someHours(lot);
        (sale.seller, sale.salt) = (seller, uint64(roll(2)));
        uint16 from = uint16(Math.max(sale.from, hourOf(lot.series, block.timestamp)));
        bytes4 wanted = from < sale.until ? has(seller, lot) : BAD_PIECE;
        if (filled[seller][sale.salt] + lot.units > sale.units) wanted = IReservations.SoldOut.selector;
        assertTrue((reservations.fillable(sale) >= lot.units) == (wanted == DONE), "fillable");
        bytes memory call = abi.encodeCall(IReservations.fill, (sale, sign(latest + who, digestOf(sale)), lot.units));
        if (!calls(wanted, taker, call)) return;
        filled[seller][sale.salt] += lot.units;
        cut(seller, lot, from, sale.until);
        add(taker, Lot(lot.series, from, sale.until, lot.units));
        uint256 coins = uint256(sale.until - from) * lot.units * sale.price;
        wallet[seller] += coins;
        wallet[taker] -= coins;
    }

    // ----------------------------------------------------------------------------------------------- redemptions

    /// @dev The bid is then left alone, cancelled, aborted or served.
    function redeems(uint256 who, Lot memory lot, Redemption storage r) private {
        address holder = owners[who];
        Trade memory t = reservedTrade();
        (t.bid.buyer, t.bid.settler) = (holder, holder);
        resign(t);
        t.bidSignature = sign(latest + who, t.accept.bid);
        bytes4 wanted = isCurrent(lot) ? has(holder, lot) : IReservations.NotCurrent.selector;
        if (!calls(wanted, holder, abi.encodeCall(IReservations.redeem, (idOf(lot), lot.units, t.bid)))) return;
        remove(holder, lot);
        uint256 fate = roll(4);
        (r.lot, r.bid, r.holder, r.madeAt) = (lot, t.accept.bid, holder, block.timestamp);
        r.answered = block.timestamp + SHORTEST_LEASE > series[lot.series].start + lot.until * uint256(1 hours);
        (r.ended, r.activated) = (fate == 1 || fate == 2, fate == 3);
        if (fate == 1) cancel(t.bid);
        if (fate == 3) serve(t);
        if (fate != 2) return;
        settle(t);
        VM.prank(provider);
        market.abort(r.bid);
    }

    function followsUp(Redemption storage r) private {
        uint256 kind = roll(4);
        if (oneIn(2)) waitAround(r.madeAt + (kind == 1 ? 600 : ANSWER_WITHIN));
        if (kind == 0) {
            bytes4 wanted = block.timestamp <= r.madeAt + ANSWER_WITHIN ? DONE : IReservations.AnswerLate.selector;
            if (calls(wanted, provider, abi.encodeCall(IReservations.answer, (r.bid)))) r.answered = true;
        } else if (kind == 1) {
            if (oneIn(2)) closes(r);
            releases(r);
        } else {
            refunds(r);
        }
    }

    function closes(Redemption storage r) private {
        if (!r.activated || r.ended) return;
        VM.prank(r.holder);
        market.close(r.bid);
        r.ended = true;
    }

    function releases(Redemption storage r) private {
        bool isFree = r.ended || (!r.activated && block.timestamp > r.madeAt + 600);
        bytes memory call = abi.encodeCall(IReservations.release, (r.bid));
        if (!calls(isFree ? DONE : IReservations.InUse.selector, r.holder, call)) return;
        if (isCurrent(r.lot)) add(r.holder, r.lot);
        r.holder = address(0);
    }

    function refunds(Redemption storage r) private {
        bool isDue = !r.answered && !r.activated && block.timestamp > r.madeAt + ANSWER_WITHIN;
        bytes memory call = abi.encodeCall(IReservations.refund, (r.bid));
        if (!calls(isDue ? DONE : IReservations.NoDefault.selector, stranger, call)) return;
        uint256 unitHours = voids(r.lot, hourOf(r.lot.series, r.madeAt), true);
        wallet[r.holder] += unitHours * series[r.lot.series].price;
        wallet[DEAD] += unitHours * series[r.lot.series].bond;
        r.holder = address(0);
    }

    function givesBack(address holder, Lot memory lot) private {
        Series storage s = series[lot.series];
        uint16 next = uint16(hourOf(lot.series, block.timestamp) + 1);
        bytes4 wanted = next < lot.until ? has(holder, lot) : BAD_PIECE;
        if (!isCurrent(lot)) wanted = IReservations.NotCurrent.selector;
        if (!calls(wanted, holder, abi.encodeCall(IReservations.giveBack, (idOf(lot), lot.units)))) return;
        cut(holder, lot, next, lot.until);
        uint256 unitHours = voids(lot, next, true);
        uint256 coins = unitHours * s.price * s.returnBps / 10_000;
        wallet[holder] += coins;
        wallet[DEAD] += unitHours * s.price - coins;
        wallet[provider] += unitHours * s.bond;
    }

    // ------------------------------------------------------------------------------------------------- the model

    function voids(Lot memory lot, uint256 from, bool isSold) private returns (uint256 unitHours) {
        Series storage s = series[lot.series];
        for (uint256 hour = Math.max(from, s.claimed); hour < lot.until; ++hour) {
            if (isSold) s.sold[hour] -= lot.units;
            s.bonded[hour] -= lot.units;
            unitHours += lot.units;
        }
    }

    /// @dev The owner keeps the hours around `from..until`, unless they are over.
    function cut(address owner, Lot memory lot, uint16 from, uint16 until) private {
        remove(owner, lot);
        if (from > hourOf(lot.series, block.timestamp)) add(owner, Lot(lot.series, lot.from, from, lot.units));
        add(owner, Lot(lot.series, until, lot.until, lot.units));
    }

    function add(address owner, Lot memory lot) private {
        if (lot.from == lot.until) return;
        if (held[owner][idOf(lot)] == 0) ids[owner].push(idOf(lot));
        held[owner][idOf(lot)] += lot.units;
    }

    function remove(address owner, Lot memory lot) private {
        if ((held[owner][idOf(lot)] -= lot.units) != 0) return;
        uint64[] storage list = ids[owner];
        uint256 i = 0;
        while (list[i] != idOf(lot)) ++i;
        list[i] = list[list.length - 1];
        list.pop();
    }

    /// @dev Some of an owner's tokens; now and then one more than it has.
    function pick(address owner) private returns (Lot memory) {
        uint64 id = ids[owner][roll(ids[owner].length)];
        return lotOf(id, 1 + uint32(oneIn(10) ? held[owner][id] : roll(held[owner][id])));
    }

    function someHours(Lot memory lot) private returns (uint16 from, uint16 until) {
        from = oneIn(2) ? lot.from : lot.from + uint16(roll(lot.until - lot.from));
        until = oneIn(2) ? lot.until : lot.until - uint16(roll(lot.until - from));
    }

    function calls(bytes4 wanted, address sender, bytes memory call) private returns (bool) {
        return expect(wanted, sender, address(reservations), call);
    }

    function has(address owner, Lot memory lot) private view returns (bytes4) {
        return held[owner][idOf(lot)] >= lot.units ? DONE : TOO_FEW;
    }

    function hourOf(uint32 number, uint256 moment) private view returns (uint256) {
        return moment < series[number].start ? 0 : (moment - series[number].start) / 1 hours;
    }

    function isCurrent(Lot memory lot) private view returns (bool) {
        uint256 start = series[lot.series].start;
        return block.timestamp >= start + lot.from * uint256(1 hours)
            && block.timestamp < start + lot.until * uint256(1 hours);
    }

    function isOver(uint32 number) private view returns (bool) {
        return hourOf(number, block.timestamp) >= series[number].length;
    }

    function idOf(Lot memory lot) private pure returns (uint64) {
        return idOf(lot.series, lot.from, lot.until);
    }

    function lotOf(uint64 id, uint32 units) private pure returns (Lot memory) {
        return Lot(uint32(id >> 32), uint16(id >> 16), uint16(id), units);
    }
}
