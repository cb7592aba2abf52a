// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { ERC3009 } from "@openzeppelin/contracts/token/ERC20/extensions/draft-ERC3009.sol";
import { IERC20Errors } from "@openzeppelin/contracts/interfaces/draft-IERC6093.sol";

import { IMarket } from "../../src/market/interfaces/IMarket.sol";
import { IDeposits } from "../../src/payments/interfaces/IDeposits.sol";
import { CallbackToken } from "../market/Tokens.sol";
import { PaymentsFixture } from "./PaymentsFixture.sol";

/// @title Deposits and withdrawals of an owner that has no gas
contract DepositsTest is PaymentsFixture {
    uint256 private constant AMOUNT = 10e6;
    uint256 private constant FEE = 5e4;

    IDeposits.TokenSignature private noPermit;

    function setUp() public override {
        super.setUp();
        useUsdc();
    }

    function byAuthorization(IDeposits.Deposit memory o) private view returns (bytes memory) {
        return abi.encodeCall(IDeposits.depositWithAuthorization, (o, authorizationOf(o)));
    }

    function byPermit(IDeposits.Deposit memory o) private view returns (bytes memory) {
        return abi.encodeCall(IDeposits.depositWithPermit, (o, sign(OWNER_KEY, orderDigest(o)), permitOf(o)));
    }

    function byAllowance(IDeposits.Deposit memory o) private returns (bytes memory) {
        VM.prank(owner);
        token.approve(address(deposits), type(uint256).max);
        return abi.encodeCall(IDeposits.depositWithPermit, (o, sign(OWNER_KEY, orderDigest(o)), noPermit));
    }

    /// @dev By somebody who is not the order's relayer.
    function send(bytes memory call) private {
        VM.prank(stranger);
        (bool ok,) = address(deposits).call(call);
        assertTrue(ok, "made");
    }

    function refuse(bytes memory call, bytes memory reason) private {
        (bool ok, bytes memory answer) = address(deposits).call(call);
        assertTrue(!ok, "refused");
        assertEq(keccak256(answer), keccak256(reason), "reason");
    }

    function assertDeposited(uint256 amount, uint256 fee) private view {
        assertEq(freeOf(owner), amount * unit, "deposited");
        assertEq(token.balanceOf(owner), DEPOSIT / unit - amount - fee, "the owner's wallet");
        assertEq(token.balanceOf(RELAYER), fee, "the fee");
        assertEq(token.balanceOf(stranger), 0, "the sender's wallet");
        assertEq(token.balanceOf(address(deposits)), 0, "left behind");
        assertEq(token.allowance(address(deposits), address(market)), 0, "allowance left behind");
    }

    function testFuzz_the_owner_gets_the_amount_and_the_relayer_the_fee(uint256 amount, uint256 fee, bool permit)
        public
    {
        (amount, fee) = (bound(amount, 1, 500e6), bound(fee, 0, 500e6));
        IDeposits.Deposit memory o = order(amount, fee);
        bytes32 id = orderDigest(o);
        bytes memory call = permit ? byPermit(o) : byAuthorization(o);
        assertEq(deposits.digest(o), id, "digest");
        assertTrue(!deposits.wasMade(id), "not yet made");
        VM.expectEmit(true, true, true, true, address(deposits));
        emit IDeposits.Relayed(id, owner, RELAYER, amount, fee);
        send(call);
        assertDeposited(amount, fee);
        assertTrue(deposits.wasMade(id), "made");
    }

    function test_the_cloud_token_deposits_by_permit_only() public {
        useToken(address(newToken()));
        IDeposits.Deposit memory o = order(AMOUNT, FEE);
        refuse(byAuthorization(o), "");
        send(byPermit(o));
        assertDeposited(AMOUNT, FEE);
    }

    function test_an_order_without_a_fee_needs_no_relayer() public {
        IDeposits.Deposit memory o = order(AMOUNT, 0);
        o.relayer = address(0);
        send(byAuthorization(o));
        assertDeposited(AMOUNT, 0);
    }

    function test_an_order_of_nothing_pays_no_fee() public {
        refuse(byAuthorization(order(0, FEE)), abi.encodePacked(IMarket.ZeroAmount.selector));
    }

    function test_an_order_is_good_through_its_last_second() public {
        (IDeposits.Deposit memory a, IDeposits.Deposit memory b) = (order(AMOUNT, FEE), order(AMOUNT, FEE));
        IDeposits.Deposit memory late = order(AMOUNT, FEE);
        VM.warp(a.validUntil);
        send(byAuthorization(a));
        send(byPermit(b));
        VM.warp(a.validUntil + 1);
        bytes memory expired = abi.encodeWithSelector(IDeposits.DepositExpired.selector, a.validUntil, block.timestamp);
        refuse(byAuthorization(late), expired);
        refuse(byAllowance(late), expired);
    }

    function test_an_order_may_never_expire() public {
        IDeposits.Deposit memory o = order(AMOUNT, FEE);
        o.validUntil = type(uint64).max;
        send(byAuthorization(o));
    }

    function test_an_order_is_made_once_whatever_the_allowance() public {
        IDeposits.Deposit memory o = order(AMOUNT, FEE);
        send(byAllowance(o));
        bytes memory made = abi.encodeWithSelector(IDeposits.DepositWasMade.selector, orderDigest(o));
        refuse(byAllowance(o), made);
        refuse(byAuthorization(o), made);
        assertDeposited(AMOUNT, FEE);
    }

    function testFuzz_no_field_of_an_order_can_be_changed(uint256 field, uint32 by) public {
        IDeposits.Deposit memory o = order(AMOUNT, FEE);
        bytes memory signature = sign(OWNER_KEY, orderDigest(o));
        (IDeposits.TokenSignature memory permit, IDeposits.TokenSignature memory auth) =
            (permitOf(o), authorizationOf(o));
        uint64 change = uint64(bound(by, 1, AMOUNT - 1));
        field %= 5;
        if (field == 0) o.owner = SPONSOR;
        // The token's signatures name only the sum.
        if (field == 1) (o.amount, o.fee) = (o.amount - change, o.fee + change);
        if (field == 2) o.relayer = stranger;
        if (field == 3) o.validUntil += change;
        if (field == 4) o.salt += change;
        refuse(
            abi.encodeCall(IDeposits.depositWithAuthorization, (o, auth)),
            abi.encodePacked(ERC3009.ERC3009InvalidSignature.selector)
        );
        (, bytes memory answer) =
            address(deposits).call(abi.encodeCall(IDeposits.depositWithPermit, (o, signature, permit)));
        assertEq(bytes4(answer), IDeposits.DepositSignatureInvalid.selector, "reason");
    }

    function test_an_allowance_alone_moves_nothing() public {
        IDeposits.Deposit memory o = order(AMOUNT, FEE);
        byAllowance(o);
        refuse(
            abi.encodeCall(IDeposits.depositWithPermit, (o, sign(STRANGER_KEY, orderDigest(o)), noPermit)),
            abi.encodeWithSelector(IDeposits.DepositSignatureInvalid.selector, stranger, owner)
        );
        o.owner = address(0);
        refuse(
            abi.encodeCall(IDeposits.depositWithPermit, (o, "", noPermit)),
            abi.encodeWithSelector(IDeposits.DepositSignatureInvalid.selector, 0, 0)
        );
    }

    function test_an_order_without_permit_or_allowance_fails() public {
        IDeposits.Deposit memory o = order(AMOUNT, FEE);
        refuse(
            abi.encodeCall(IDeposits.depositWithPermit, (o, sign(OWNER_KEY, orderDigest(o)), noPermit)),
            abi.encodeWithSelector(IERC20Errors.ERC20InsufficientAllowance.selector, deposits, 0, AMOUNT + FEE)
        );
    }

    function test_a_permit_that_was_sent_ahead_does_not_stop_the_order() public {
        IDeposits.Deposit memory o = order(AMOUNT, FEE);
        bytes memory call = byPermit(o);
        IDeposits.TokenSignature memory p = permitOf(o);
        token.permit(owner, address(deposits), AMOUNT + FEE, o.validUntil, p.v, p.r, p.s);
        send(call);
        assertDeposited(AMOUNT, FEE);
    }

    function test_an_authorization_cannot_be_sent_ahead() public {
        IDeposits.Deposit memory o = order(AMOUNT, FEE);
        (IDeposits.TokenSignature memory a, bytes32 id) = (authorizationOf(o), orderDigest(o));
        VM.expectRevert(abi.encodeWithSelector(IERC20Errors.ERC20InvalidReceiver.selector, deposits));
        ERC3009(address(token))
            .receiveWithAuthorization(owner, address(deposits), AMOUNT + FEE, 0, START + 601, id, a.v, a.r, a.s);
    }

    function test_stray_tokens_go_to_no_order() public {
        token.transfer(address(deposits), 7);
        send(byAuthorization(order(AMOUNT, FEE)));
        assertEq(freeOf(owner), AMOUNT * unit, "deposited");
        assertEq(token.balanceOf(address(deposits)), 7, "stray");
    }

    function test_a_token_that_takes_a_fee_deposits_what_arrives() public {
        useToken(address(newToken()));
        tax();
        send(byAllowance(order(900, 100)));
        assertEq(freeOf(owner), 720, "nine tenths of 900 - 100");
        assertEq(token.balanceOf(RELAYER), 90, "the fee");
        assertEq(token.balanceOf(address(deposits)), 0, "left behind");
    }

    function test_a_token_cannot_start_a_deposit_within_another() public {
        useToken(address(new CallbackToken()));
        bytes memory outer = byAllowance(order(AMOUNT, FEE));
        IDeposits.Deposit memory o = order(AMOUNT, FEE);
        bytes[2] memory inner = [byAllowance(o), abi.encodeCall(IDeposits.depositWithAuthorization, (o, noPermit))];
        for (uint256 i = 0; i < 2; ++i) {
            CallbackToken(address(token)).arm(inner[i]);
            refuse(outer, abi.encodeWithSignature("ReentrancyGuardReentrantCall()"));
        }
    }

    function test_a_signed_withdrawal_pays_its_relayer_once() public {
        fund(owner, 2 * AMOUNT);
        Signed memory s = signed(OWNER_KEY, withdrawal(AMOUNT * unit, RELAYER, FEE * unit));
        VM.prank(stranger);
        market.callFor(s.request, s.signature);
        assertEq(token.balanceOf(owner), DEPOSIT / unit + AMOUNT - FEE, "the owner's wallet");
        assertEq(token.balanceOf(RELAYER), FEE, "the fee");
        VM.expectRevert(abi.encodeWithSelector(IMarket.CallWasMade.selector, callDigest(s.request)));
        market.callFor(s.request, s.signature);
    }

    function testFuzz_no_byte_of_a_signed_withdrawal_can_be_changed(uint256 place, uint8 bits) public {
        fund(owner, 2 * AMOUNT);
        Signed memory s = signed(OWNER_KEY, withdrawal(AMOUNT * unit, RELAYER, FEE * unit));
        s.request.data[place % s.request.data.length] ^= bytes1(uint8(bound(bits, 1, 255)));
        (, bytes memory answer) = address(market).call(abi.encodeCall(IMarket.callFor, (s.request, s.signature)));
        assertEq(bytes4(answer), IMarket.CallSignatureInvalid.selector, "reason");
    }
}
