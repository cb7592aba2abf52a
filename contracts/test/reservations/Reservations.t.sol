// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IMarket } from "../../src/market/interfaces/IMarket.sol";
import { IReservations } from "../../src/reservations/IReservations.sol";
import { ReservationsFixture } from "./ReservationsFixture.sol";

/// @dev The buyer holds two units of the hours 2 to 8. Tests begin in the middle of hour 3.
contract ReservationsRedemptionTest is ReservationsFixture {
    uint64 private constant NOW = BEGIN + 3.5 hours;
    uint256 private constant DEADLINE = NOW + ANSWER_WITHIN;
    uint256 private constant LEFT = WALLET - 12 * PRICE;

    uint64 private id;
    /// @dev Of the latest redemption.
    bytes32 private bid;

    function setUp() public override {
        super.setUp();
        issue(usualTerms());
        id = uint64(buy(2, 8, 2));
        VM.warp(NOW);
    }

    function redeemed() private returns (Trade memory t) {
        t = reservedTrade();
        bid = redeem(id, 2, t);
    }

    function redeeming(uint32 units, Trade memory t) private view returns (bytes memory) {
        return abi.encodeCall(IReservations.redeem, (id, units, t.bid));
    }

    function answering() private view returns (bytes memory) {
        return abi.encodeCall(IReservations.answer, (bid));
    }

    function releasing() private view returns (bytes memory) {
        return abi.encodeCall(IReservations.release, (bid));
    }

    function refunding() private view returns (bytes memory) {
        return abi.encodeCall(IReservations.refund, (bid));
    }

    function givingBack(uint32 units) private view returns (bytes memory) {
        return abi.encodeCall(IReservations.giveBack, (id, units));
    }

    function assertInUse() private {
        refuse(buyer, releasing(), abi.encodeWithSelector(IReservations.InUse.selector, bid));
    }

    function assertNoRefundAt(uint256 moment) private {
        VM.warp(moment);
        refuse(buyer, refunding(), abi.encodeWithSelector(IReservations.NoDefault.selector, bid, DEADLINE));
    }

    function assertClosed() private {
        assertEq(reservations.redemptionOf(bid).holder, address(0), "holder");
        assertEq(reservations.redemptionsOf(buyer, 0, 9).length, 0, "the holder's list");
        assertEq(reservations.redemptionsOf(provider, 0, 9).length, 0, "the provider's list");
        bytes memory none = abi.encodeWithSelector(IReservations.NoRedemption.selector, bid);
        refuse(buyer, releasing(), none);
        refuse(buyer, refunding(), none);
        refuse(provider, answering(), none);
    }

    function assertReleases() private {
        expectEvent();
        emit IReservations.Released(bid);
        send(buyer, releasing());
        assertHolds(buyer, id, 2);
        assertClosed();
    }

    function assertRefundsAt(uint256 moment, uint256 unitHours) private {
        VM.warp(moment);
        uint256 burned = token.balanceOf(DEAD);
        expectEvent();
        emit IReservations.Refunded(buyer, bid, id, 2, unitHours * PRICE, unitHours * UNIT_BOND);
        send(stranger, refunding());
        assertEq(token.balanceOf(buyer), LEFT + unitHours * PRICE, "refunded");
        assertEq(token.balanceOf(DEAD), burned + unitHours * UNIT_BOND, "burned");
        assertEq(idsHeld(buyer), 0, "tokens");
        assertClosed();
    }

    // ---------------------------------------------------------------------------------------------------- redeem

    function test_a_redemption_sets_tokens_aside_for_a_bid() public {
        Trade memory t = reservedTrade();
        bid = t.accept.bid;
        expectEvent();
        emit IReservations.Redeemed(bid, buyer, provider, id, 1);
        assertEq(redeem(id, 1, t), bid, "digest");
        assertHolds(buyer, id, 1);
        assertEq(idsHeld(buyer), 1, "no remainder");
        bytes32 wanted = keccak256(abi.encode(IReservations.Redemption(bid, buyer, id, 1, NOW, NOW + 600, false)));
        assertEq(keccak256(abi.encode(reservations.redemptionOf(bid))), wanted, "redemption");
        assertEq(keccak256(abi.encode(reservations.redemptionsOf(buyer, 0, 9)[0])), wanted, "the holder's list");
        bytes32 second = redeem(id, 1, reservedTrade());
        assertEq(reservations.redemptionsOf(provider, 0, 1).length, 1, "the provider's first page");
        assertEq(reservations.redemptionsOf(provider, 1, 9)[0].bid, second, "its second page");
        assertEq(reservations.redemptionsOf(provider, 3, 9).length, 0, "beyond the end");
    }

    function test_tokens_are_redeemed_and_given_back_only_in_their_hours() public {
        bytes memory notCurrent = abi.encodeWithSelector(IReservations.NotCurrent.selector, id);
        uint256[2] memory outside = [hourStart(2) - 1, hourStart(8)];
        for (uint256 i = 0; i < 2; ++i) {
            VM.warp(outside[i]);
            refuse(buyer, redeeming(1, reservedTrade()), notCurrent);
            refuse(buyer, givingBack(1), notCurrent);
        }
        VM.warp(hourStart(2));
        redeem(id, 1, reservedTrade());
        VM.warp(hourStart(8) - 1);
        redeem(id, 1, reservedTrade());
    }

    function test_hour_0_is_not_current_before_the_start() public {
        VM.warp(BEGIN - 1);
        id = uint64(buy(0, 1, 1));
        refuse(buyer, redeeming(1, reservedTrade()), abi.encodeWithSelector(IReservations.NotCurrent.selector, id));
        VM.warp(BEGIN);
        redeem(id, 1, reservedTrade());
    }

    function test_the_bid_is_the_callers_names_the_provider_and_is_new() public {
        Trade memory t = reservedTrade();
        refuse(stranger, redeeming(1, t), abi.encodeWithSelector(IReservations.BidUnfit.selector, t.accept.bid));
        refuse(buyer, redeeming(0, t), badPiece(id, 3, 8, 0));
        redeem(id, 1, t);
        address[3] memory named = [provider, stranger, address(0)];
        for (uint256 i = 0; i < 3; ++i) {
            t.bid.provider = named[i];
            resign(t);
            refuse(buyer, redeeming(1, t), abi.encodeWithSelector(IReservations.BidUnfit.selector, t.accept.bid));
        }
    }

    function test_redeemed_tokens_cannot_be_used_again_or_sold() public {
        serve(redeemed());
        bytes memory gone = tooFew(buyer, 0, 1, id);
        refuse(buyer, redeeming(1, reservedTrade()), gone);
        refuse(buyer, givingBack(1), gone);
        refuse(buyer, abi.encodeCall(IReservations.split, (id, 5, 1)), gone);
        refuse(buyer, abi.encodeCall(reservations.safeTransferFrom, (buyer, stranger, id, 1, "")), gone);
        refuse(stranger, filling(saleOf(id, 5, 8, 1), 1), gone);
        assertEq(reservations.fillable(saleOf(id, 5, 8, 1)), 0, "fillable");
    }

    // ---------------------------------------------------------------------------------------------------- answer

    function test_the_provider_or_its_operator_answers_within_an_hour() public {
        assertEq(reservations.ANSWER_WITHIN(), ANSWER_WITHIN, "constant");
        redeemed();
        refuse(operator, answering(), abi.encodeWithSelector(IReservations.NotIssuer.selector, operator, provider));
        VM.prank(provider);
        market.setOperator(operator, true);
        VM.warp(DEADLINE);
        expectEvent();
        emit IReservations.Answered(bid);
        send(operator, answering());
        assertTrue(reservations.redemptionOf(bid).answered, "answered");
        assertNoRefundAt(DEADLINE + 1);
    }

    function test_a_holder_that_cancels_gets_no_refund_from_a_provider_that_answers() public {
        cancel(redeemed().bid);
        send(provider, answering());
        assertNoRefundAt(DEADLINE + 1);
        assertReleases();
    }

    function test_a_bid_that_is_redeemed_again_has_a_new_deadline_and_needs_a_new_answer() public {
        Trade memory t = redeemed();
        cancel(t.bid);
        send(provider, answering());
        VM.warp(DEADLINE + 1);
        assertReleases();
        redeem(id, 2, t);
        uint256 deadline = block.timestamp + ANSWER_WITHIN;
        refuse(buyer, refunding(), abi.encodeWithSelector(IReservations.NoDefault.selector, bid, deadline));
        assertRefundsAt(deadline + 1, 8);
    }

    // --------------------------------------------------------------------------------------------------- release

    function test_tokens_are_in_use_until_their_lease_has_ended() public {
        Trade memory t = redeemed();
        assertInUse();
        settle(t);
        assertInUse();
        VM.prank(provider);
        market.activate(bid);
        assertNoRefundAt(NOW + DURATION + HOLD);
        assertInUse();
        market.finish(bid);
        assertNoRefundAt(block.timestamp);
        refuse(provider, releasing(), abi.encodeWithSelector(IReservations.NotHolder.selector, provider, buyer));
        assertReleases();
        serve(redeemed());
        assertPaysOut();
    }

    function test_a_holder_that_closes_gets_tokens_and_no_refund() public {
        serve(redeemed());
        VM.prank(buyer);
        market.close(bid);
        assertNoRefundAt(DEADLINE + 1);
        assertReleases();
    }

    function test_a_holder_that_rejects_gets_tokens_and_no_refund() public {
        serve(redeemed());
        VM.prank(buyer);
        market.reject(bid);
        assertNoRefundAt(DEADLINE + 1);
        assertReleases();
    }

    function test_a_providers_close_frees_the_tokens() public {
        serve(redeemed());
        VM.prank(provider);
        market.providerClose(bid);
        assertNoRefundAt(DEADLINE + 1);
        assertReleases();
    }

    function test_an_opened_lease_holds_its_tokens_until_it_is_aborted() public {
        settle(redeemed());
        VM.warp(NOW + 601);
        assertInUse();
        market.abort(bid);
        assertReleases();
    }

    function test_a_bid_holds_its_tokens_through_its_last_second() public {
        redeemed();
        VM.warp(NOW + 600);
        assertInUse();
        VM.warp(NOW + 601);
        assertReleases();
    }

    function test_tokens_whose_hours_are_over_do_not_come_back() public {
        bytes32 first = redeem(id, 1, reservedTrade());
        bid = redeem(id, 1, reservedTrade());
        VM.warp(hourStart(8) - 1);
        send(buyer, abi.encodeCall(IReservations.release, (first)));
        VM.warp(hourStart(8));
        send(buyer, releasing());
        assertHolds(buyer, id, 1);
        assertClosed();
    }

    // ---------------------------------------------------------------------------------------------------- refund

    function test_silence_refunds_the_hours_from_the_redemption_on_and_burns_their_bond() public {
        redeemed();
        assertNoRefundAt(DEADLINE);
        VM.warp(DEADLINE + 1);
        refuse(provider, answering(), abi.encodeWithSelector(IReservations.AnswerLate.selector, DEADLINE));
        assertRefundsAt(DEADLINE + 1, 10);
        assertEq(reservations.seriesOf(1).voided, 1, "voided");
        assertPaysOut();
        assertEq(token.balanceOf(provider), WALLET - 10 * UNIT_BOND + 2 * PRICE - 20_001, "paid for hour 2 only");
    }

    function test_a_redemption_with_time_for_the_shortest_lease_needs_an_answer() public {
        VM.warp(hourStart(8) - SHORTEST_LEASE);
        redeemed();
        assertRefundsAt(block.timestamp + ANSWER_WITHIN + 1, 2);
    }

    function test_a_served_hour_is_not_refunded_for_a_redemption_in_which_no_lease_fits() public {
        serve(redeemed());
        VM.warp(hourStart(8) - SHORTEST_LEASE + 1);
        VM.prank(buyer);
        market.close(bid);
        assertReleases();
        redeemed();
        uint256 deadline = block.timestamp + ANSWER_WITHIN;
        VM.warp(deadline + 1);
        refuse(buyer, refunding(), abi.encodeWithSelector(IReservations.NoDefault.selector, bid, deadline));
        send(buyer, releasing());
        assertClosed();
        assertPaysOut();
    }

    function test_the_last_second_of_an_hour_is_refunded_if_later_hours_follow() public {
        VM.warp(hourStart(7) - 1);
        redeemed();
        assertRefundsAt(block.timestamp + ANSWER_WITHIN + 1, 4);
    }

    function test_settling_is_no_answer() public {
        settle(redeemed());
        assertRefundsAt(DEADLINE + 1, 10);
    }

    function test_aborting_is_no_answer() public {
        settle(redeemed());
        VM.prank(provider);
        market.abort(bid);
        assertRefundsAt(DEADLINE + 1, 10);
    }

    function test_a_cancelled_bid_needs_an_answer_too() public {
        cancel(redeemed().bid);
        assertRefundsAt(DEADLINE + 1, 10);
    }

    function test_a_silent_provider_cannot_escape_by_retiring_or_claiming() public {
        redeemed();
        send(provider, abi.encodeCall(IReservations.retire, (span(0, 10), 3)));
        refuse(provider, abi.encodeCall(IReservations.retire, (id, 2)), tooFew(address(reservations), 0, 2, id));
        VM.warp(hourStart(4) + CLAIM_AFTER - 1);
        reservations.claim(1);
        assertRefundsAt(block.timestamp, 10);
        assertPaysOut();
    }

    /// @dev The Market does not keep the time of an activation. A holder rules this out with a short-lived bid.
    function test_a_late_activation_counts_where_the_bid_still_allows_it() public {
        Trade memory t = reservedTrade();
        (t.bid.validUntil, t.accept.settleBy) = (NOW + 2 hours, uint64(DEADLINE + 1));
        resign(t);
        bid = redeem(id, 2, t);
        VM.warp(DEADLINE + 1);
        serve(t);
        assertNoRefundAt(DEADLINE + 1);
    }

    function test_a_bid_of_half_an_hour_cannot_be_activated_late() public {
        Trade memory t = reservedTrade();
        (t.bid.validUntil, t.accept.settleBy, t.accept.activateWithin) = (NOW + 1800, NOW + 1800, 1800);
        resign(t);
        bid = redeem(id, 2, t);
        VM.warp(NOW + 1800);
        settle(t);
        VM.warp(DEADLINE + 1);
        VM.prank(provider);
        VM.expectRevert(abi.encodeWithSelector(IMarket.ActivationLate.selector, DEADLINE, DEADLINE + 1));
        market.activate(bid);
        assertRefundsAt(DEADLINE + 1, 10);
    }

    function test_claimed_hours_are_not_refunded() public {
        redeemed();
        VM.warp(hourStart(7) + CLAIM_AFTER);
        reservations.claim(1);
        assertRefundsAt(block.timestamp, 2);
        assertPaysOut();
    }

    function test_a_refund_after_the_last_claim_only_closes_the_redemption() public {
        redeemed();
        assertPaysOut();
        assertRefundsAt(block.timestamp, 0);
    }

    // ------------------------------------------------------------------------------------------------- give back

    function test_later_hours_are_given_back_for_a_part_of_their_price() public {
        // Three quarters of 4,000,012.
        uint256 coins = 3_000_009;
        expectEvent();
        emit IReservations.Returned(buyer, provider, span(4, 8), 1, coins, 4 * UNIT_BOND);
        send(buyer, givingBack(1));
        assertEq(token.balanceOf(buyer), LEFT + coins, "returned");
        assertEq(token.balanceOf(DEAD), 4 * PRICE - coins, "burned");
        assertEq(token.balanceOf(provider), WALLET - ALL_BOND + 4 * UNIT_BOND, "their bond");
        assertHolds(buyer, span(2, 4), 1);
        assertHolds(buyer, id, 1);
        assertPaysOut();
    }

    function test_the_current_hour_cannot_be_given_back() public {
        refuse(buyer, givingBack(0), badPiece(id, 4, 8, 0));
        VM.warp(hourStart(7) - 1);
        send(buyer, givingBack(1));
        assertEq(token.balanceOf(buyer), LEFT + 750_002, "rounded down");
        VM.warp(hourStart(7));
        refuse(buyer, givingBack(1), badPiece(id, 8, 8, 1));
    }

    function test_an_hour_that_was_given_back_is_not_refunded_too() public {
        send(buyer, givingBack(2));
        uint256 before = token.balanceOf(buyer);
        bid = redeem(span(2, 4), 2, reservedTrade());
        VM.warp(DEADLINE + 1);
        send(buyer, refunding());
        assertEq(token.balanceOf(buyer), before + 2 * PRICE, "hour 3 only");
        assertPaysOut();
    }
}
