// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IMarket } from "../../src/market/interfaces/IMarket.sol";
import { IReclaims } from "../../src/payments/interfaces/IReclaims.sol";
import { PaymentsFixture } from "./PaymentsFixture.sol";

contract ReclaimsTest is PaymentsFixture {
    bytes32 private id;
    IReclaims.Consent private consent;
    bytes private signature;

    function setUp() public override {
        super.setUp();
        agree(activeLease(), BUYER_KEY);
    }

    function agree(bytes32 lease, uint256 key) private {
        (id, consent) = (lease, consentTo(lease, VM.addr(key)));
        signature = signConsent(key, consent);
    }

    function waitOutANotice() private {
        giveNotice(id);
        VM.warp(block.timestamp + WARNING);
    }

    function reclaim() private {
        VM.prank(provider);
        reclaims.reclaim(consent, signature);
    }

    function refuse(bytes memory reason) private {
        VM.expectRevert(reason);
        reclaim();
    }

    function notDue(uint256 due) private pure returns (bytes memory) {
        return abi.encodeWithSelector(IReclaims.NotDue.selector, due, due + GRACE);
    }

    function notItsProvider(address caller) private view returns (bytes memory) {
        return abi.encodeWithSelector(IReclaims.NotItsProvider.selector, caller, id);
    }

    /// @dev Nodes build these bytes themselves.
    function test_closing_is_a_revocation_with_the_terms_and_a_close() public view {
        IMarket.Accept memory guard =
            IMarket.Accept(id, 0, address(reclaims), provider, 0, RATE, 0, WARNING, 0, false, 0);
        bytes memory data = both(abi.encodeCall(IMarket.revokeAccept, (guard)), abi.encodeCall(IMarket.close, (id)));
        IMarket.Call memory wanted = IMarket.Call(buyer, data, type(uint64).max, 0);
        assertEq(keccak256(abi.encode(reclaims.closing(consent))), keccak256(abi.encode(wanted)), "closing");
        assertEq(reclaims.GRACE(), GRACE, "grace");
    }

    function testFuzz_a_provider_that_reclaims_keeps_its_bond_and_points(uint256 age, uint256 late) public {
        VM.warp(START + bound(age, 0, DURATION));
        waitOutANotice();
        VM.warp(block.timestamp + bound(late, 0, GRACE));
        VM.expectEmit(true, true, true, true, address(reclaims));
        emit IReclaims.Reclaimed(id, provider);
        reclaim();
        uint256 billed = block.timestamp + NOTICE - START;
        if (billed > DURATION) billed = DURATION;
        assertEnded(id, IMarket.EndReason.Closed, START + billed);
        assertEq(freeOf(provider), DEPOSIT + billed * NET_RATE, "bond and pay");
        assertEq(pointsOf(provider), billed * FEE_RATE / BASE_UNITS_PER_POINT, "points");
        assertEq(freeOf(buyer), DEPOSIT - billed * RATE, "the buyer's refund");
        assertTrue(!market.isOperator(address(reclaims), buyer), "no operator afterwards");
    }

    function test_a_notice_is_public() public {
        VM.expectEmit(true, true, true, true, address(reclaims));
        emit IReclaims.NoticeGiven(id, provider, START);
        giveNotice(id);
        bytes32[] memory ids = new bytes32[](2);
        ids[1] = id;
        uint64[] memory times = reclaims.noticesOf(ids);
        assertTrue(times.length == 2 && times[0] == 0 && times[1] == START, "times");
    }

    function test_nothing_is_reclaimed_without_a_notice_or_before_it_has_run_out() public {
        refuse(abi.encodeWithSelector(IReclaims.NotDue.selector, 0, 0));
        giveNotice(id);
        VM.warp(START + WARNING - 1);
        refuse(notDue(START + WARNING));
        VM.warp(START + WARNING);
        reclaim();
    }

    function test_a_notice_lapses_and_a_new_one_runs_in_full() public {
        giveNotice(id);
        VM.warp(START + WARNING + GRACE + 1);
        refuse(notDue(START + WARNING));
        giveNotice(id);
        refuse(notDue(block.timestamp + WARNING));
        VM.warp(block.timestamp + WARNING + GRACE);
        reclaim();
    }

    function test_only_the_provider_and_its_operators_give_notice_and_reclaim() public {
        waitOutANotice();
        VM.startPrank(operator);
        VM.expectRevert(notItsProvider(operator));
        reclaims.giveNotice(id);
        VM.expectRevert(notItsProvider(operator));
        reclaims.reclaim(consent, signature);
        VM.stopPrank();
        VM.prank(provider);
        market.setOperator(operator, true);
        VM.startPrank(operator);
        reclaims.giveNotice(id);
        VM.warp(block.timestamp + WARNING);
        reclaims.reclaim(consent, signature);
    }

    function test_only_an_active_lease_takes_a_notice() public {
        waitOutANotice();
        reclaim();
        refuse(notItsProvider(provider));
        Trade memory t = goodTrade();
        t.bid.salt = 2;
        resign(t);
        id = settle(t);
        VM.expectRevert(notItsProvider(provider));
        giveNotice(id);
    }

    function test_a_consent_holds_for_its_provider_and_rate_only() public {
        waitOutANotice();
        bytes memory other = abi.encodeWithSelector(IReclaims.OtherTerms.selector, id);
        consent.provider = stranger;
        signature = signConsent(BUYER_KEY, consent);
        refuse(other);
        (consent.provider, consent.maxRate) = (provider, RATE - 1);
        signature = signConsent(BUYER_KEY, consent);
        refuse(other);
        consent.maxRate = RATE + 1;
        signature = signConsent(BUYER_KEY, consent);
        reclaim();
    }

    function testFuzz_no_term_of_a_consent_can_be_changed(uint256 term, uint32 by) public {
        IReclaims.Consent memory meant = consent;
        term %= 4;
        if (term == 0) meant.notice += uint32(bound(by, 1, 1 days));
        if (term == 1) meant.maxRate -= uint32(bound(by, 1, 1 days));
        if (term == 2) meant.provider = stranger;
        if (term == 3) meant.lease = bytes32(uint256(by));
        signature = signConsent(BUYER_KEY, meant);
        waitOutANotice();
        VM.prank(provider);
        (, bytes memory answer) = address(reclaims).call(abi.encodeCall(IReclaims.reclaim, (consent, signature)));
        assertEq(bytes4(answer), IMarket.CallSignatureInvalid.selector, "reason");
    }

    function test_a_consent_works_through_no_other_contract() public {
        give(openTerms());
        IMarket.Call memory call = reclaims.closing(consent);
        VM.expectRevert(abi.encodeWithSelector(IMarket.NotProvider.selector, buyer, reclaims));
        market.callFor(call, signature);
        agree(rent(DURATION), HOLDER_KEY);
        call = reclaims.closing(consent);
        VM.expectRevert(abi.encodeWithSelector(IMarket.NotProvider.selector, holder, reclaims));
        vouchers.callFor(account, call, signature);
    }

    function test_a_provider_cannot_consent_for_its_buyer() public {
        agree(id, PROVIDER_KEY);
        waitOutANotice();
        refuse(abi.encodeWithSelector(IMarket.NotBuyer.selector, provider, buyer));
    }

    function test_an_operators_consent_holds_only_while_it_is_one() public {
        agree(id, OPERATOR_KEY);
        waitOutANotice();
        refuse(abi.encodeWithSelector(IMarket.NotBuyer.selector, operator, buyer));
        VM.prank(buyer);
        market.setOperator(operator, true);
        reclaim();
    }

    function test_a_buyer_cannot_take_its_own_consent_back() public {
        waitOutANotice();
        VM.startPrank(buyer);
        market.bumpEpoch();
        market.withdraw(DEPOSIT - ESCROW);
        VM.stopPrank();
        reclaim();
    }

    function test_a_vouchers_lease_is_reclaimed_even_after_the_voucher_was_ended() public {
        give(openTerms());
        agree(rent(DURATION), HOLDER_KEY);
        VM.prank(SPONSOR);
        vouchers.refund(account);
        waitOutANotice();
        reclaim();
        assertEq(freeOf(account), ESCROW - (WARNING + NOTICE) * RATE, "refunded to the voucher");
        assertTrue(!market.isOperator(account, holder), "no operator of the voucher");
        assertTrue(!market.isOperator(address(reclaims), holder), "nor of Reclaims");
    }
}
