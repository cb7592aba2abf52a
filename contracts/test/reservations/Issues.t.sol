// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IERC20Errors } from "@openzeppelin/contracts/interfaces/draft-IERC6093.sol";

import { IReservations } from "../../src/reservations/IReservations.sol";
import { ReservationsFixture } from "./ReservationsFixture.sol";

contract ReservationsIssueTest is ReservationsFixture {
    function refuseTerms(IReservations.Terms memory terms) private {
        bytes memory call = abi.encodeCall(IReservations.issue, (terms));
        refuse(provider, call, abi.encodePacked(IReservations.TermsInvalid.selector));
    }

    function test_an_issue_locks_the_bond_and_puts_all_hours_on_sale() public {
        expectEvent();
        emit IReservations.Issued(provider, 1, ALL_BOND);
        assertEq(issue(usualTerms()), 1, "number");
        assertEq(escrowed(), ALL_BOND, "locked");
        assertEq(token.balanceOf(provider), WALLET - ALL_BOND, "the provider's wallet");
        assertHolds(address(reservations), span(0, LENGTH), UNITS);
        assertEq(reservations.unitsOwed(1), UNITS, "owed");
        IReservations.SeriesView memory wanted = IReservations.SeriesView(1, provider, 0, 0, usualTerms());
        assertEq(keccak256(abi.encode(reservations.seriesOf(1))), keccak256(abi.encode(wanted)), "series");
    }

    function test_the_start_is_less_than_an_hour_ago_and_at_most_366_days_ahead() public {
        IReservations.Terms memory terms = usualTerms();
        terms.start = START - 1 hours;
        refuseTerms(terms);
        terms.start += 1;
        issue(terms);
        terms.start = START + 366 days;
        issue(terms);
        terms.start += 1;
        refuseTerms(terms);
        terms.start = type(uint64).max;
        refuseTerms(terms);
    }

    function test_a_series_has_some_units_for_1_to_8784_hours() public {
        IReservations.Terms memory terms = usualTerms();
        terms.units = 0;
        refuseTerms(terms);
        (terms.units, terms.length) = (1, 0);
        refuseTerms(terms);
        terms.length = 1;
        issue(terms);
        terms.length = 8784;
        issue(terms);
        terms.length = 8785;
        refuseTerms(terms);
    }

    function test_a_series_has_a_price_and_a_tenth_of_it_as_bond() public {
        IReservations.Terms memory terms = usualTerms();
        terms.price = 0;
        refuseTerms(terms);
        terms.price = 10 * UNIT_BOND;
        issue(terms);
        terms.price += 1;
        refuseTerms(terms);
    }

    function test_returns_and_traits_are_bounded() public {
        IReservations.Terms memory terms = usualTerms();
        (terms.returnBps, terms.traits) = (10_000, string(new bytes(2080)));
        issue(terms);
        terms.returnBps = 10_001;
        refuseTerms(terms);
        (terms.returnBps, terms.traits) = (0, string(new bytes(2081)));
        refuseTerms(terms);
    }

    function test_the_largest_bond_does_not_wrap_around() public {
        IReservations.Terms memory terms = usualTerms();
        (terms.units, terms.length, terms.bond) = (type(uint32).max, 8784, type(uint96).max);
        uint256 bond = (2 ** 32 - 1) * 8784 * (2 ** 96 - 1);
        refuse(
            provider,
            abi.encodeCall(IReservations.issue, (terms)),
            abi.encodeWithSelector(IERC20Errors.ERC20InsufficientBalance.selector, provider, WALLET, bond)
        );
    }

    function test_the_maximum_of_units_is_paid_out() public {
        IReservations.Terms memory terms = usualTerms();
        (terms.units, terms.price, terms.bond) = (type(uint32).max, 1, 1);
        token.transfer(provider, 1 ether);
        token.transfer(buyer, 1 ether);
        issue(terms);
        buy(0, LENGTH, type(uint32).max);
        assertEq(reservations.unitsOwed(1), type(uint32).max, "owed");
        assertPaysOut();
    }

    function test_an_unknown_series_is_empty() public {
        assertEq(reservations.seriesOf(1).number, 0, "number");
        assertEq(reservations.unitsOwed(1), 0, "owed");
        refuse(buyer, abi.encodeCall(IReservations.claim, (1)), abi.encodePacked(IReservations.NoHourToClaim.selector));
    }

    function test_a_providers_series_are_paged_oldest_first() public {
        issue(usualTerms());
        send(stranger, abi.encodeCall(IReservations.issue, (usualTerms())));
        issue(usualTerms());
        issue(usualTerms());
        assertEq(reservations.issuedBy(provider, 0, type(uint256).max).length, 3, "all");
        assertEq(reservations.issuedBy(provider, 0, 1).length, 1, "the first page");
        IReservations.SeriesView[] memory page = reservations.issuedBy(provider, 1, 5);
        assertTrue(page.length == 2 && page[0].number == 3 && page[1].number == 4, "the last page");
        assertEq(reservations.issuedBy(provider, type(uint256).max, 5).length, 0, "beyond the end");
    }

    function test_an_accounts_first_block_is_that_of_its_first_issue_or_token() public {
        for (uint256 number = 7; number < 20; number += 10) {
            VM.roll(number);
            issue(usualTerms());
            VM.roll(number + 1);
            uint256 id = buy(0, LENGTH, 1);
            VM.roll(number + 2);
            send(buyer, abi.encodeCall(reservations.safeTransferFrom, (buyer, stranger, id, 1, "")));
        }
        send(stranger, abi.encodeCall(IReservations.split, (span(0, LENGTH), 1, 1)));
        assertEq(reservations.firstBlockOf(provider), 7, "by an issue");
        assertEq(reservations.firstBlockOf(buyer), 8, "by a purchase");
        assertEq(reservations.firstBlockOf(stranger), 9, "by a transfer");
        assertEq(reservations.firstBlockOf(operator), 0, "never");
        assertEq(reservations.firstBlockOf(address(0)), 0, "a burn has no receiver");
    }

    function test_a_claim_pays_at_most_744_hours() public {
        IReservations.Terms memory terms = usualTerms();
        (terms.length, terms.units) = (745, 1);
        issue(terms);
        VM.warp(hourStart(745) + CLAIM_AFTER);
        reservations.claim(1);
        assertEq(escrowed(), UNIT_BOND, "one hour is left");
        reservations.claim(1);
        assertEq(token.balanceOf(provider), WALLET, "the whole bond");
    }
}

