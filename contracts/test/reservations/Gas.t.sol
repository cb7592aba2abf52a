// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IReservations } from "../../src/reservations/IReservations.sol";
import { ReservationsFixture } from "./ReservationsFixture.sol";

/// @dev These write snapshots/reservations.json under `bin/test --gas`. The token is FakeUsdc.
contract ReservationsGasTest is ReservationsFixture {
    function setUp() public override {
        super.setUp();
        useUsdc();
        token.transfer(DEAD, 1);
        issue(usualTerms());
    }

    function note(string memory name) private {
        VM.snapshotGasLastCall("reservations", name);
    }

    function measure(address sender, bytes memory call, string memory name) private {
        send(sender, call);
        note(name);
    }

    function test_gas_of_trading() public {
        issue(usualTerms());
        note("issue");
        buy(0, 10, 2);
        note("buy all hours");
        buy(3, 7, 1);
        note("buy inner hours");
        measure(provider, abi.encodeCall(IReservations.retire, (span(0, 10), 1)), "retire");
        measure(stranger, filling(saleOf(span(0, 10), 0, 10, 1), 1), "fill");
        measure(buyer, abi.encodeCall(IReservations.split, (span(0, 10), 5, 1)), "split");
        measure(buyer, abi.encodeCall(IReservations.cancelSale, (2)), "cancel a sale");
        measure(buyer, abi.encodeCall(reservations.safeTransferFrom, (buyer, stranger, span(3, 7), 1, "")), "transfer");
    }

    function test_gas_of_redemptions() public {
        uint256 id = buy(0, 10, 2);
        VM.warp(hourStart(1));
        Trade memory t = reservedTrade();
        bytes32 bid = redeem(id, 2, t);
        note("redeem");
        measure(provider, abi.encodeCall(IReservations.answer, (bid)), "answer");
        cancel(t.bid);
        measure(buyer, abi.encodeCall(IReservations.release, (bid)), "release");
        bid = redeem(id, 1, reservedTrade());
        VM.warp(hourStart(3));
        measure(buyer, abi.encodeCall(IReservations.refund, (bid)), "refund");
        measure(buyer, abi.encodeCall(IReservations.giveBack, (id, 1)), "give back");
    }

    function test_gas_of_claims() public {
        IReservations.Terms memory terms = usualTerms();
        terms.length = 24 + 744;
        issue(terms);
        send(buyer, abi.encodeCall(IReservations.buy, (idOf(2, 0, terms.length), 0, terms.length, 1)));
        VM.warp(hourStart(24) + CLAIM_AFTER);
        measure(provider, abi.encodeCall(IReservations.claim, (2)), "claim 24 hours");
        VM.warp(hourStart(terms.length) + CLAIM_AFTER);
        measure(provider, abi.encodeCall(IReservations.claim, (2)), "claim 744 hours");
    }
}
