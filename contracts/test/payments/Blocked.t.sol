// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IDeposits } from "../../src/payments/interfaces/IDeposits.sol";
import { IReclaims } from "../../src/payments/interfaces/IReclaims.sol";
import { IVouchers } from "../../src/payments/interfaces/IVouchers.sol";
import { BlockingToken } from "./BlockingToken.sol";
import { PaymentsFixture } from "./PaymentsFixture.sol";

/// @title Payments in a token that is paused, or blocks one of the parties
contract PaymentsBlockedTest is PaymentsFixture {
    BlockingToken private blocking;
    uint256 private sponsorHad;

    function setUp() public override {
        super.setUp();
        blocking = new BlockingToken();
        useToken(address(blocking));
        sponsorHad = token.balanceOf(SPONSOR);
        give(openTerms());
    }

    function assertEndsWithoutPaying() private {
        VM.expectEmit(true, true, true, true, address(vouchers));
        emit IVouchers.VoucherRefunded(account, SPONSOR, 0);
        VM.prank(SPONSOR);
        vouchers.refund(account);
        IVouchers.VoucherView memory v = vouchers.voucher(account);
        assertTrue(v.terms.end == START && v.free == CAP && v.refunded == 0, "ended, and nothing is paid");

        Signed memory s = signed(HOLDER_KEY, settling(voucherTrade(DURATION)));
        VM.expectRevert(
            abi.encodeWithSelector(IVouchers.BeyondVoucherEnd.selector, START + ACTIVATE_WITHIN + DURATION, START)
        );
        vouchers.callFor(account, s.request, s.signature);
        VM.expectRevert(abi.encodePacked(BlockingToken.Refused.selector));
        vouchers.refund(account);
    }

    function assertAllComesBack() private {
        vouchers.refund(account);
        assertEq(token.balanceOf(SPONSOR), sponsorHad, "the sponsor's wallet");
        assertEq(vouchers.voucher(account).refunded, CAP, "refunded");
    }

    function sendStray() private {
        VM.prank(SPONSOR);
        token.transfer(account, 7);
    }

    function test_a_voucher_ends_during_a_pause_and_is_collected_after_it() public {
        sendStray();
        blocking.setPaused(true);
        assertEndsWithoutPaying();
        blocking.setPaused(false);
        assertAllComesBack();
    }

    function test_a_blocked_sponsor_ends_its_voucher() public {
        blocking.setBlocked(SPONSOR, true);
        assertEndsWithoutPaying();
        blocking.setBlocked(SPONSOR, false);
        assertAllComesBack();
    }

    function test_frozen_tokens_at_the_vouchers_address_hold_nothing_up() public {
        token.transfer(account, 7);
        blocking.setBlocked(account, true);
        VM.warp(END);
        assertAllComesBack();
    }

    /// @dev Endpoints estimate the least gas with which a call succeeds.
    function test_no_gas_limit_ends_a_voucher_without_paying() public {
        for (uint256 gas = 10_000; vouchers.voucher(account).terms.end == END; gas += 250) {
            VM.prank(SPONSOR);
            try vouchers.refund{ gas: gas }(account) { } catch { }
        }
        assertEq(token.balanceOf(SPONSOR), sponsorHad, "the sponsor's wallet");
    }

    function test_leases_are_rented_and_reclaimed_whatever_the_token_does() public {
        blocking.setPaused(true);
        bytes32 id = rent(DURATION);
        IReclaims.Consent memory consent = consentTo(id, holder);
        bytes memory signature = signConsent(HOLDER_KEY, consent);
        giveNotice(id);
        VM.warp(START + WARNING);
        VM.prank(provider);
        reclaims.reclaim(consent, signature);
        assertEq(freeOf(account), CAP - uint256(WARNING + NOTICE) * RATE, "the voucher");
    }

    function test_a_deposit_that_the_token_refuses_moves_nothing_and_can_be_repeated() public {
        VM.prank(owner);
        token.approve(address(deposits), 11);
        IDeposits.Deposit memory o = order(10, 1);
        bytes memory signature = sign(OWNER_KEY, orderDigest(o));
        IDeposits.TokenSignature memory noPermit;
        address[3] memory parties = [owner, RELAYER, address(market)];
        for (uint256 i = 0; i < parties.length; ++i) {
            blocking.setBlocked(parties[i], true);
            VM.expectRevert(abi.encodePacked(BlockingToken.Refused.selector));
            deposits.depositWithPermit(o, signature, noPermit);
            blocking.setBlocked(parties[i], false);
        }
        deposits.depositWithPermit(o, signature, noPermit);
        assertEq(freeOf(owner), 10 * unit, "deposited");
    }
}
