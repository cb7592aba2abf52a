// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Multicall } from "@openzeppelin/contracts/utils/Multicall.sol";

import { IMarket } from "../../src/market/interfaces/IMarket.sol";
import { VoucherAccount } from "../../src/payments/VoucherAccount.sol";
import { IVouchers } from "../../src/payments/interfaces/IVouchers.sol";
import { CallbackToken } from "../market/Tokens.sol";
import { PaymentsFixture } from "./PaymentsFixture.sol";

contract VouchersTest is PaymentsFixture {
    /// @dev A daily limit of one lease of DURATION.
    uint96 private constant LIMIT = uint96(ESCROW);

    function giveLimited() private {
        IVouchers.Terms memory terms = openTerms();
        terms.dailyLimit = LIMIT;
        give(terms);
    }

    function refuse(bytes memory data, bytes memory reason) private {
        Signed memory s = signed(HOLDER_KEY, data);
        VM.expectRevert(reason);
        vouchers.callFor(account, s.request, s.signature);
    }

    function refuseTerms(IVouchers.Terms memory terms) private {
        VM.expectRevert(abi.encodePacked(IVouchers.TermsInvalid.selector));
        vouchers.create(terms, 1);
    }

    function refund() private {
        VM.prank(SPONSOR);
        vouchers.refund(account);
    }

    function available() private view returns (uint256) {
        return vouchers.voucher(account).available;
    }

    function topUp(bytes32 id, uint32 secs) private pure returns (bytes memory) {
        return abi.encodeCall(IMarket.topUp, (id, secs));
    }

    function closing(bytes32 id) private pure returns (bytes memory) {
        return abi.encodeCall(IMarket.close, (id));
    }

    function notAllowed(bytes4 selector) private pure returns (bytes memory) {
        return abi.encodeWithSelector(IVouchers.CallNotAllowed.selector, selector);
    }

    function beyond(uint256 until, uint256 end) private pure returns (bytes memory) {
        return abi.encodeWithSelector(IVouchers.BeyondVoucherEnd.selector, until, end);
    }

    function overLimit(uint256 needed, uint256 left) private pure returns (bytes memory) {
        return abi.encodeWithSelector(IVouchers.DailyLimitReached.selector, needed, left);
    }

    // -------------------------------------------------------------------------------------------------- creating

    function test_a_new_voucher_has_its_terms_and_its_money() public {
        IVouchers.Terms memory terms = IVouchers.Terms(holder, END, LIMIT, new address[](16));
        terms.providers[15] = provider;
        uint256 state = VM.snapshotState();
        give(terms);
        address expected = account;
        VM.revertToState(state);
        // A gift to the address beforehand is not the sponsor's.
        fund(expected, 5);
        VM.expectEmit(true, true, true, true, address(vouchers));
        emit IVouchers.VoucherCreated(expected, SPONSOR, holder, CAP);
        give(terms);
        IVouchers.VoucherView memory wanted = IVouchers.VoucherView(account, SPONSOR, terms, CAP, CAP + 5, LIMIT, 0);
        assertEq(keccak256(abi.encode(vouchers.voucher(account))), keccak256(abi.encode(wanted)), "view");
        assertEq(vouchers.holderOf(account), holder, "holder");
        assertEq(token.balanceOf(SPONSOR), 100 * DEPOSIT - CAP, "the sponsor's wallet");
        assertEq(token.balanceOf(address(vouchers)), 0, "left behind");
    }

    function test_terms_need_a_holder_a_future_and_few_providers() public {
        refuseTerms(IVouchers.Terms(address(0), END, 0, new address[](0)));
        refuseTerms(IVouchers.Terms(holder, START, 0, new address[](0)));
        refuseTerms(IVouchers.Terms(holder, END, 0, new address[](17)));
        give(IVouchers.Terms(holder, START + 1, 0, new address[](0)));
    }

    function test_a_holder_has_one_voucher_of_each_sponsor() public {
        give(openTerms());
        VM.expectRevert(abi.encodeWithSelector(IVouchers.VoucherExists.selector, account));
        give(openTerms());
        token.approve(address(vouchers), 1);
        address other = vouchers.create(openTerms(), 1);
        assertEq(vouchers.voucher(other).sponsor, address(this), "another sponsor");
    }

    function test_an_ordinary_account_is_no_voucher() public {
        account = buyer;
        bytes memory none = abi.encodeWithSelector(IVouchers.NoVoucher.selector, buyer);
        refuse(closing(0), none);
        VM.expectRevert(none);
        vouchers.refund(buyer);
        IVouchers.VoucherView memory empty;
        assertEq(keccak256(abi.encode(vouchers.voucher(buyer))), keccak256(abi.encode(empty)), "view");
        assertEq(vouchers.holderOf(buyer), address(0), "holder");
    }

    function test_a_sponsor_lists_its_vouchers_by_pages() public {
        for (uint160 i = 1; i <= 3; ++i) {
            give(IVouchers.Terms(address(i), END, 0, new address[](0)));
        }
        IVouchers.VoucherView[] memory page = vouchers.vouchersOf(SPONSOR, 1, type(uint256).max);
        assertEq(page.length, 2, "the rest");
        assertEq(page[0].terms.holder, address(2), "the second");
        assertEq(page[1].account, account, "the third");
        assertEq(vouchers.vouchersOf(SPONSOR, 0, 1).length, 1, "one");
        assertEq(vouchers.vouchersOf(SPONSOR, 4, 1).length, 0, "beyond");
    }

    function test_isOperator_knows_holders_and_operators() public {
        give(openTerms());
        VM.prank(buyer);
        market.setOperator(operator, true);
        assertTrue(vouchers.isOperator(account, holder) && vouchers.isOperator(buyer, operator), "they count");
        assertTrue(!vouchers.isOperator(account, SPONSOR) && !vouchers.isOperator(buyer, holder), "others do not");
        assertTrue(!vouchers.isOperator(buyer, address(0)), "nor a malformed signature");
    }

    // -------------------------------------------------------------------------------------------------- spending

    function test_a_holder_rents_tops_up_and_closes() public {
        give(openTerms());
        bytes32 id = rent(DURATION);
        spend(topUp(id, 100));
        assertEq(available(), CAP - ESCROW - 100 * uint256(RATE), "available");
        VM.warp(START + 1000);
        spend(closing(id));
        assertEq(freeOf(account), CAP - 1060 * uint256(RATE), "unspent");
        assertEq(freeOf(provider), DEPOSIT + 1060 * uint256(NET_RATE), "paid");
        assertTrue(!market.isOperator(account, holder), "no operator afterwards");
    }

    function test_a_holder_cancels_a_bid() public {
        give(openTerms());
        Trade memory t = voucherTrade(DURATION);
        spend(abi.encodeCall(IMarket.cancel, (t.bid)));
        refuse(settling(t), abi.encodeWithSelector(IMarket.LeaseExists.selector, t.accept.bid, 3));
    }

    function test_a_reseller_settles_a_voucher_and_its_own_purchase_together() public {
        IVouchers.Terms memory terms = IVouchers.Terms(holder, START + 1000, 0, new address[](1));
        terms.providers[0] = provider;
        give(terms);
        Trade memory sale = voucherTrade(300);
        sale.acceptSignature = sign(HOLDER_KEY, market.acceptDigest(sale.accept));
        // From a provider and for a time that the voucher would not pay.
        Trade memory purchase = goodTrade();
        (purchase.bid.buyer, purchase.bid.settler, purchase.accept.provider) = (provider, provider, buyer);
        signAs(purchase, PROVIDER_KEY, BUYER_KEY);
        Signed memory s = signed(PROVIDER_KEY, both(settling(sale), settling(purchase)));
        vouchers.callFor(account, s.request, s.signature);
        assertEq(freeOf(account), CAP - 300 * uint256(RATE), "only the sale");
        assertEq(market.lease(purchase.accept.bid).buyer, provider, "the purchase");
    }

    function test_a_holder_has_no_say_outside_the_voucher() public {
        give(openTerms());
        Signed memory s = signed(HOLDER_KEY, closing(rent(DURATION)));
        VM.expectRevert(abi.encodeWithSelector(IMarket.NotBuyer.selector, holder, account));
        market.callFor(s.request, s.signature);
        // The failed attempt has not used the call up.
        vouchers.callFor(account, s.request, s.signature);
        Trade memory t = voucherTrade(DURATION);
        t.bid.settler = address(0);
        signAs(t, HOLDER_KEY, PROVIDER_KEY);
        VM.expectRevert(abi.encodeWithSelector(IMarket.BidSignatureInvalid.selector, holder, account));
        market.settle(t.bid, t.bidSignature, t.accept, t.acceptSignature);
        VM.prank(holder);
        VM.expectRevert(abi.encodePacked(VoucherAccount.NotVouchers.selector));
        VoucherAccount(account).act(address(market), abi.encodeCall(IMarket.withdrawTo, (holder, 1)));
    }

    function test_only_the_holder_spends_and_only_the_voucher_that_is_named() public {
        give(openTerms());
        Trade memory t = voucherTrade(DURATION);
        t.bid.settler = address(0);
        signAs(t, STRANGER_KEY, PROVIDER_KEY);
        refuse(settling(t), abi.encodeWithSelector(IMarket.BidSignatureInvalid.selector, stranger, account));
        signAs(t, HOLDER_KEY, PROVIDER_KEY);
        token.approve(address(vouchers), 1);
        account = vouchers.create(openTerms(), 1);
        refuse(settling(t), abi.encodeWithSelector(IMarket.BidSignatureInvalid.selector, holder, t.bid.buyer));
    }

    function test_other_calls_are_refused_alone_and_in_a_multicall() public {
        give(openTerms());
        bytes32 id = rent(DURATION);
        bytes[6] memory calls = [
            abi.encodeCall(IMarket.withdrawTo, (holder, 1)),
            abi.encodeCall(IMarket.setOperator, (stranger, true)),
            abi.encodeCall(IMarket.topUpFor, (id, 1)),
            abi.encodeCall(IMarket.deposit, (1)),
            abi.encodeCall(IMarket.flushBurn, ()),
            abi.encodeCall(IMarket.callFor, (IMarket.Call(holder, "", 0, 0), ""))
        ];
        for (uint256 i = 0; i < calls.length; ++i) {
            refuse(calls[i], notAllowed(bytes4(calls[i])));
            refuse(both(topUp(id, 1), calls[i]), notAllowed(bytes4(calls[i])));
        }
        refuse(both(topUp(id, 1), both(topUp(id, 1), topUp(id, 1))), notAllowed(Multicall.multicall.selector));
    }

    function test_a_call_that_the_signers_address_would_complete_is_refused() public {
        give(openTerms());
        refuse(abi.encodePacked(bytes3(IMarket.settle.selector)), notAllowed(0));
        refuse(abi.encodePacked(IMarket.withdraw.selector), notAllowed(IMarket.withdraw.selector));
        refuse(abi.encodePacked(IMarket.settle.selector), "");
    }

    function test_only_listed_providers_are_paid() public {
        IVouchers.Terms memory terms = IVouchers.Terms(holder, END, 0, new address[](2));
        (terms.providers[0], terms.providers[1]) = (stranger, provider);
        give(terms);
        bytes32 id = rent(DURATION);
        Trade memory t = voucherTrade(DURATION);
        t.accept.provider = buyer;
        signAs(t, HOLDER_KEY, BUYER_KEY);
        bytes memory reason = abi.encodeWithSelector(IVouchers.ProviderNotAllowed.selector, buyer);
        refuse(settling(t), reason);
        refuse(both(topUp(id, 1), settling(t)), reason);
    }

    function test_a_voucher_puts_up_no_bond() public {
        give(openTerms());
        Trade memory t = goodTrade();
        (t.bid.settler, t.accept.provider) = (address(0), account);
        signAs(t, BUYER_KEY, HOLDER_KEY);
        refuse(settling(t), abi.encodeWithSelector(IVouchers.ProviderNotAllowed.selector, account));
    }

    // --------------------------------------------------------------------------------------------------- the end

    function test_a_lease_ends_with_the_voucher_however_late_it_is_activated() public {
        give(openTerms());
        VM.warp(END - DURATION - ACTIVATE_WITHIN);
        refuse(settling(voucherTrade(DURATION + 1)), beyond(END + 1, END));
        spend(settling(voucherTrade(DURATION)));
    }

    function test_top_ups_stop_at_the_end_and_count_together() public {
        give(openTerms());
        VM.warp(END - DURATION - 1000);
        bytes32 id = rent(DURATION);
        refuse(topUp(id, 1001), beyond(END + 1, END));
        refuse(both(topUp(id, 500), topUp(id, 501)), beyond(END + 1, END));
        refuse(both(closing(rent(300)), topUp(id, 1001)), beyond(END + 1, END));
        spend(topUp(id, 1000));
    }

    function test_a_close_after_a_top_up_bills_nothing_beyond_the_end() public {
        give(openTerms());
        VM.warp(END - 1000);
        bytes32 id = rent(700);
        spend(topUp(id, 300));
        VM.warp(END - 1);
        refuse(both(topUp(id, 1000), closing(id)), beyond(END - 1 + NOTICE, END));
        VM.warp(END + 1);
        spend(closing(id));
    }

    // ------------------------------------------------------------------------------------------- the daily limit

    function test_a_day_begins_with_a_payment_and_allows_the_limit() public {
        giveLimited();
        VM.warp(START + 5000);
        refuse(settling(voucherTrade(DURATION + 1)), overLimit(LIMIT + RATE, LIMIT));
        bytes32 id = rent(DURATION - 600);
        VM.warp(START + 6000);
        refuse(both(topUp(id, 301), settling(voucherTrade(300))), overLimit(601 * RATE, 600 * RATE));
        spend(topUp(id, 600));
        VM.warp(START + 5000 + 1 days - 1);
        assertEq(available(), 0, "spent");
        refuse(settling(voucherTrade(300)), overLimit(300 * RATE, 0));
        VM.warp(START + 5000 + 1 days);
        assertEq(available(), LIMIT, "a new day");
        rent(DURATION);
        assertEq(available(), 0, "spent again");
    }

    function test_what_a_lease_refunds_can_be_spent_again() public {
        giveLimited();
        spend(closing(rent(DURATION)));
        assertEq(available(), LIMIT - NOTICE * RATE, "only the notice is spent");
    }

    function test_a_strangers_own_top_up_begins_no_day() public {
        giveLimited();
        Signed memory s = signed(BUYER_KEY, topUp(activeLease(), 100));
        vouchers.callFor(account, s.request, s.signature);
        VM.warp(START + 1 days - 1);
        rent(DURATION);
        VM.warp(START + 1 days);
        assertEq(available(), 0, "the day began a second ago");
    }

    function test_a_rejects_penalty_counts_against_the_limit() public {
        giveLimited();
        bytes32 id = rent(DURATION);
        bytes memory reject = abi.encodeCall(IMarket.reject, (id));
        // It burns 660 s of the escrow and 600 s of the bond; the penalty is a quarter of that, and nothing is refunded.
        VM.warp(START + DURATION - NOTICE);
        refuse(reject, overLimit(315 * RATE, 0));
        VM.warp(START + DURATION - NOTICE - 315);
        spend(reject);
        assertEq(freeOf(account), CAP - LIMIT, "the refund has covered the penalty");
    }

    function test_no_penalty_is_paid_after_the_sponsor_has_ended_the_voucher() public {
        give(openTerms());
        (bytes32 first, bytes32 second) = (rent(DURATION), rent(2 * DURATION));
        VM.warp(START + DURATION - NOTICE);
        refund();
        spend(closing(second));
        refuse(abi.encodeCall(IMarket.reject, (first)), beyond(block.timestamp, block.timestamp));
    }

    /// @dev The most that a holder gets out as its own provider: the limit for each day begun, less the Market's fee.
    function test_a_holder_that_rents_from_itself_takes_the_limit_each_day() public {
        giveLimited();
        for (uint256 day = 0; day < 10; ++day) {
            VM.warp(START + day * 1 days);
            Trade memory t = voucherTrade(DURATION);
            (t.accept.provider, t.accept.bondSeconds, t.bid.minBond) = (holder, 0, 0);
            signAs(t, HOLDER_KEY, HOLDER_KEY);
            spend(settling(t));
            assertEq(available(), 0, "no more today");
            VM.prank(holder);
            market.activate(t.accept.bid);
            VM.warp(block.timestamp + DURATION + HOLD);
            market.finish(t.accept.bid);
        }
        assertEq(freeOf(holder), 10 * uint256(LIMIT) * 99 / 100, "taken");
        VM.warp(END);
        assertEq(available(), 0, "over");
    }

    // --------------------------------------------------------------------------------------------------- refunds

    function test_the_sponsor_ends_a_voucher_and_collects_refunds_later() public {
        give(openTerms());
        bytes32 id = rent(DURATION);
        VM.warp(START + 100);
        VM.expectEmit(true, true, true, true, address(vouchers));
        emit IVouchers.VoucherRefunded(account, SPONSOR, CAP - ESCROW);
        refund();
        fund(account, ESCROW);
        assertEq(available(), 0, "ended");
        refuse(topUp(id, 1), beyond(START + DURATION + 1, START + 100));
        refuse(settling(voucherTrade(300)), beyond(START + 700, START + 100));
        spend(closing(id));
        VM.warp(START + 200);
        vouchers.refund(account);
        vouchers.refund(account);
        uint256 back = CAP + ESCROW - 160 * RATE;
        assertEq(token.balanceOf(SPONSOR), 100 * DEPOSIT - CAP + back, "the sponsor's wallet");
        assertEq(vouchers.voucher(account).refunded, back, "refunded");
        assertEq(vouchers.voucher(account).terms.end, START + 100, "the end stays");
    }

    function test_tokens_sent_to_the_account_go_to_the_sponsor() public {
        give(openTerms());
        VM.prank(SPONSOR);
        token.transfer(account, 7);
        refund();
        assertEq(token.balanceOf(SPONSOR), 100 * DEPOSIT, "all of it");
    }

    function test_anybody_refunds_from_the_end_on() public {
        give(openTerms());
        VM.warp(END - 1);
        assertEq(available(), CAP, "not yet ended");
        VM.prank(holder);
        VM.expectRevert(abi.encodeWithSelector(IVouchers.NotSponsor.selector, holder, SPONSOR));
        vouchers.refund(account);
        VM.warp(END);
        VM.prank(holder);
        vouchers.refund(account);
        assertEq(token.balanceOf(SPONSOR), 100 * DEPOSIT, "all of it");
    }

    // ------------------------------------------------------------------------------------------------ odd tokens

    function test_six_decimals_leave_less_than_a_coin_behind() public {
        useUsdc();
        give(openTerms());
        Trade memory t = voucherTrade(DURATION);
        (t.accept.rate, t.bid.minBond) = (RATE - 1, 0);
        signAs(t, HOLDER_KEY, PROVIDER_KEY);
        spend(settling(t));
        refund();
        assertEq(token.balanceOf(SPONSOR), 100_000e6 - 3.6e6, "whole coins");
        assertEq(freeOf(account), DURATION, "dust");
    }

    function test_the_cap_is_what_arrives_of_a_token_that_takes_a_fee() public {
        token.transfer(address(vouchers), 7);
        tax();
        give(openTerms());
        assertEq(vouchers.voucher(account).cap, 81 ether, "after two transfers");
        assertEq(token.balanceOf(address(vouchers)), 7, "stray tokens go to no voucher");
    }

    function test_a_token_cannot_call_back_while_a_voucher_is_made() public {
        useToken(address(new CallbackToken()));
        give(IVouchers.Terms(stranger, END, 0, new address[](0)));
        bytes[3] memory calls = [
            abi.encodeCall(IVouchers.create, (openTerms(), 1)),
            abi.encodeCall(IVouchers.refund, (account)),
            abi.encodeCall(IVouchers.callFor, (account, IMarket.Call(holder, "", 0, 0), ""))
        ];
        for (uint256 i = 0; i < calls.length; ++i) {
            CallbackToken(address(token)).arm(calls[i]);
            VM.expectRevert(abi.encodeWithSignature("ReentrancyGuardReentrantCall()"));
            give(openTerms());
        }
    }
}
