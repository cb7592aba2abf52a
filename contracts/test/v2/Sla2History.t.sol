// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";

import { ISla } from "../../src/trust/interfaces/ISla.sol";
import { IValidators } from "../../src/trust/interfaces/IValidators.sol";
import { Sla2Fixture } from "./Sla2.t.sol";
import { UptimeHistory } from "./UptimeHistory.sol";

/// @title An honest buyer, an honest provider and eleven honest validators against one adversary
/// @dev The adversary has the last five validators' accounts. It rents and sells with three of them, makes machines fail on
/// either side of a lease, and moves first in the seconds that it chooses. The honest parties do their duty after each move.
contract Sla2HistoryTest is Sla2Fixture, UptimeHistory {
    uint8 private constant HONEST = 11;
    uint256 private constant LEASES = 6;

    struct Watched {
        bytes32 id;
        address buyer;
        address provider;
        uint64 rate;
        /// Its committee is two of three, and its terms pay them the whole rent.
        bool isRigged;
        /// A slot that was found down and is not claimed yet; 0 for none.
        uint64 down;
        /// A slot that all validators have probed, and for which an honest one waits for its pay; 0 for none.
        uint64 probed;
        /// What each honest validator has had for that slot.
        uint256[HONEST] earned;
        /// The end of the last slot that was credited or paid.
        uint256 counted;
    }

    /// @dev The manual's limit between one provider and one buyer, which knows nothing of anybody else.
    struct Allowance {
        uint256 used;
        uint256 since;
        uint256 total;
    }

    bytes4 private constant CREDITED = "owed";
    bytes4 private constant OWN_LIMIT_REACHED = "self";
    bytes4 private constant CREDITED_AFTER_THAT = "both";
    bytes4 private constant RECORDED = "shut";
    bytes4 private constant TAKEN_AND_CLOSED = "gone";
    bytes4 private constant LEFT_OUT = "omit";
    bytes4 private constant DRAINED = "leak";
    bytes4 private constant DEPOSIT_SHORT = "wait";
    bytes4 private constant VALIDATORS_PAID = "paid";

    Watched[LEASES] private leases;
    mapping(address provider => mapping(address buyer => Allowance)) private allowances;
    /// @dev When a provider last reached the limit with an account of its own.
    mapping(address provider => uint256) private spentOnItself;

    function setUp() public override {
        super.setUp();
        for (uint256 i = 0; i < 3; ++i) {
            fund(validator(HONEST + i), 250_000 ether);
        }
        for (uint256 i = 0; i < LEASES; ++i) {
            open(i);
        }
    }

    function outcomes() internal pure override returns (bytes memory) {
        return bytes.concat(
            bytes.concat(CREDITED, OWN_LIMIT_REACHED, CREDITED_AFTER_THAT, RECORDED, TAKEN_AND_CLOSED),
            bytes.concat(LEFT_OUT, DRAINED, DEPOSIT_SHORT, VALIDATORS_PAID)
        );
    }

    function act() internal override {
        chooseSecond();
        uint256 place = roll(LEASES);
        Watched storage lease = leases[place];
        uint256 move = roll(12);
        if (move < 4) fail(lease);
        else if (move < 5 || (move < 6 && place >= 2)) probe(lease);
        else if (move < 6) probeBoth();
        else if (move < 7) payWithoutHonestVotes(lease);
        else if (move < 9) drain(leases[LEASES - 1]);
        else if (move < 10) tendDeposit(lease);
        else if (move < 11 && lease.buyer == buyer) closeDuringOutage(place);
        else if (move < 11) end(place, false);
        else if (lease.buyer != buyer && tryCredit(lease)) end(place, false);
        // Its own claims come first.
        for (uint256 i = LEASES; i > 0; --i) {
            Watched storage each = leases[i - 1];
            if (isDue(each.down)) assertTrue(tryCredit(each), "a claim that is due is accepted");
            if (isDue(each.probed)) collect(each);
            if (market.lease(each.id).fundedUntil < block.timestamp + 30 days) end(i - 1, false);
        }
    }

    function compare() internal view override {
        uint256 held = fundsOf(buyer);
        for (uint256 i = 0; i < 16; ++i) {
            held += fundsOf(validator(i));
            uint256 taken = allowances[provider][validator(i)].total;
            assertTrue(taken <= BACKING + BACKING * (block.timestamp - START) / 7 days, "the honest provider's loss");
        }
        assertEq(token.balanceOf(address(sla)), held, "each token is somebody's");
    }

    function chooseSecond() private {
        uint256 next = (block.timestamp / 600 + 1) * 600;
        uint256 kind = roll(40);
        if (kind < 8) waitAround(next - NOTICE);
        else if (kind < 16) waitAround(next);
        else if (kind < 24) pass(roll(600));
        else if (kind == 24) pass(roll(4 days));
    }

    /// @dev The first two places are the honest buyer's, the third is the honest provider's, and the last one is rigged.
    function open(uint256 place) private {
        uint256 own = roll(3);
        uint256 buyerKey = place < 2 ? BUYER_KEY : FIRST_KEY + HONEST + own;
        uint256 providerKey = FIRST_KEY + HONEST + (own + 1 + roll(2)) % 3;
        if (place == 2) providerKey = PROVIDER_KEY;
        ISla.Terms memory terms = usualTerms();
        if (place == LEASES - 1) (terms.quorum, terms.committee, terms.payBps) = (2, 3, 10_000);
        delete leases[place];
        Watched storage lease = leases[place];
        (lease.buyer, lease.provider, lease.isRigged) = (VM.addr(buyerKey), VM.addr(providerKey), terms.committee == 3);
        lease.rate = place < 2 ? RATE / 4 : uint64(RATE * (1 + roll(4)));
        lease.id = leaseOf(buyerKey, providerKey, terms, lease.rate, oneIn(2) ? 1500 : 86_400);
        sla.begin(lease.id);
    }

    /// @dev Ends a lease, ahead of any claim, and opens another in its place.
    function end(uint256 place, bool byProvider) private {
        Watched storage lease = leases[place];
        VM.prank(byProvider ? lease.provider : lease.buyer);
        if (byProvider) market.providerClose(lease.id);
        else market.close(lease.id);
        uint256 billed = market.lease(lease.id).paidUntil;
        if (!byProvider) {
            assertTrue(lease.counted <= billed, "what was credited or paid for was billed");
            if (lease.provider == provider && lease.counted + 600 > block.timestamp) note(TAKEN_AND_CLOSED);
        } else if (lease.down != 0 && lease.down + 600 <= billed) {
            uint256 least = Math.min(sla.unpaid(lease.id) + 600, market.lease(lease.id).bondSeconds);
            sla.credit(lease.id, downAt(lease));
            assertTrue(sla.unpaid(lease.id) >= least, "the outage stays in the record");
            note(RECORDED);
        }
        open(place);
    }

    /// @dev The adversary closes the honest buyer's lease, often after an outage and before the buyer can claim for it.
    function closeDuringOutage(uint256 place) private {
        Watched storage lease = leases[place];
        fail(lease);
        if (lease.down != 0 && oneIn(2)) waitUntil(lease.down + 600 + roll(1200));
        end(place, true);
    }

    /// @dev The present slot, if it counts and nothing was said of it.
    function freshSlot(Watched storage lease) private view returns (uint64 slot) {
        slot = uint64(block.timestamp / 600 * 600);
        if (lease.isRigged || slot < Math.max(sla.countsFrom(lease.id), lease.counted)) return 0;
        if (slot == lease.down || slot == lease.probed) return 0;
    }

    function isDue(uint64 slot) private view returns (bool) {
        return slot != 0 && slot + 600 <= block.timestamp + NOTICE;
    }

    function fail(Watched storage lease) private {
        if (lease.down == 0) lease.down = freshSlot(lease);
    }

    function downAt(Watched storage lease) private view returns (ISla.Finding[] memory found) {
        found = new ISla.Finding[](1);
        found[0] = findingOf(lease.id, lease.down, 71, 0, HONEST, false);
    }

    /// @dev Whoever sends it, and whenever: the buyer gets the slot's rent, as far as the bond and its own allowance go.
    function tryCredit(Watched storage lease) private returns (bool) {
        if (lease.down == 0) return false;
        Allowance storage allowance = allowances[lease.provider][lease.buyer];
        uint256 used = Math.saturatingSub(allowance.used, BACKING * (block.timestamp - allowance.since) / 7 days);
        uint256 room = (BACKING - used) / lease.rate;
        uint256 promised = Math.min(Math.min(600, market.lease(lease.id).bondSeconds), room) * lease.rate;
        uint256 free = freeOf(lease.buyer);
        try sla.credit(lease.id, downAt(lease)) { }
        catch {
            return false;
        }
        uint256 got = freeOf(lease.buyer) - free;
        if (lease.buyer == buyer) assertTrue(got >= promised, "the honest buyer's credit");
        if (lease.provider == provider) assertTrue(got <= promised, "the honest provider's credit");
        (lease.counted, lease.down) = (Math.max(lease.counted, lease.down + 600), 0);
        if (got == 0) return true;
        (allowance.used, allowance.since, allowance.total) = (used + got, block.timestamp, allowance.total + got);
        if (lease.buyer == buyer) {
            note(spentOnItself[lease.provider] + 1 hours > block.timestamp ? CREDITED_AFTER_THAT : CREDITED);
        } else if (lease.provider != provider && room < 600) {
            spentOnItself[lease.provider] = block.timestamp;
            note(OWN_LIMIT_REACHED);
        }
        return true;
    }

    function payoutOf(Watched storage lease) private view returns (uint256) {
        return uint256(lease.rate) * 600 / 100;
    }

    /// @dev The buyer shows the deposit of this one lease, which is what validators check.
    function probe(Watched storage lease) private {
        if (lease.probed != 0) return;
        lease.probed = freshSlot(lease);
        delete lease.earned;
        setAside(lease.buyer, Math.saturatingSub(payoutOf(lease), fundsOf(lease.buyer)));
    }

    /// @dev Both leases of the honest buyer count on one deposit, which may then be too small for the second.
    function probeBoth() private {
        probe(leases[0]);
        probe(leases[1]);
    }

    function tendDeposit(Watched storage lease) private {
        if (lease.buyer == buyer || oneIn(2)) return setAside(lease.buyer, roll(2 * payoutOf(lease)));
        (, uint256 freeAt) = sla.fundsOf(lease.buyer);
        if (freeAt > block.timestamp) return;
        VM.prank(lease.buyer);
        if (freeAt == 0) sla.release();
        else sla.withdraw();
    }

    /// @dev Submits the seats from `first` on for the probed slot.
    function tryPay(Watched storage lease, address sender, uint8 first) private returns (bool) {
        uint256[HONEST] memory before;
        for (uint256 i = 0; i < HONEST; ++i) {
            before[i] = fundsOf(validator(i));
        }
        ISla.Finding memory found = findingOf(lease.id, lease.probed, 71, first, 16, true);
        VM.prank(sender);
        try sla.pay(lease.id, found) { }
        catch {
            return false;
        }
        for (uint256 i = 0; i < HONEST; ++i) {
            lease.earned[i] += fundsOf(validator(i)) - before[i];
        }
        lease.counted = Math.max(lease.counted, lease.probed + 600);
        return true;
    }

    function payWithoutHonestVotes(Watched storage lease) private {
        probe(lease);
        if (lease.probed == 0) return;
        if (oneIn(2)) waitUntil(lease.probed + 600);
        if (tryPay(lease, validator(15), 5)) note(LEFT_OUT);
    }

    /// @dev Each honest validator has its share, or the deposit is too small for one and the claim stays open.
    function collect(Watched storage lease) private {
        if (lease.probed + 6 days < block.timestamp) {
            lease.probed = 0;
            return;
        }
        uint256 share = payoutOf(lease) / 16;
        if (fundsOf(lease.buyer) >= share) tryPay(lease, validator(0), 0);
        for (uint256 i = 0; i < HONEST; ++i) {
            if (lease.earned[i] >= share - share / 4) continue;
            // A buyer that is a validator may have earned in the same call.
            if (fundsOf(lease.buyer) >= share) assertTrue(tryPay(lease, validator(0), 0), "an honest validator's pay");
            return note(DEPOSIT_SHORT);
        }
        (lease.counted, lease.probed) = (Math.max(lease.counted, lease.probed + 600), 0);
        note(VALIDATORS_PAID);
    }

    /// @dev Pays the buyer's deposit to the adversary's validators, if they have a quorum in this slot or the last one.
    function drain(Watched storage lease) private {
        uint64 slot = uint64(block.timestamp / 600 * 600 - 600 * roll(2));
        if (slot < sla.countsFrom(lease.id)) return;
        IValidators.Vote[] memory own = new IValidators.Vote[](2);
        (uint256 count, address sender) = (0, address(0));
        for (uint8 seat = 0; seat < 3 && count < 2; ++seat) {
            address drawn = seated(lease.id, slot, 3, seat);
            if (keyOf[drawn] < FIRST_KEY + HONEST) continue;
            own[count++] = vote(drawn, seat, lease.id, slot, true);
            sender = drawn;
        }
        if (count < 2) return;
        setAside(lease.buyer, oneIn(2) ? 0 : payoutOf(lease));
        uint256 before = fundsOf(lease.buyer);
        VM.prank(sender);
        try sla.pay(lease.id, ISla.Finding(slot, own)) { }
        catch {
            return;
        }
        uint256 fee = uint256(lease.rate) * 600 * defaultParams().feeBps / 10_000;
        assertTrue(fundsOf(lease.buyer) + fee >= before, "no more comes back than was burned");
        lease.counted = Math.max(lease.counted, slot + 600);
        note(DRAINED);
    }
}
