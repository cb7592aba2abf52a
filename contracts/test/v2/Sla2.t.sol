// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { CloudToken } from "../../src/market/CloudToken.sol";
import { ISla } from "../../src/trust/interfaces/ISla.sol";
import { IValidators } from "../../src/trust/interfaces/IValidators.sol";
import { Sla2 } from "../../src/v2/Sla2.sol";
import { Validators2 } from "../../src/v2/Validators2.sol";
import { DividedToken } from "../market/Tokens.sol";
import { ValidatorsFixture } from "./ValidatorsFixture.sol";

/// @title Sixteen validators, of which eleven are a quorum, and the default terms
abstract contract Sla2Fixture is ValidatorsFixture {
    uint256 internal constant BACKING = 1.1 ether;
    uint256 internal constant SLOT_RENT = uint256(RATE) * 600;

    Sla2 internal sla;
    uint64 private salt;

    function setUp() public virtual override {
        super.setUp();
        sla = Sla2(deployWith("Sla2", abi.encode(market, validators)));
        addValidators(16);
        fund(buyer, 100_000 ether);
    }

    /// @dev The default terms, but each slot is paid.
    function usualTerms() internal view returns (ISla.Terms memory) {
        return ISla.Terms(IValidators(address(validators)), 9950, 86_400, 600, 48, 71, 5000, 100, 1);
    }

    /// @dev A running lease of sixty days between the accounts of two keys.
    function leaseOf(uint256 buyerKey, uint256 providerKey, ISla.Terms memory terms, uint64 rate, uint32 bond)
        internal
        returns (bytes32 id)
    {
        Trade memory t = goodTrade();
        address arbiter = sla.offer(terms);
        (t.bid.arbiter, t.accept.arbiter, t.bid.salt) = (arbiter, arbiter, ++salt);
        (t.bid.buyer, t.bid.settler, t.accept.provider) = (VM.addr(buyerKey), VM.addr(buyerKey), VM.addr(providerKey));
        (t.bid.maxRate, t.accept.rate, t.bid.minBond) = (rate, rate, 0);
        (t.bid.validUntil, t.accept.settleBy) = (uint64(block.timestamp + 600), uint64(block.timestamp + 300));
        (t.bid.duration, t.accept.maxDuration, t.accept.bondSeconds) = (60 days, 60 days, bond);
        t.accept.bid = market.bidDigest(t.bid);
        t.bidSignature = sign(buyerKey, t.accept.bid);
        t.acceptSignature = sign(providerKey, market.acceptDigest(t.accept));
        id = settle(t);
        VM.prank(t.accept.provider);
        market.activate(id);
    }

    function leaseUnder(address attesting, uint32 bond) internal returns (bytes32) {
        ISla.Terms memory terms = usualTerms();
        terms.validators = IValidators(attesting);
        return leaseOf(BUYER_KEY, PROVIDER_KEY, terms, RATE, bond);
    }

    function watchedUnder(uint256 buyerKey, ISla.Terms memory terms, uint64 rate) internal returns (bytes32 id) {
        id = leaseOf(buyerKey, PROVIDER_KEY, terms, rate, 3600);
        sla.begin(id);
        pass(2 * EPOCH);
    }

    /// @dev Adds to what an account has for validators.
    function setAside(address account, uint256 coins) internal {
        token.transfer(account, coins);
        VM.startPrank(account);
        token.approve(address(sla), coins);
        sla.fund(account, coins);
        VM.stopPrank();
    }

    function fundsOf(address account) internal view returns (uint256 coins) {
        (coins,) = sla.fundsOf(account);
    }

    /// @dev The seats from `first` to before `end` say the same. No validator has left.
    function findingOf(bytes32 id, uint64 slot, uint8 committee, uint8 first, uint8 end, bool up)
        internal
        view
        returns (ISla.Finding memory found)
    {
        found = ISla.Finding(slot, new IValidators.Vote[](end - first));
        bool isSample = validators.count(slot / EPOCH) > committee;
        for (uint8 seat = first; seat < end; ++seat) {
            address account = isSample ? seated(id, slot, committee, seat) : validator(seat);
            found.votes[seat - first] = vote(account, seat, id, slot, up);
        }
    }

    function watched(uint32 bond) internal returns (bytes32 id) {
        id = leaseUnder(address(validators), bond);
        sla.begin(id);
        pass(2 * EPOCH);
    }

    /// @dev The present slot was down; the next one begins.
    function outage(bytes32 id) internal returns (ISla.Finding[] memory found) {
        uint64 slot = uint64(block.timestamp / 600 * 600);
        found = new ISla.Finding[](1);
        found[0] = ISla.Finding(slot, votes(id, slot, 11, false));
        pass(600);
    }

    function assertRecord(uint256 credited, uint256 unpaid) internal view {
        (uint256 paid, uint256 owed) = sla.recordOf(provider);
        assertEq(paid, credited, "credited");
        assertEq(owed, unpaid, "unpaid");
    }
}

