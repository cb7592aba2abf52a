// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";

import { IMarket } from "../../src/market/interfaces/IMarket.sol";
import { IDeposits } from "../../src/payments/interfaces/IDeposits.sol";
import { IReclaims } from "../../src/payments/interfaces/IReclaims.sol";
import { IVouchers } from "../../src/payments/interfaces/IVouchers.sol";
import { History } from "../trust/History.sol";
import { PaymentsFixture } from "./PaymentsFixture.sol";

/// @title Vouchers are spent, reclaimed and refunded one after another, while an owner without gas moves USDC in and out
/// @dev Only `provider` is on the vouchers' list. The holder also tries `buyer`, as a provider of its own.
contract PaymentsHistoryTest is PaymentsFixture, History {
    uint256 private constant SLOTS = 3;
    /// @dev Not a whole number of coins, so that refunds leave dust.
    uint64 private constant ODD_RATE = RATE - 1;

    bytes32[SLOTS] private leases;
    mapping(bytes32 lease => uint256) private noticeAt;

    uint256 private holderKey = HOLDER_KEY;
    uint256 private createdAt;
    /// @dev The end as agreed, and as the sponsor may have brought it forward.
    uint256 private agreedEnd;
    uint256 private end;
    uint256 private limit;
    uint256 private dayEnd;
    /// @dev The balance below which the current day does not go.
    uint256 private floor;
    /// @dev Base units that earlier vouchers have kept, and coins that the sponsor should have.
    uint256 private dust;
    uint256 private sponsorHas;

    uint256 private ownerDeposited;
    uint256 private relayerEarned;

    function setUp() public override {
        super.setUp();
        useUsdc();
        sponsorHas = token.balanceOf(SPONSOR);
        creates();
    }

    function outcomes() internal pure override returns (bytes memory) {
        return bytes.concat(
            bytes.concat(IVouchers.callFor.selector, IVouchers.refund.selector, IVouchers.NotSponsor.selector),
            bytes.concat(IVouchers.CallNotAllowed.selector, IVouchers.ProviderNotAllowed.selector),
            bytes.concat(IVouchers.BeyondVoucherEnd.selector, IVouchers.DailyLimitReached.selector),
            bytes.concat(IReclaims.reclaim.selector, IReclaims.NotDue.selector, IMarket.NotProvider.selector),
            bytes.concat(IDeposits.depositWithAuthorization.selector, IDeposits.DepositWasMade.selector),
            bytes.concat(IMarket.callFor.selector, IMarket.CallWasMade.selector, IMarket.CallSignatureInvalid.selector)
        );
    }

    function act() internal override {
        (uint256 kind, uint256 slot) = (roll(16), roll(SLOTS));
        if (kind == 0) depositsAndWithdraws();
        else if (kind == 1) refunds(oneIn(4) ? SPONSOR : holder);
        else if (kind == 2) waitAround(oneIn(4) ? end - roll(2) * 1 hours : dayEnd);
        else if (kind == 3) spends(IVouchers.CallNotAllowed.selector, abi.encodeCall(IMarket.withdrawTo, (holder, 1)));
        else if (kind == 4 && block.timestamp >= end) replaces();
        else if (!isActive(slot)) settles(slot);
        else if (kind <= 8) topsUp(leases[slot]);
        else if (kind == 9) spends(DONE, abi.encodeCall(IMarket.close, (leases[slot])));
        else if (kind <= 11) rejects(leases[slot]);
        else if (kind <= 13) givesNotice(leases[slot]);
        else reclaimsLease(leases[slot]);
    }

    function compare() internal view override {
        assertTrue(!market.isOperator(account, holder), "the holder is no operator of the voucher");
        assertTrue(!market.isOperator(address(reclaims), holder), "nor of Reclaims");
        // Whatever has left the voucher is with the listed provider, in its leases, or to be burned.
        uint256 owed = dust + freeOf(account) + freeOf(provider) + feesInBucket() + DEPOSIT + ownerDeposited * unit;
        for (uint256 i = 0; i < SLOTS; ++i) {
            owed += lockedBy(leases[i]);
            assertTrue(market.lease(leases[i]).fundedUntil <= agreedEnd, "no lease outlasts the voucher");
        }
        assertEq(token.balanceOf(address(market)) * unit, owed, "the Market's tokens");
        assertEq(freeOf(buyer), DEPOSIT, "the unlisted provider");
        assertEq(token.balanceOf(SPONSOR), sponsorHas, "the sponsor's wallet");
        assertEq(freeOf(owner), ownerDeposited * unit, "the owner's deposit");
        assertEq(token.balanceOf(RELAYER), relayerEarned, "the relayer's wallet");
        assertEq(token.balanceOf(owner), DEPOSIT / unit - ownerDeposited - relayerEarned, "the owner's wallet");
        assertEq(token.balanceOf(address(vouchers)) + token.balanceOf(address(deposits)), 0, "left behind");
        IVouchers.VoucherView memory v = vouchers.voucher(account);
        assertEq(v.available, allowed(), "available");
        uint256 daysBegun = 1 + (block.timestamp - createdAt) / 1 days;
        assertTrue(limit == 0 || v.cap - v.free - v.refunded <= limit * daysBegun, "the limit for each day");
    }

    // -------------------------------------------------------------------------------------------------- vouchers

    function creates() private {
        holder = VM.addr(++holderKey);
        (createdAt, dayEnd, limit) = (block.timestamp, 0, roll(4) * 2 ether + (oneIn(4) ? 0 : 1 ether));
        end = agreedEnd = block.timestamp + 1 hours + roll(3 days);
        IVouchers.Terms memory terms = IVouchers.Terms(holder, uint64(end), uint96(limit), new address[](1));
        terms.providers[0] = provider;
        give(terms);
        sponsorHas -= CAP / unit;
    }

    function replaces() private {
        waitUntil(agreedEnd + HOLD);
        for (uint256 i = 0; i < SLOTS; ++i) {
            if (isActive(i)) market.finish(leases[i]);
        }
        refunds(stranger);
        assertTrue(freeOf(account) < unit, "all is back");
        dust += freeOf(account);
        // Rejects burn bonds: the provider must not run out, nor the sponsor.
        fund(provider, 10e6);
        token.transfer(SPONSOR, CAP / unit);
        sponsorHas += CAP / unit;
        creates();
    }

    function refunds(address sender) private {
        uint256 coins = freeOf(account) / unit;
        bytes4 wanted = sender == SPONSOR || block.timestamp >= end ? DONE : IVouchers.NotSponsor.selector;
        if (!expect(wanted, sender, address(vouchers), abi.encodeCall(IVouchers.refund, (account)))) return;
        sponsorHas += coins;
        end = Math.min(end, block.timestamp);
    }

    function settles(uint256 slot) private {
        Trade memory t = voucherTrade(uint32(300 + roll(oneIn(8) ? 1 days : 1 hours)));
        bool listed = !oneIn(5);
        (t.accept.provider, t.accept.rate, t.bid.minBond) = (listed ? provider : buyer, ODD_RATE, 0);
        signAs(t, holderKey, listed ? PROVIDER_KEY : BUYER_KEY);
        uint256 cost = uint256(ODD_RATE) * t.bid.duration;
        bytes4 wanted = DONE;
        if (!listed) wanted = IVouchers.ProviderNotAllowed.selector;
        else if (block.timestamp + ACTIVATE_WITHIN + t.bid.duration > end) wanted = IVouchers.BeyondVoucherEnd.selector;
        else if (cost > freeOf(account)) wanted = IMarket.BuyerFunds.selector;
        if (!pays(wanted, cost, settling(t))) return;
        leases[slot] = t.accept.bid;
        waitUntil(block.timestamp + roll(2) * ACTIVATE_WITHIN);
        VM.prank(provider);
        market.activate(t.accept.bid);
    }

    function topsUp(bytes32 id) private {
        uint256 funded = market.lease(id).fundedUntil;
        uint256 secs = oneIn(4) && funded + 1 < end ? end - funded - 1 + roll(3) : 1 + roll(1 hours);
        bytes4 wanted = DONE;
        if (block.timestamp >= funded) wanted = IMarket.LeaseOver.selector;
        else if (secs * ODD_RATE > freeOf(account)) wanted = IMarket.InsufficientFree.selector;
        else if (funded + secs > end) wanted = IVouchers.BeyondVoucherEnd.selector;
        pays(wanted, secs * ODD_RATE, abi.encodeCall(IMarket.topUp, (id, uint32(secs))));
    }

    function rejects(bytes32 id) private {
        IMarket.LeaseView memory l = market.lease(id);
        // Shortly before its funds end, the penalty exceeds the refund.
        if (oneIn(2)) waitUntil(l.fundedUntil - roll(600));
        bytes memory call = abi.encodeCall(IMarket.reject, (id));
        if (block.timestamp >= l.fundedUntil) {
            spends(IMarket.LeaseOver.selector, call);
            return;
        }
        uint256 billed = Math.min(block.timestamp + NOTICE, l.fundedUntil);
        uint256 disputed = billed - Math.max(l.paidUntil, block.timestamp - HOLD);
        uint256 penalty = Math.ceilDiv((disputed + Math.min(disputed, BOND_SECONDS)) * ODD_RATE, 4);
        uint256 cost = Math.saturatingSub(penalty, (l.fundedUntil - billed) * ODD_RATE);
        pays(cost > freeOf(account) ? IMarket.InsufficientFree.selector : DONE, cost, call);
    }

    /// @dev A call that takes `cost` of the balance, unless it fails as `wanted` or the terms forbid it.
    function pays(bytes4 wanted, uint256 cost, bytes memory data) private returns (bool paid) {
        if (wanted == DONE && cost > allowed()) {
            wanted = block.timestamp >= end ? IVouchers.BeyondVoucherEnd.selector : IVouchers.DailyLimitReached.selector;
        }
        uint256 before = freeOf(account);
        paid = spends(wanted, data);
        if (paid && cost != 0 && block.timestamp >= dayEnd) {
            (dayEnd, floor) = (block.timestamp + 1 days, Math.saturatingSub(before, limit));
        }
    }

    function spends(bytes4 wanted, bytes memory data) private returns (bool) {
        Signed memory s = signed(holderKey, data);
        bytes memory call = abi.encodeCall(IVouchers.callFor, (account, s.request, s.signature));
        return expect(wanted, stranger, address(vouchers), call);
    }

    function allowed() private view returns (uint256) {
        uint256 free = freeOf(account);
        if (block.timestamp >= end) return 0;
        if (limit == 0) return free;
        return block.timestamp < dayEnd ? free - floor : Math.min(free, limit);
    }

    function isActive(uint256 slot) private view returns (bool) {
        return market.lease(leases[slot]).state == IMarket.LeaseState.Active;
    }

    // -------------------------------------------------------------------------------------------------- reclaims

    function givesNotice(bytes32 id) private {
        giveNotice(id);
        noticeAt[id] = block.timestamp;
        if (oneIn(2)) reclaimsLease(id);
    }

    function reclaimsLease(bytes32 id) private {
        IReclaims.Consent memory consent = consentTo(id, holder);
        bytes memory signature = signConsent(holderKey, consent);
        bytes memory call = abi.encodeCall(IVouchers.callFor, (account, reclaims.closing(consent), signature));
        expect(IMarket.NotProvider.selector, provider, address(vouchers), call);

        uint256 due = noticeAt[id] + WARNING;
        waitAround(due + roll(2) * GRACE);
        bytes4 wanted = block.timestamp >= due && block.timestamp <= due + GRACE ? DONE : IReclaims.NotDue.selector;
        (uint256 free, uint256 points) = (freeOf(provider), pointsOf(provider));
        uint256 paidUntil = market.lease(id).paidUntil;
        call = abi.encodeCall(IReclaims.reclaim, (consent, signature));
        if (!expect(wanted, provider, address(reclaims), call)) return;
        uint256 pay = (market.lease(id).paidUntil - paidUntil) * (ODD_RATE - FEE_RATE);
        assertEq(freeOf(provider), free + uint256(ODD_RATE) * BOND_SECONDS + pay, "the whole bond and all pay");
        assertTrue(pointsOf(provider) >= points, "no points lost");
    }

    // -------------------------------------------------------------------------------------------------- deposits

    /// @dev A stranger sends each, tries it again, and tries to get the withdrawal's fee.
    function depositsAndWithdraws() private {
        uint256 fee = 1 + roll(1000);
        IDeposits.Deposit memory o = order(fee + 1 + roll(1e5), fee);
        bytes memory call = abi.encodeCall(IDeposits.depositWithAuthorization, (o, authorizationOf(o)));
        expect(DONE, stranger, address(deposits), call);
        expect(IDeposits.DepositWasMade.selector, stranger, address(deposits), call);

        uint256 coins = fee + 1 + roll(o.amount - fee);
        Signed memory s = signed(OWNER_KEY, withdrawal(coins * unit, RELAYER, fee * unit));
        call = abi.encodeCall(IMarket.callFor, (s.request, s.signature));
        s.request.data = withdrawal(coins * unit, stranger, fee * unit);
        bytes memory redirected = abi.encodeCall(IMarket.callFor, (s.request, s.signature));
        expect(IMarket.CallSignatureInvalid.selector, stranger, address(market), redirected);
        expect(DONE, stranger, address(market), call);
        expect(IMarket.CallWasMade.selector, stranger, address(market), call);
        ownerDeposited += o.amount - coins;
        relayerEarned += 2 * fee;
    }
}
