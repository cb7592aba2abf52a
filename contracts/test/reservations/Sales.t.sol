// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IReservations } from "../../src/reservations/IReservations.sol";
import { ReservationsFixture } from "./ReservationsFixture.sol";

/// @dev The buyer holds four units of the hours 2 to 8, and sells them to the stranger.
contract ReservationsSalesTest is ReservationsFixture {
    uint64 private id;

    function setUp() public override {
        super.setUp();
        issue(usualTerms());
        id = uint64(buy(2, 8, 4));
    }

    function soldOut(uint256 left) private pure returns (bytes memory) {
        return abi.encodeWithSelector(IReservations.SoldOut.selector, left);
    }

    function refuseFill(IReservations.Sale memory sale, bytes memory wanted) private {
        assertEq(reservations.fillable(sale), 0, "fillable");
        refuse(stranger, filling(sale, 1), wanted);
    }

    function test_a_split_replaces_tokens_by_their_two_parts() public {
        send(buyer, abi.encodeCall(IReservations.split, (id, 3, 1)));
        send(buyer, abi.encodeCall(IReservations.split, (id, 7, 2)));
        assertHolds(buyer, id, 1);
        assertHolds(buyer, span(2, 3), 1);
        assertHolds(buyer, span(3, 8), 1);
        assertHolds(buyer, span(2, 7), 2);
        assertHolds(buyer, span(7, 8), 2);
        assertEq(idsHeld(buyer), 5, "ids");
    }

    function test_a_split_needs_own_tokens_and_an_inner_hour() public {
        uint16[4] memory outer = [uint16(1), 2, 8, 9];
        for (uint256 i = 0; i < outer.length; ++i) {
            refuse(buyer, abi.encodeCall(IReservations.split, (id, outer[i], 1)), badPiece(id, outer[i], 8, 1));
        }
        refuse(buyer, abi.encodeCall(IReservations.split, (id, 4, 0)), badPiece(id, 4, 8, 0));
        refuse(stranger, abi.encodeCall(IReservations.split, (id, 4, 1)), tooFew(stranger, 0, 1, id));
    }

    function test_a_fill_pays_the_seller_who_keeps_the_other_hours() public {
        IReservations.Sale memory sale = saleOf(id, 3, 6, 2);
        assertEq(reservations.saleDigest(sale), digestOf(sale), "digest");
        (uint256 before, bytes memory call) = (escrowed(), filling(sale, 2));
        expectEvent();
        emit IReservations.Bought(stranger, buyer, span(3, 6), 2, 6 * 700);
        assertEq(abi.decode(send(stranger, call), (uint256)), span(3, 6), "id");
        assertHolds(stranger, span(3, 6), 2);
        assertHolds(buyer, span(2, 3), 2);
        assertHolds(buyer, span(6, 8), 2);
        assertHolds(buyer, id, 2);
        assertEq(token.balanceOf(stranger), WALLET - 6 * 700, "paid");
        assertEq(token.balanceOf(buyer), WALLET - 24 * PRICE + 6 * 700, "received");
        assertEq(escrowed(), before, "the series' money");
        assertPaysOut();
    }

    function test_an_order_is_filled_in_parts_up_to_its_units() public {
        IReservations.Sale memory sale = saleOf(id, 2, 8, 3);
        refuse(stranger, filling(sale, 0), badPiece(id, 2, 8, 0));
        fill(sale, 1);
        assertEq(reservations.fillable(sale), 2, "fillable");
        refuse(stranger, filling(sale, 3), soldOut(2));
        fill(sale, 2);
        refuseFill(sale, soldOut(0));
    }

    function test_a_renewed_order_with_one_salt_sells_no_unit_twice() public {
        (IReservations.Sale memory first, IReservations.Sale memory renewed) =
            (saleOf(id, 2, 8, 3), saleOf(id, 2, 8, 3));
        (first.validUntil, renewed.price) = (START + 60, 600);
        fill(first, 2);
        refuse(stranger, filling(renewed, 2), soldOut(1));
        fill(renewed, 1);
        refuseFill(first, soldOut(0));
        renewed.units = 1;
        refuseFill(renewed, soldOut(0));
        renewed.salt = 2;
        fill(renewed, 1);
    }

    function test_only_its_seller_cancels_an_order() public {
        IReservations.Sale memory sale = saleOf(id, 2, 8, type(uint32).max);
        send(stranger, abi.encodeCall(IReservations.cancelSale, (1)));
        fill(sale, 1);
        expectEvent();
        emit IReservations.SaleCancelled(buyer, 1);
        send(buyer, abi.encodeCall(IReservations.cancelSale, (1)));
        refuseFill(sale, soldOut(0));
    }

    function test_an_order_includes_its_last_second() public {
        IReservations.Sale memory sale = saleOf(id, 2, 8, 4);
        sale.validUntil = START;
        assertEq(reservations.fillable(sale), 4, "fillable");
        fill(sale, 1);
        VM.warp(START + 1);
        refuseFill(sale, abi.encodeWithSelector(IReservations.SaleExpired.selector, START));
    }

    function test_hours_that_are_over_are_not_sold() public {
        IReservations.Sale memory sale = saleOf(id, 2, 6, 4);
        VM.warp(hourStart(6) - 1);
        assertEq(reservations.fillable(sale), 4, "fillable");
        assertEq(fill(sale, 1), span(5, 6), "the current hour");
        assertEq(token.balanceOf(stranger), WALLET - 700, "paid");
        assertHolds(buyer, span(2, 5), 0);
        VM.warp(hourStart(6));
        refuseFill(sale, badPiece(id, 6, 6, 1));
    }

    function test_an_order_sells_only_what_its_seller_has() public {
        refuseFill(saleOf(id, 1, 8, 1), badPiece(id, 1, 8, 1));
        refuseFill(saleOf(id, 2, 9, 1), badPiece(id, 2, 9, 1));
        refuseFill(saleOf(span(2, 7), 2, 7, 1), tooFew(buyer, 0, 1, span(2, 7)));
        assertEq(reservations.fillable(saleOf(id, 2, 8, 9)), 4, "fillable");
    }

    function test_an_order_needs_its_sellers_signature() public {
        IReservations.Sale memory sale = saleOf(id, 2, 8, 1);
        bytes4 invalid = IReservations.SaleSignatureInvalid.selector;
        bytes memory call = abi.encodeCall(IReservations.fill, (sale, sign(STRANGER_KEY, digestOf(sale)), 1));
        refuse(stranger, call, abi.encodeWithSelector(invalid, stranger, buyer));
        call = abi.encodeCall(IReservations.fill, (sale, "", 1));
        refuse(stranger, call, abi.encodeWithSelector(invalid, address(0), buyer));
        sale.seller = address(0);
        call = abi.encodeCall(IReservations.fill, (sale, "", 1));
        refuse(stranger, call, abi.encodeWithSelector(invalid, address(0), address(0)));
    }
}
