// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IMarket } from "../../src/market/interfaces/IMarket.sol";
import { IFunds } from "../../src/trust/interfaces/IFunds.sol";
import { ISla } from "../../src/trust/interfaces/ISla.sol";
import { History } from "./History.sol";
import { TrustFixture } from "./TrustFixture.sol";

/// @title One lease after the other, under any promise: its slots are credited, confirmed and paid, truly and falsely
contract SlaHistoryTest is TrustFixture, History {
    /// @dev What is known of one lease.
    struct Book {
        uint256 from;
        uint256 until;
        uint256 creditedSeconds;
        mapping(uint256 slot => bool) isDecided;
        mapping(uint256 slot => bool) isPaid;
        mapping(uint256 window => uint256) missed;
    }

    /// @dev The first `votes` seats say that a slot was up, or down; the last of them the opposite, if they are divided.
    struct Word {
        uint64 slot;
        uint8 votes;
        bool up;
        bool isDivided;
    }

    mapping(bytes32 => Book) private books;
    /// @dev The five validators, and the buyer.
    address[6] private accounts;
    mapping(address => uint256) private coins;
    mapping(address => uint256) private freeAt;
    uint256 private buyerFree;
    uint64 private leases = 1;

    function setUp() public override {
        super.setUp();
        for (uint256 i = 0; i < accounts.length; ++i) {
            accounts[i] = i < 5 ? VM.addr(FIRST_KEY + i) : buyer;
        }
        token.transfer(buyer, DEPOSIT);
        VM.prank(buyer);
        token.approve(address(sla), DEPOSIT);
        rents();
    }

    function outcomes() internal pure override returns (bytes memory) {
        return bytes.concat(
            bytes.concat(ISla.credit.selector, ISla.confirm.selector, ISla.pay.selector),
            bytes.concat(ISla.WrongSlot.selector, ISla.SlotDecided.selector, ISla.OutsideLease.selector),
            bytes.concat(ISla.NoQuorum.selector, ISla.OppositeVote.selector, ISla.SlotUnpaid.selector),
            bytes.concat(IFunds.fund.selector, IFunds.release.selector, IFunds.withdraw.selector),
            bytes.concat(IFunds.NotYours.selector, IFunds.FundsLocked.selector, IMarket.ZeroAmount.selector)
        );
    }

    function act() internal override {
        uint256 kind = roll(12);
        if (block.timestamp > books[lease].until + 6 days || oneIn(150)) rents();
        else if (kind < 6) credits(anyWord(false));
        else if (kind == 6) confirms(anyWord(true));
        else if (kind <= 8) pays(anyWord(oneIn(2)));
        else if (kind == 9) funds();
        else takesBack(accounts[roll(accounts.length)]);
    }

    function rents() private {
        (terms.uptimeBps, terms.quorum) = (uint16(10_000 - 500 * roll(5)), uint8(3 + roll(2)));
        terms.payBps = uint16(roll(10_001));
        // So that its last slot may end with it, or a second later.
        waitAround((block.timestamp / SLOT + 1) * SLOT);
        lease = activeUnder(sla.offer(terms), ++leases);
        sla.begin(lease);
        Book storage book = books[lease];
        (book.from, book.until) = ((block.timestamp / EPOCH + 2) * EPOCH, block.timestamp + DURATION);
        for (uint256 epoch = book.from / EPOCH - 1; epoch < book.until / EPOCH; ++epoch) {
            drawEpoch(epoch, bytes32(epoch));
        }
        (buyerFree,,) = market.account(buyer);
    }

    function anyWord(bool up) private returns (Word memory w) {
        Book storage book = books[lease];
        uint256 slots = (book.until - book.from) / SLOT;
        w.slot = uint64(book.from - SLOT + SLOT * (oneIn(8) ? slots + roll(2) : roll(slots)));
        if (oneIn(2)) waitAround(oneIn(30) ? w.slot + SLOT + 6 days : w.slot);
        if (oneIn(20)) ++w.slot;
        (w.votes, w.up, w.isDivided) = (uint8(oneIn(4) ? 2 + roll(2) : 4 + roll(2)), up, oneIn(10));
    }

    function credits(Word memory w) private {
        Book storage book = books[lease];
        // A window has ten slots.
        bool isOwed = (9 - book.missed[w.slot / WINDOW] % 10) * 1000 < terms.uptimeBps;
        bytes4 wanted = judged(w);
        if (wanted == DONE && isOwed && book.creditedSeconds == BOND_SECONDS) wanted = IMarket.ZeroAmount.selector;
        if (!counts(w.slot)) wanted = ISla.OutsideLease.selector;
        if (book.isDecided[w.slot]) wanted = ISla.SlotDecided.selector;
        if (w.slot % SLOT != 0) wanted = ISla.WrongSlot.selector;
        ISla.Finding[] memory findings = new ISla.Finding[](1);
        findings[0] = signed(w);
        if (!expect(wanted, stranger, address(sla), abi.encodeCall(ISla.credit, (lease, findings)))) return;
        book.isDecided[w.slot] = true;
        ++book.missed[w.slot / WINDOW];
        if (isOwed) book.creditedSeconds += SLOT;
    }

    function confirms(Word memory w) private {
        bytes4 wanted = ofSlot(w, books[lease].isDecided[w.slot] ? ISla.SlotDecided.selector : judged(w));
        if (!expect(wanted, provider, address(sla), abi.encodeCall(ISla.confirm, (lease, signed(w))))) return;
        books[lease].isDecided[w.slot] = true;
    }

    function pays(Word memory w) private {
        uint256 bringer = roll(accounts.length);
        bytes4 wanted = ofSlot(w, books[lease].isPaid[w.slot] ? ISla.SlotUnpaid.selector : judged(w));
        if (wanted == DONE && bringer >= w.votes) wanted = IFunds.NotYours.selector;
        if (!expect(wanted, accounts[bringer], address(sla), abi.encodeCall(ISla.pay, (lease, signed(w))))) return;
        books[lease].isPaid[w.slot] = true;
        uint256 promised = uint256(RATE) * SLOT * terms.payBps / 10_000;
        uint256 part = (promised < coins[buyer] ? promised : coins[buyer]) / 5;
        for (uint256 seat = 0; seat < w.votes; ++seat) {
            coins[buyer] -= part;
            coins[accounts[seat]] += part - part / 4;
            coins[accounts[bringer]] += part / 4;
        }
    }

    function funds() private {
        (uint256 amount, bool isOwn) = (roll(uint256(RATE) * SLOT), !oneIn(5));
        bytes memory call = abi.encodeCall(IFunds.fund, (buyer, amount));
        if (!expect(isOwn ? DONE : IFunds.NotYours.selector, isOwn ? buyer : stranger, address(sla), call)) return;
        (coins[buyer], freeAt[buyer]) = (coins[buyer] + amount, 0);
    }

    function takesBack(address who) private {
        bytes4 locked = IFunds.FundsLocked.selector;
        if (oneIn(2)) {
            if (expect(freeAt[who] == 0 ? DONE : locked, who, address(sla), abi.encodeCall(IFunds.release, ()))) {
                freeAt[who] = block.timestamp + 1 days;
            }
            return;
        }
        if (oneIn(2)) waitAround(freeAt[who]);
        (bool isFree, uint256 had) = (freeAt[who] != 0 && freeAt[who] <= block.timestamp, token.balanceOf(who));
        if (!expect(isFree ? DONE : locked, who, address(sla), abi.encodeCall(IFunds.withdraw, ()))) return;
        assertEq(token.balanceOf(who), had + coins[who], "wallet");
        (coins[who], freeAt[who]) = (0, 0);
    }

    function compare() internal view override {
        uint256 all = 0;
        for (uint256 i = 0; i < accounts.length; ++i) {
            (uint256 has, uint256 free) = sla.fundsOf(accounts[i]);
            assertTrue(has == coins[accounts[i]] && free == freeAt[accounts[i]], "funds");
            all += has;
        }
        assertEq(token.balanceOf(address(sla)), all, "every token is somebody's");
        (uint256 inMarket,,) = market.account(buyer);
        assertEq(inMarket, buyerFree + books[lease].creditedSeconds * RATE, "the buyer has its credits");
        assertEq(market.lease(lease).bondSeconds, BOND_SECONDS - books[lease].creditedSeconds, "out of the bond");
    }

    function counts(uint256 slot) private view returns (bool) {
        if (slot < books[lease].from || slot + SLOT > books[lease].until) return false;
        return slot <= block.timestamp && block.timestamp <= slot + SLOT + 6 days;
    }

    /// @dev What is wrong with the slot comes first.
    function ofSlot(Word memory w, bytes4 otherwise) private view returns (bytes4) {
        if (!counts(w.slot)) return ISla.OutsideLease.selector;
        return w.slot % SLOT != 0 ? ISla.WrongSlot.selector : otherwise;
    }

    function judged(Word memory w) private view returns (bytes4) {
        if (w.votes < terms.quorum) return ISla.NoQuorum.selector;
        return w.isDivided ? ISla.OppositeVote.selector : DONE;
    }

    function signed(Word memory w) private view returns (ISla.Finding memory f) {
        f = finding(lease, w.slot, 0, w.votes, w.up);
        uint8 last = w.votes - 1;
        if (w.isDivided) f.votes[last] = vote(FIRST_KEY + last, last, lease, w.slot, !w.up);
    }
}
