// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IMarket } from "../../src/market/interfaces/IMarket.sol";
import { IDeposits } from "../../src/payments/interfaces/IDeposits.sol";
import { IReclaims } from "../../src/payments/interfaces/IReclaims.sol";
import { IVouchers } from "../../src/payments/interfaces/IVouchers.sol";
import { PaymentsFixture } from "./PaymentsFixture.sol";

/// @dev These write snapshots/payments.json under `bin/test --gas`. The token is FakeUsdc.
contract PaymentsGasTest is PaymentsFixture {
    function setUp() public override {
        super.setUp();
        useUsdc();
        token.transfer(RELAYER, 1);
        // The provider has traded before, and the Market has fees to burn.
        bytes32 id = activeLease();
        VM.prank(buyer);
        market.close(id);
    }

    function note(string memory name) private {
        VM.snapshotGasLastCall("payments", name);
    }

    function reclaim(bytes32 id, uint256 key, string memory name) private {
        IReclaims.Consent memory consent = consentTo(id, VM.addr(key));
        bytes memory signature = signConsent(key, consent);
        giveNotice(id);
        if (key == BUYER_KEY) note("give notice");
        VM.warp(block.timestamp + WARNING);
        VM.prank(provider);
        reclaims.reclaim(consent, signature);
        note(name);
    }

    function test_gas_of_a_first_deposit_by_authorization_and_a_withdrawal() public {
        IDeposits.Deposit memory o = order(10e6, 5e4);
        deposits.depositWithAuthorization(o, authorizationOf(o));
        note("first deposit by authorization");
        Signed memory s = signed(OWNER_KEY, withdrawal(5 ether, RELAYER, 0.05 ether));
        market.callFor(s.request, s.signature);
        note("signed withdrawal with a fee");
    }

    function test_gas_of_a_first_deposit_by_permit() public {
        IDeposits.Deposit memory o = order(10e6, 5e4);
        deposits.depositWithPermit(o, sign(OWNER_KEY, orderDigest(o)), permitOf(o));
        note("first deposit by permit");
    }

    function test_gas_of_a_voucher() public {
        give(IVouchers.Terms(stranger, END, 0, new address[](0)));
        give(IVouchers.Terms(holder, END, CAP / 2, new address[](0)));
        note("create a voucher");
        Trade memory t = voucherTrade(DURATION);
        spend(settling(t));
        note("settle by voucher, its first payment");
        VM.prank(provider);
        market.activate(t.accept.bid);
        spend(abi.encodeCall(IMarket.topUp, (t.accept.bid, 600)));
        note("top up by voucher");
        spend(abi.encodeCall(IMarket.close, (t.accept.bid)));
        note("close by voucher");
        reclaim(rent(DURATION), HOLDER_KEY, "reclaim from a voucher");
        VM.prank(SPONSOR);
        vouchers.refund(account);
        note("refund a voucher");
    }

    function test_gas_of_a_settlement_with_the_last_of_16_providers() public {
        IVouchers.Terms memory terms = IVouchers.Terms(holder, END, CAP / 2, new address[](16));
        terms.providers[15] = provider;
        give(terms);
        spend(settling(voucherTrade(DURATION)));
        note("settle by voucher, the last of 16 providers");
    }

    function test_gas_of_a_reclaim() public {
        Trade memory t = goodTrade();
        t.bid.salt = 2;
        resign(t);
        bytes32 id = settle(t);
        VM.prank(provider);
        market.activate(id);
        reclaim(id, BUYER_KEY, "reclaim");
    }
}