contract Sla2DecimalsTest is ValidatorsFixture {
    function test_the_backing_is_in_base_units_whatever_the_token() public {
        token = CloudToken(address(new DividedToken(6)));
        market = deploy(token, defaultParams(), SALT);
        validators = Validators2(deployWith("Validators2", abi.encode(market, firstValidators)));
        addValidators(3);
        assertEq(Sla2(deployWith("Sla2", abi.encode(market, validators))).backing(48, 71), 0.3 ether, "as with CTK");
    }
}

contract Sla2Test is Sla2Fixture {
    function test_an_outage_is_credited_once_and_by_a_quorum_only() public {
        bytes32 id = watched(3600);
        uint256 free = freeOf(buyer);
        ISla.Finding[] memory found = outage(id);
        IValidators.Vote[] memory enough = found[0].votes;
        found[0].votes = votes(id, found[0].slot, 10, false);
        VM.expectRevert(abi.encodeWithSelector(ISla.NoQuorum.selector, found[0].slot, 10, 11));
        sla.credit(id, found);
        found[0].votes = enough;
        sla.credit(id, found);
        assertEq(freeOf(buyer) - free, SLOT_RENT, "the rent of the slot");
        assertRecord(SLOT_RENT, 0);
        VM.expectRevert(abi.encodeWithSelector(ISla.SlotDecided.selector, found[0].slot));
        sla.credit(id, found);
        found[0].slot -= 600;
        VM.expectRevert(abi.encodeWithSelector(ISla.OutsideLease.selector, found[0].slot));
        sla.credit(id, found);
    }

    function test_credits_end_at_the_backing_and_it_returns_within_a_week() public {
        bytes32 id = watched(86_400);
        assertEq(sla.backing(48, 71), BACKING, "a thousandth of eleven stakes");
        sla.credit(id, outage(id));
        sla.credit(id, outage(id));
        // The first credit has faded by a second's rent.
        assertRecord(BACKING + RATE, 2 * SLOT_RENT - BACKING - RATE);
        pass(7 days);
        sla.credit(id, outage(id));
        assertRecord(BACKING + RATE + SLOT_RENT, 2 * SLOT_RENT - BACKING - RATE);
    }

    function test_a_provider_cannot_use_up_a_buyers_allowance_on_its_own_accounts() public {
        bytes32[3] memory own;
        for (uint256 i = 0; i < 3; ++i) {
            fund(VM.addr(STRANGER_KEY + i), 100_000 ether);
            own[i] = watchedUnder(STRANGER_KEY + i, usualTerms(), 2 * RATE);
        }
        bytes32 id = watched(3600);
        ISla.Finding[] memory found = outage(id);
        for (uint256 i = 0; i < 3; ++i) {
            sla.credit(own[i], outage(own[i]));
        }
        uint256 free = freeOf(buyer);
        sla.credit(id, found);
        assertEq(freeOf(buyer) - free, SLOT_RENT, "the rent of the slot");
        assertRecord(3 * BACKING + SLOT_RENT, 3 * (2 * SLOT_RENT - BACKING));
    }

    function test_one_providers_credits_leave_the_allowance_at_another() public {
        fund(stranger, DEPOSIT);
        bytes32 other = leaseOf(BUYER_KEY, STRANGER_KEY, usualTerms(), 2 * RATE, 3600);
        sla.begin(other);
        bytes32 id = watched(3600);
        sla.credit(other, outage(other));
        sla.credit(id, outage(id));
        assertRecord(SLOT_RENT, 0);
    }

    function test_what_stayed_unpaid_takes_nothing_of_the_bond() public {
        bytes32 id = watched(1500);
        for (uint256 i = 0; i < 3; ++i) {
            sla.credit(id, outage(id));
        }
        assertRecord(BACKING + 2 * RATE, uint256(RATE) * 398);
        pass(7 days);
        uint256 free = freeOf(buyer);
        sla.credit(id, outage(id));
        assertEq(freeOf(buyer) - free, uint256(RATE) * 398, "the rest of the bond");
        assertRecord(uint256(RATE) * 1500, uint256(RATE) * 398);
    }

    function test_a_slot_counts_from_the_second_in_which_a_close_bills_all_of_it() public {
        bytes32 id = watched(3600);
        setAside(buyer, 1 ether);
        ISla.Finding[] memory found = outage(id);
        uint64 slot = found[0].slot;
        VM.warp(slot + 600 - NOTICE - 1);
        VM.expectRevert(abi.encodeWithSelector(ISla.OutsideLease.selector, slot));
        sla.credit(id, found);
        VM.prank(validator(0));
        VM.expectRevert(abi.encodeWithSelector(ISla.OutsideLease.selector, slot));
        sla.pay(id, found[0]);
        pass(1);
        sla.credit(id, found);
        VM.prank(validator(0));
        sla.pay(id, found[0]);
        VM.prank(buyer);
        market.close(id);
        assertEq(market.lease(id).paidUntil, slot + 600, "billed");
    }

    function test_two_validators_back_nothing_and_three_do() public {
        for (uint256 i = 0; i < 14; ++i) {
            VM.prank(validator(i));
            validators.quit();
            if (i == 13) assertEq(sla.backing(48, 71), 0.3 ether, "three, until it is gone");
            pass(3 * EPOCH);
        }
        assertEq(sla.backing(48, 71), 0, "two");
    }

    /// forge-config: default.fuzz.runs = 12
    /// forge-config: deep.fuzz.runs = 10000
    function testFuzz_false_outages_bring_a_thousandth_of_the_stake_for_each_week_that_it_is_locked(uint256 seed)
        public
    {
        bytes32[2] memory ids = [watched(86_400), watched(86_400)];
        (uint256 free, uint256 begun) = (freeOf(buyer), block.timestamp);
        for (uint256 i = 0; i < 12; ++i) {
            seed = uint256(keccak256(abi.encode(seed)));
            if (seed % 3 == 0) pass((seed >> 8) % 3 days);
            sla.credit(ids[seed % 2], outage(ids[seed % 2]));
            uint256 locked = block.timestamp - begun + 7 days;
            assertTrue(freeOf(buyer) - free <= BACKING * locked / 7 days, "no more than that");
        }
        assertRecord(freeOf(buyer) - free, 12 * SLOT_RENT - (freeOf(buyer) - free));
    }

    function test_a_close_ahead_of_the_claim_stays_in_the_record_up_to_the_bond() public {
        bytes32 id = watched(900);
        ISla.Finding[][3] memory found = [outage(id), outage(id), outage(id)];
        pass(HOLD);
        VM.prank(provider);
        market.providerClose(id);
        for (uint256 i = 0; i < 3; ++i) {
            sla.credit(id, found[i]);
            assertRecord(0, i == 0 ? SLOT_RENT : uint256(RATE) * 900);
        }
        assertEq(sla.unpaid(id), 900, "seconds");
    }

    function test_a_buyer_who_has_closed_cannot_add_to_the_record() public {
        bytes32 id = watched(3600);
        ISla.Finding[] memory found = outage(id);
        VM.prank(buyer);
        market.close(id);
        VM.expectRevert(abi.encodeWithSelector(ISla.NotRunning.selector, id));
        sla.credit(id, found);
    }

    function test_funds_pay_no_other_validators() public {
        setAside(buyer, 1 ether);
        bytes32 side = leaseUnder(firstValidators, 600);
        VM.expectRevert(abi.encodeWithSelector(ISla.NoTerms.selector, side));
        sla.begin(side);
        bytes32 id = watched(600);
        ISla.Finding memory found = outage(id)[0];
        VM.expectRevert(abi.encodeWithSelector(ISla.NoTerms.selector, side));
        sla.pay(side, found);
        VM.prank(validator(0));
        sla.pay(id, found);
        (uint256 left,) = sla.fundsOf(buyer);
        assertEq(left, 1 ether - SLOT_RENT / 100 * 11 / 16, "its own were paid");
    }
}
