// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { CloudToken } from "../../src/market/CloudToken.sol";
import { IFunds } from "../../src/trust/interfaces/IFunds.sol";
import { ISla } from "../../src/trust/interfaces/ISla.sol";
import { IValidators } from "../../src/trust/interfaces/IValidators.sol";
import { Sla2 } from "../../src/v2/Sla2.sol";
import { Validators2 } from "../../src/v2/Validators2.sol";
import { DividedToken } from "../market/Tokens.sol";
import { Sla2Fixture } from "./Sla2.t.sol";

contract Sla2PayTest is Sla2Fixture {
    uint256 private constant SHARE = SLOT_RENT / 100 / 16;

    /// @dev The present slot; the next one begins.
    function endSlot() private returns (uint64 slot) {
        slot = uint64(block.timestamp / 600 * 600);
        pass(600);
    }

    function payAs(address sender, bytes32 id, ISla.Finding memory found) private {
        VM.prank(sender);
        sla.pay(id, found);
    }

    function refusePay(address sender, bytes32 id, ISla.Finding memory found, bytes memory reason) private {
        VM.prank(sender);
        VM.expectRevert(reason);
        sla.pay(id, found);
    }

    function unpaidSlot(uint64 slot) private pure returns (bytes memory) {
        return abi.encodeWithSelector(ISla.SlotUnpaid.selector, slot);
    }

    /// @dev What the first `quorum` seats cost the buyer in one slot, under terms that pay `payBps`.
    function costOf(uint8 quorum, uint8 committee, uint16 payBps) private returns (uint256) {
        ISla.Terms memory terms = usualTerms();
        (terms.quorum, terms.committee, terms.payBps) = (quorum, committee, payBps);
        bytes32 id = watchedUnder(BUYER_KEY, terms, RATE);
        setAside(buyer, 1 ether);
        (uint256 before, uint64 slot) = (fundsOf(buyer), endSlot());
        payAs(seated(id, slot, committee, 0), id, findingOf(id, slot, committee, 0, quorum, true));
        return before - fundsOf(buyer);
    }

    function test_seats_that_were_left_out_are_paid_later_and_none_twice() public {
        bytes32 id = watched(3600);
        setAside(buyer, 16 * SHARE);
        uint64 slot = endSlot();
        ISla.Finding memory few = findingOf(id, slot, 71, 0, 11, true);
        VM.expectEmit(true, false, false, true, address(sla));
        emit ISla.Paid(id, slot, 11 * SHARE);
        payAs(validator(0), id, few);
        assertEq(fundsOf(validator(0)), SHARE * 3 / 4 + 11 * SHARE / 4, "its share, and a quarter of all");
        (,, uint256 paid) = sla.slots(id, slot / 1 days);
        assertEq(paid, 2 ** ((slot % 1 days) / 600), "marked");
        refusePay(validator(1), id, few, unpaidSlot(slot));
        ISla.Finding memory all = findingOf(id, slot, 71, 0, 16, true);
        payAs(validator(15), id, all);
        for (uint256 i = 1; i < 15; ++i) {
            assertEq(fundsOf(validator(i)), SHARE * 3 / 4, "once");
        }
        assertEq(fundsOf(validator(15)), SHARE * 3 / 4 + 5 * SHARE / 4, "a quarter of the five");
        assertEq(fundsOf(buyer), 0, "one payout");
        setAside(buyer, 1 ether);
        refusePay(validator(15), id, all, unpaidSlot(slot));
    }

    function test_a_seat_waits_for_its_whole_share_while_the_deposit_is_short() public {
        bytes32 id = watched(3600);
        uint64 slot = endSlot();
        ISla.Finding memory all = findingOf(id, slot, 71, 0, 16, false);
        setAside(buyer, SHARE - 1);
        refusePay(validator(0), id, all, unpaidSlot(slot));
        setAside(buyer, 2 * SHARE);
        payAs(validator(15), id, all);
        assertEq(fundsOf(buyer), SHARE - 1, "two whole shares");
        assertEq(fundsOf(validator(2)), 0, "the third waits");
        setAside(buyer, 1 ether);
        payAs(validator(15), id, all);
        assertEq(fundsOf(buyer), 1 ether - 13 * SHARE - 1, "the other fourteen");
    }

    function test_only_a_voter_of_a_quorum_has_a_slot_of_the_lease_paid() public {
        bytes32 id = watched(3600);
        setAside(buyer, 1 ether);
        uint64 slot = endSlot();
        bytes memory reason = abi.encodeWithSelector(IFunds.NotYours.selector, validator(11), validator(0));
        refusePay(validator(11), id, findingOf(id, slot, 71, 0, 11, true), reason);
        reason = abi.encodeWithSelector(ISla.NoQuorum.selector, slot, 0, 11);
        refusePay(validator(0), id, ISla.Finding(slot, new IValidators.Vote[](0)), reason);
        reason = abi.encodeWithSelector(ISla.OutsideLease.selector, slot - 600);
        refusePay(validator(0), id, findingOf(id, slot - 600, 71, 0, 11, true), reason);
    }

    function test_only_slots_that_win_the_lot_are_paid_and_so_many_times_over() public {
        ISla.Terms memory terms = usualTerms();
        terms.lot = 3;
        bytes32 id = watchedUnder(BUYER_KEY, terms, RATE);
        setAside(buyer, 1 ether);
        uint256 wins = 0;
        for (uint256 i = 0; i < 24; ++i) {
            uint64 slot = endSlot();
            pass(EPOCH);
            ISla.Finding memory found = findingOf(id, slot, 71, 0, 11, true);
            if (uint256(keccak256(abi.encode(validators.seeds(slot / EPOCH + 1), id, slot))) % 3 == 0) {
                payAs(validator(0), id, found);
                ++wins;
            } else {
                refusePay(validator(0), id, found, unpaidSlot(slot));
            }
        }
        assertTrue(wins > 0 && wins < 24, "both happen");
        assertEq(fundsOf(buyer), 1 ether - wins * 3 * 11 * SHARE, "three times over");
    }

    function test_a_small_sample_of_validators_earns_the_fee_at_most() public {
        assertEq(costOf(2, 3, 10_000), SLOT_RENT / 100 / 3 * 2, "the fee");
        assertEq(costOf(2, 3, 50), SLOT_RENT / 200 / 3 * 2, "or less, by its terms");
        assertEq(costOf(9, 15, 10_000), SLOT_RENT / 100 / 15 * 9, "one is not drawn");
        assertEq(costOf(9, 16, 10_000), SLOT_RENT / 16 * 9, "all validators are no sample");
    }

    function test_validators_that_join_after_a_slot_make_no_sample_of_its_committee() public {
        ISla.Terms memory terms = usualTerms();
        (terms.quorum, terms.committee, terms.payBps) = (9, 16, 10_000);
        bytes32 id = watchedUnder(BUYER_KEY, terms, RATE);
        setAside(buyer, SLOT_RENT);
        uint64 slot = endSlot();
        addValidators(1);
        payAs(validator(0), id, findingOf(id, slot, 16, 0, 16, true));
        assertEq(fundsOf(buyer), 0, "what the terms say");
    }

    function test_a_sample_whose_quorum_leads_by_25_seats_earns_what_its_terms_say() public {
        addValidators(12);
        assertEq(costOf(25, 26, 10_000), SLOT_RENT / 100 / 26 * 25, "a lead of 24");
        assertEq(costOf(26, 27, 10_000), SLOT_RENT / 27 * 26, "a lead of 25");
    }

    function test_pay_is_in_coins_whatever_the_token() public {
        token = CloudToken(address(new DividedToken(6)));
        market = deploy(token, defaultParams(), SALT);
        validators = Validators2(deployWith("Validators2", abi.encode(market, firstValidators)));
        sla = Sla2(deployWith("Sla2", abi.encode(market, validators)));
        addValidators(3);
        fund(buyer, 10_000e6);
        fund(provider, 10e6);
        bytes32 id = watched(3600);
        setAside(buyer, 1e6);
        uint64 slot = endSlot();
        payAs(seated(id, slot, 71, 0), id, ISla.Finding(slot, votes(id, slot, 3, true)));
        assertEq(fundsOf(buyer), 1e6 - 6000, "a hundredth of 0.6 tokens");
    }
}
