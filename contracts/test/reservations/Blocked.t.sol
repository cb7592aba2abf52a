// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IReservations } from "../../src/reservations/IReservations.sol";
import { BlockingToken } from "../payments/BlockingToken.sol";
import { ReservationsFixture } from "./ReservationsFixture.sol";

/// @title Reservations in a token that is paused, or blocks one of the parties
/// @dev The buyer holds two units of all hours. Tests begin with hour 0.
contract ReservationsBlockedTest is ReservationsFixture {
    uint256 private constant COST = 20 * uint256(PRICE);

    BlockingToken private blocking;
    uint64 private id;

    function setUp() public override {
        super.setUp();
        blocking = new BlockingToken();
        useToken(address(blocking));
        issue(usualTerms());
        id = uint64(buy(0, LENGTH, 2));
        VM.warp(BEGIN);
    }

    function refused() private pure returns (bytes memory) {
        return abi.encodePacked(BlockingToken.Refused.selector);
    }

    function overdue(Trade memory t) private returns (bytes32 bid) {
        bid = redeem(id, 2, t);
        VM.warp(block.timestamp + ANSWER_WITHIN + 1);
    }

    /// @dev The first call changes no balance, and the second one says why.
    function assertSecures(bytes32 bid) private {
        reservations.refund(bid);
        assertEq(escrowed(), ALL_BOND + COST, "nothing is paid");
        refuse(stranger, abi.encodeCall(IReservations.refund, (bid)), refused());
        bytes memory inUse = abi.encodeWithSelector(IReservations.InUse.selector, bid);
        refuse(buyer, abi.encodeCall(IReservations.release, (bid)), inUse);
    }

    function assertRefundsAll(bytes32 bid) private {
        expectEvent();
        emit IReservations.Refunded(buyer, bid, id, 2, COST, 20 * UNIT_BOND);
        reservations.refund(bid);
        assertEq(token.balanceOf(buyer), WALLET, "refunded");
        assertEq(token.balanceOf(DEAD), 20 * UNIT_BOND, "burned");
        assertEq(reservations.redemptionsOf(provider, 0, 9).length, 0, "open redemptions");
    }

    function test_hours_are_given_back_to_a_blocked_provider_whose_bond_waits_for_one_claim() public {
        blocking.setBlocked(provider, true);
        // Three quarters of 9,000,027.
        uint256 coins = 6_750_020;
        for (uint256 i = 0; i < 2; ++i) {
            expectEvent();
            emit IReservations.Returned(buyer, provider, span(1, LENGTH), 1, coins, 0);
            send(buyer, abi.encodeCall(IReservations.giveBack, (id, 1)));
        }
        assertEq(token.balanceOf(buyer), WALLET - COST + 2 * coins, "returned");

        VM.warp(hourStart(1) + CLAIM_AFTER);
        refuse(stranger, abi.encodeCall(IReservations.claim, (1)), refused());
        blocking.setBlocked(provider, false);
        expectEvent();
        emit IReservations.Claimed(provider, 1, 2 * PRICE - 20_001, 20_001, (UNITS + 18) * UNIT_BOND);
        reservations.claim(1);
        assertPaysOut();
        assertEq(token.balanceOf(provider), WALLET + 2 * PRICE - 20_001, "all of its bond, and one hour's pay");
    }

    function test_a_blocked_provider_takes_its_hours_off_sale() public {
        blocking.setBlocked(provider, true);
        expectEvent();
        emit IReservations.Retired(provider, id, 3, 0);
        send(provider, abi.encodeCall(IReservations.retire, (id, 3)));
        assertEq(idsHeld(address(reservations)), 0, "on sale");
        assertEq(reservations.unitsOwed(1), 2, "units owed");
        blocking.setBlocked(provider, false);
        assertPaysOut();
    }

    function test_a_blocked_provider_stops_no_refund() public {
        blocking.setBlocked(provider, true);
        assertRefundsAll(overdue(reservedTrade()));
    }

    function test_a_refund_that_was_due_in_a_pause_is_safe_from_the_claim_after_it() public {
        bytes32 bid = overdue(reservedTrade());
        blocking.setPaused(true);
        assertSecures(bid);
        VM.warp(hourStart(LENGTH) + CLAIM_AFTER);
        blocking.setPaused(false);
        reservations.claim(1);
        assertRefundsAll(bid);
        assertEq(escrowed(), 0, "left behind");
    }

    function test_a_blocked_holder_is_refunded_later_and_once() public {
        Trade memory t = reservedTrade();
        bytes32 bid = overdue(t);
        blocking.setBlocked(buyer, true);
        assertSecures(bid);
        blocking.setBlocked(buyer, false);
        assertRefundsAll(bid);

        redeem(buy(1, LENGTH, 1), 1, t);
        bytes memory early = abi.encodeWithSelector(IReservations.NoDefault.selector, bid, block.timestamp + 1 hours);
        refuse(buyer, abi.encodeCall(IReservations.refund, (bid)), early);
    }

    function test_a_refund_of_nothing_needs_no_transfer() public {
        bytes32 bid = overdue(reservedTrade());
        assertPaysOut();
        blocking.setPaused(true);
        reservations.refund(bid);
        assertEq(reservations.redemptionOf(bid).holder, address(0), "closed");
    }

    function test_hours_are_served_during_a_pause_and_none_is_given_back_for_nothing() public {
        blocking.setPaused(true);
        Trade memory t = reservedTrade();
        redeem(id, 1, t);
        serve(t);
        refuse(buyer, abi.encodeCall(IReservations.giveBack, (id, 1)), refused());
        assertHolds(buyer, id, 1);
    }

    function test_a_sale_between_parties_of_which_one_is_blocked_moves_nothing() public {
        address[2] memory parties = [buyer, stranger];
        for (uint256 i = 0; i < 2; ++i) {
            blocking.setBlocked(parties[i], true);
            refuse(stranger, filling(saleOf(id, 0, LENGTH, 1), 1), refused());
            blocking.setBlocked(parties[i], false);
        }
        blocking.setBlocked(stranger, true);
        refuse(stranger, abi.encodeCall(IReservations.buy, (id, 0, LENGTH, 1)), refused());
        assertHolds(buyer, id, 2);
    }
}
