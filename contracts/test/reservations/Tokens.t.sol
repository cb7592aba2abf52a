// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IERC1155Errors } from "@openzeppelin/contracts/interfaces/draft-IERC6093.sol";
import { IERC1155 } from "@openzeppelin/contracts/token/ERC1155/IERC1155.sol";
import { IERC20 } from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import { Address } from "@openzeppelin/contracts/utils/Address.sol";
import { ReentrancyGuardTransient } from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";

import { IReservations } from "../../src/reservations/IReservations.sol";
import { CallbackToken, SilentToken } from "../market/Tokens.sol";
import { ReservationsFixture } from "./ReservationsFixture.sol";

/// @title An ERC-1155 receiver that can be told to refuse, or to call back once
contract Receiver {
    bool private refuses;
    bytes private callback;

    function set(bool refuses_, bytes calldata callback_) external {
        (refuses, callback) = (refuses_, callback_);
    }

    fallback(bytes calldata) external returns (bytes memory) {
        bytes memory call = callback;
        delete callback;
        if (call.length != 0) Address.functionCall(msg.sender, call);
        return abi.encode(refuses ? bytes4(0) : msg.sig);
    }
}

contract ReservationsTokensTest is ReservationsFixture {
    Receiver private receiver;
    uint64 private id;

    function setUp() public override {
        super.setUp();
        receiver = new Receiver();
        endow(address(receiver));
        begin();
    }

    function begin() private {
        issue(usualTerms());
        id = uint64(buy(0, 10, 3));
    }

    function buying() private view returns (bytes memory) {
        return abi.encodeCall(IReservations.buy, (id, 0, 10, 1));
    }

    function moving(address from, address to, uint256 units) private view returns (bytes memory) {
        return abi.encodeCall(IERC1155.safeTransferFrom, (from, to, id, units, ""));
    }

    function badReceiver(address to) private pure returns (bytes memory) {
        return abi.encodeWithSelector(IERC1155Errors.ERC1155InvalidReceiver.selector, to);
    }

    function reentered() private pure returns (bytes memory) {
        return abi.encodePacked(ReentrancyGuardTransient.ReentrancyGuardReentrantCall.selector);
    }

    function pair(uint256 first, uint256 second) private pure returns (uint256[] memory both) {
        both = new uint256[](2);
        (both[0], both[1]) = (first, second);
    }

    /// @dev Every way in which coins move, after which none is left.
    function runSeries() private {
        fill(saleOf(id, 0, 10, 1), 1);
        send(provider, abi.encodeCall(IReservations.retire, (id, 1)));
        VM.warp(BEGIN);
        send(stranger, abi.encodeCall(IReservations.giveBack, (id, 1)));
        bytes32 bid = redeem(id, 1, reservedTrade());
        Trade memory t = reservedTrade();
        redeem(id, 1, t);
        serve(t);
        VM.warp(BEGIN + ANSWER_WITHIN + 1);
        reservations.refund(bid);
        assertEq(token.balanceOf(buyer), WALLET - 20 * PRICE + 7000, "the buyer's wallet");
        assertPaysOut();
    }

    // -------------------------------------------------------------------------------------------------- ERC-1155

    function test_erc165_names_erc1155_and_no_receiver() public view {
        assertTrue(reservations.supportsInterface(0x01ffc9a7), "ERC-165");
        assertTrue(reservations.supportsInterface(0xd9b67a26), "ERC-1155");
        assertTrue(!reservations.supportsInterface(0x4e2312e0), "ERC-1155 receiver");
        assertTrue(!reservations.supportsInterface(0xffffffff), "the invalid id");
    }

    function test_tokens_are_moved_by_their_holder_or_its_approved_operator() public {
        bytes memory call = moving(buyer, stranger, 1);
        bytes4 missing = IERC1155Errors.ERC1155MissingApprovalForAll.selector;
        refuse(operator, call, abi.encodeWithSelector(missing, operator, buyer));
        expectEvent();
        emit IERC1155.ApprovalForAll(buyer, operator, true);
        send(buyer, abi.encodeCall(IERC1155.setApprovalForAll, (operator, true)));
        assertTrue(reservations.isApprovedForAll(buyer, operator), "approved");
        expectEvent();
        emit IERC1155.TransferSingle(operator, buyer, stranger, id, 1);
        send(operator, call);
        send(buyer, call);
        assertHolds(stranger, id, 2);
        send(buyer, abi.encodeCall(IERC1155.setApprovalForAll, (operator, false)));
        refuse(operator, call, abi.encodeWithSelector(missing, operator, buyer));
        call = moving(address(reservations), provider, 1);
        refuse(provider, call, abi.encodeWithSelector(missing, provider, reservations));
    }

    function test_a_split_is_logged_as_a_burn_and_two_mints() public {
        expectEvent();
        emit IERC1155.TransferSingle(buyer, buyer, address(0), id, 1);
        expectEvent();
        emit IERC1155.TransferSingle(buyer, address(0), buyer, span(0, 4), 1);
        expectEvent();
        emit IERC1155.TransferSingle(buyer, address(0), buyer, span(4, 10), 1);
        send(buyer, abi.encodeCall(IReservations.split, (id, 4, 1)));
    }

    function test_a_batch_updates_balances_and_holdings() public {
        send(buyer, abi.encodeCall(IReservations.split, (id, 4, 1)));
        (uint256[] memory ids, uint256[] memory values) = (pair(id, span(0, 4)), pair(2, 1));
        expectEvent();
        emit IERC1155.TransferBatch(buyer, buyer, address(receiver), ids, values);
        send(buyer, abi.encodeCall(IERC1155.safeBatchTransferFrom, (buyer, address(receiver), ids, values, "")));
        address[] memory accounts = new address[](2);
        (accounts[0], accounts[1]) = (address(receiver), buyer);
        uint256[] memory balances = reservations.balanceOfBatch(accounts, ids);
        assertTrue(balances[0] == 2 && balances[1] == 0, "balances");
        assertEq(idsHeld(buyer), 1, "the sender's ids");
        IReservations.Holding[] memory page = reservations.holdingsOf(address(receiver), 1, 9);
        assertTrue(page.length == 1 && page[0].id == span(0, 4) && page[0].units == 1, "the second page");
        assertEq(page[0].series.provider, provider, "its series");
    }

    function test_transfers_of_nothing_or_to_oneself_change_no_holdings() public {
        send(buyer, moving(buyer, stranger, 0));
        send(buyer, moving(buyer, buyer, 3));
        assertEq(idsHeld(stranger), 0, "the receiver's ids");
        assertEq(reservations.holdingsOf(buyer, 0, 9)[0].units, 3, "the holder's units");
    }

    /// @dev Or the provider could retire them, and somebody else buy them again.
    function test_sold_tokens_cannot_be_sent_among_the_unsold() public {
        refuse(buyer, moving(buyer, address(reservations), 1), badReceiver(address(reservations)));
        refuse(buyer, moving(buyer, address(0), 1), badReceiver(address(0)));
    }

    function test_a_receiver_that_refuses_gets_and_pays_nothing() public {
        receiver.set(true, "");
        refuse(address(receiver), buying(), badReceiver(address(receiver)));
        refuse(address(receiver), filling(saleOf(id, 0, 10, 1), 1), badReceiver(address(receiver)));
        refuse(buyer, moving(buyer, address(receiver), 1), badReceiver(address(receiver)));
    }

    function test_a_seller_cannot_block_its_order_by_refusing_the_remainder() public {
        VM.etch(buyer, address(receiver).code);
        Receiver(buyer).set(true, "");
        fill(saleOf(id, 3, 5, 1), 1);
        assertHolds(buyer, span(5, 10), 1);
    }

    function test_a_receiver_cannot_reenter() public {
        bytes[9] memory calls = [
            abi.encodeCall(IReservations.issue, (usualTerms())),
            abi.encodeCall(IReservations.retire, (id, 1)),
            buying(),
            abi.encodeCall(IReservations.split, (id, 4, 1)),
            abi.encodeCall(IReservations.redeem, (id, 1, reservedTrade().bid)),
            abi.encodeCall(IReservations.release, (0)),
            abi.encodeCall(IReservations.refund, (0)),
            abi.encodeCall(IReservations.giveBack, (id, 1)),
            abi.encodeCall(IReservations.claim, (1))
        ];
        for (uint256 i = 0; i < calls.length; ++i) {
            receiver.set(false, calls[i]);
            refuse(address(receiver), buying(), reentered());
            refuse(address(receiver), filling(saleOf(id, 0, 10, 1), 1), reentered());
        }
    }

    function test_a_receiver_may_pass_its_tokens_on() public {
        receiver.set(false, moving(address(receiver), stranger, 1));
        send(address(receiver), buying());
        assertHolds(stranger, id, 1);
        assertEq(idsHeld(address(receiver)), 0, "the receiver's ids");
        assertPaysOut();
    }

    // ---------------------------------------------------------------------------------------------------- ERC-20

    function test_a_token_that_takes_a_fee_is_refused() public {
        tax();
        bytes4 short = IReservations.TransferShort.selector;
        bytes memory call = abi.encodeCall(IReservations.issue, (usualTerms()));
        refuse(provider, call, abi.encodeWithSelector(short, ALL_BOND * 9 / 10, ALL_BOND));
        refuse(buyer, buying(), abi.encodeWithSelector(short, 9 * PRICE, 10 * PRICE));
        assertPaysOut();
    }

    function test_a_token_of_six_decimals_works() public {
        useUsdc();
        begin();
        runSeries();
    }

    function test_a_token_that_returns_nothing_works() public {
        SilentToken silent = new SilentToken();
        reservations = IReservations(
            deployCompanion("Reservations", address(deploy(IERC20(address(silent)), defaultParams(), SALT)))
        );
        for (uint256 i = 0; i < 2; ++i) {
            address who = i == 0 ? provider : buyer;
            silent.transfer(who, WALLET);
            VM.prank(who);
            silent.approve(address(reservations), WALLET);
        }
        begin();
        VM.warp(hourStart(LENGTH) + CLAIM_AFTER);
        reservations.claim(1);
        assertEq(silent.balanceOf(address(reservations)), 0, "left behind");
    }

    function test_a_token_cannot_reenter() public {
        CallbackToken calling = new CallbackToken();
        useToken(address(calling));
        begin();
        calling.arm(buying());
        refuse(buyer, buying(), reentered());
    }
}

contract ReservationsSizeTest is ReservationsFixture {
    function test_the_released_code_fits_a_chain() public view {
        assertTrue(fromSource() || address(reservations).code.length <= 24_576, "EIP-170");
    }
}