contract ReservationsSeriesTest is ReservationsFixture {
    function setUp() public override {
        super.setUp();
        issue(usualTerms());
    }

    function refuseBuy(uint256 id, uint16 from, uint16 until, uint32 units, bytes memory wanted) private {
        refuse(buyer, abi.encodeCall(IReservations.buy, (id, from, until, units)), wanted);
    }

    function retire(uint256 id, uint32 units) private {
        send(provider, abi.encodeCall(IReservations.retire, (id, units)));
    }

    function refuseClaim() private {
        refuse(buyer, abi.encodeCall(IReservations.claim, (1)), abi.encodePacked(IReservations.NoHourToClaim.selector));
    }

    function test_a_purchase_leaves_the_other_hours_on_sale() public {
        expectEvent();
        emit IReservations.Bought(buyer, address(reservations), span(3, 7), 2, 8 * PRICE);
        assertEq(buy(3, 7, 2), span(3, 7), "id");
        assertHolds(buyer, span(3, 7), 2);
        assertHolds(address(reservations), span(0, 3), 2);
        assertHolds(address(reservations), span(7, 10), 2);
        assertHolds(address(reservations), span(0, 10), 3);
        assertEq(token.balanceOf(buyer), WALLET - 8 * PRICE, "paid");
        assertEq(reservations.seriesOf(1).voided, 0, "voided");
        assertPaysOut();
    }

    function test_a_purchase_of_everything_leaves_nothing_on_sale() public {
        buy(0, LENGTH, UNITS);
        assertEq(idsHeld(address(reservations)), 0, "on sale");
        refuseBuy(span(0, 10), 0, 10, 1, tooFew(address(reservations), 0, 1, span(0, 10)));
    }

    function test_the_current_hour_is_paid_in_full_and_earlier_ones_are_left_out() public {
        VM.warp(hourStart(3) - 1);
        assertEq(buy(0, 10, 1), span(2, 10), "in the last second of hour 2");
        VM.warp(hourStart(3));
        assertEq(buy(0, 10, 1), span(3, 10), "in the first second of hour 3");
        assertEq(token.balanceOf(buyer), WALLET - 15 * PRICE, "paid");
        assertEq(idsHeld(address(reservations)), 1, "past hours are not on sale");
        buy(4, 10, 1);
        assertHolds(address(reservations), span(0, 4), 1);
        assertPaysOut();
    }

    function test_a_purchase_needs_units_and_hours_that_the_token_has() public {
        buy(0, 3, 1);
        uint256 id = span(3, 10);
        refuseBuy(id, 3, 10, 0, badPiece(id, 3, 10, 0));
        refuseBuy(id, 2, 10, 1, badPiece(id, 2, 10, 1));
        refuseBuy(id, 3, 11, 1, badPiece(id, 3, 11, 1));
        refuseBuy(id, 5, 5, 1, badPiece(id, 5, 5, 1));
        refuseBuy(id, 6, 5, 1, badPiece(id, 6, 5, 1));
        refuseBuy(id, 3, 10, 2, tooFew(address(reservations), 1, 2, id));
        refuseBuy(id + 2 ** 64, 3, 10, 1, badPiece(id + 2 ** 64, block.timestamp / 1 hours, 10, 1));
        VM.warp(hourStart(10));
        refuseBuy(id, 3, 10, 1, badPiece(id, 10, 10, 1));
    }

    function test_retired_tokens_return_their_bond() public {
        expectEvent();
        emit IReservations.Retired(provider, span(0, 10), 2, 20 * UNIT_BOND);
        retire(span(0, 10), 2);
        assertEq(token.balanceOf(provider), WALLET - 30 * UNIT_BOND, "the provider's wallet");
        assertHolds(address(reservations), span(0, 10), 3);
        assertEq(reservations.seriesOf(1).voided, 1, "voided");
        assertEq(reservations.unitsOwed(1), 3, "owed");
        assertPaysOut();
    }

    function test_only_the_provider_retires_and_only_what_is_unsold() public {
        buy(0, 10, 2);
        bytes memory call = abi.encodeCall(IReservations.retire, (span(0, 10), 4));
        refuse(buyer, call, abi.encodeWithSelector(IReservations.NotIssuer.selector, buyer, provider));
        refuse(provider, call, tooFew(address(reservations), 3, 4, span(0, 10)));
    }

    function test_the_bond_of_a_claimed_hour_is_not_returned_again() public {
        VM.warp(hourStart(4) + CLAIM_AFTER);
        reservations.claim(1);
        retire(span(0, 10), 1);
        assertEq(escrowed(), 6 * 4 * UNIT_BOND, "six hours of four units");
        assertPaysOut();
        retire(span(0, 10), 4);
        assertEq(token.balanceOf(provider), WALLET, "the bond, once");
        assertEq(reservations.seriesOf(1).voided, 1, "nothing more was voided");
    }

    function test_units_owed_are_the_maximum_from_the_current_hour_on() public {
        buy(2, 4, 3);
        retire(span(0, 2), 3);
        retire(span(4, 10), 3);
        assertEq(reservations.unitsOwed(1), 5, "before the start");
        VM.warp(hourStart(4) - 1);
        assertEq(reservations.unitsOwed(1), 5, "in the last sold hour");
        VM.warp(hourStart(4));
        assertEq(reservations.unitsOwed(1), 2, "after it");
        VM.warp(hourStart(10));
        assertEq(reservations.unitsOwed(1), 0, "after the end");
    }

    function test_an_hour_is_claimed_once_a_day_after_its_end() public {
        assertEq(reservations.CLAIM_AFTER(), CLAIM_AFTER, "constant");
        buy(0, 2, 2);
        refuseClaim();
        VM.warp(hourStart(1) + CLAIM_AFTER - 1);
        refuseClaim();
        VM.warp(hourStart(1) + CLAIM_AFTER);
        // A hundredth of 2,000,006, rounded up.
        uint256 fee = 20_001;
        expectEvent();
        emit IReservations.Claimed(provider, 1, 2 * PRICE - fee, fee, 5 * UNIT_BOND);
        send(stranger, abi.encodeCall(IReservations.claim, (1)));
        assertEq(token.balanceOf(provider), WALLET - 45 * UNIT_BOND + 2 * PRICE - fee, "pay and bond");
        assertEq(token.balanceOf(DEAD), fee, "burned");
        assertEq(reservations.seriesOf(1).claimed, 1, "claimed");
        refuseClaim();
        assertPaysOut();
        VM.warp(block.timestamp + 365 days);
        refuseClaim();
    }
}
