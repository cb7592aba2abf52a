// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Multicall } from "@openzeppelin/contracts/utils/Multicall.sol";

import { CloudToken } from "../../src/market/CloudToken.sol";
import { IMarket } from "../../src/market/interfaces/IMarket.sol";
import { IDeposits } from "../../src/payments/interfaces/IDeposits.sol";
import { IReclaims } from "../../src/payments/interfaces/IReclaims.sol";
import { IVouchers } from "../../src/payments/interfaces/IVouchers.sol";
import { MarketFixture } from "../market/MarketFixture.sol";

/// @title A Market with the three payment contracts, an owner of tokens, a relayer, a sponsor and a holder
/// @dev Digests are built here from the standards' type strings, not asked of the contracts under test.
abstract contract PaymentsFixture is MarketFixture {
    struct Signed {
        IMarket.Call request;
        bytes signature;
    }

    uint256 internal constant OWNER_KEY = 0x0e4;
    uint256 internal constant HOLDER_KEY = 0x401d;
    uint96 internal constant CAP = 100 ether;
    uint64 internal constant END = START + 10 days;
    /// @dev Seconds of an interruptible lease's notice.
    uint32 internal constant WARNING = 120;
    uint32 internal constant GRACE = 600;
    address internal constant RELAYER = address(0x4e1a);
    address internal constant SPONSOR = address(0x5905);

    IDeposits internal deposits;
    IVouchers internal vouchers;
    IReclaims internal reclaims;
    address internal owner;
    address internal holder;
    /// @dev The latest voucher's.
    address internal account;
    uint256 internal unit;
    uint64 private salts;

    function setUp() public virtual override {
        super.setUp();
        (owner, holder) = (VM.addr(OWNER_KEY), VM.addr(HOLDER_KEY));
        deployPayments();
    }

    /// @dev Starts over with a Market for another token.
    function useToken(address other) internal {
        token = CloudToken(other);
        market = deploy(token, defaultParams(), SALT);
        deployPayments();
        fund(buyer, DEPOSIT / unit);
        fund(provider, DEPOSIT / unit);
    }

    function useUsdc() internal {
        useToken(create(VM.parseJsonBytes(VM.readFile("test/payments/FakeUsdc.json"), ".bytecode")));
    }

    function deployPayments() private {
        unit = market.unit();
        deposits = IDeposits(deployCompanion("Deposits", address(market)));
        vouchers = IVouchers(deployCompanion("Vouchers", address(market)));
        reclaims = IReclaims(deployWith("Reclaims", abi.encode(market, vouchers)));
        token.transfer(owner, DEPOSIT / unit);
        token.transfer(SPONSOR, 100 * DEPOSIT / unit);
        VM.prank(SPONSOR);
        token.approve(address(vouchers), type(uint256).max);
    }

    // ---------------------------------------------------------------------------------------------- signed calls

    function signed(uint256 key, bytes memory data) internal returns (Signed memory s) {
        s.request = IMarket.Call(VM.addr(key), data, type(uint64).max, ++salts);
        s.signature = sign(key, callDigest(s.request));
    }

    function both(bytes memory first, bytes memory second) internal pure returns (bytes memory) {
        bytes[] memory calls = new bytes[](2);
        (calls[0], calls[1]) = (first, second);
        return abi.encodeCall(Multicall.multicall, (calls));
    }

    /// @dev The owner's withdrawal of `amount` base units, of which `fee` go to `relayer`.
    function withdrawal(uint256 amount, address relayer, uint256 fee) internal pure returns (bytes memory) {
        return both(
            abi.encodeCall(IMarket.withdrawTo, (VM.addr(OWNER_KEY), amount - fee)),
            abi.encodeCall(IMarket.withdrawTo, (relayer, fee))
        );
    }

    // -------------------------------------------------------------------------------------------------- deposits

    function order(uint256 amount, uint256 fee) internal returns (IDeposits.Deposit memory) {
        return IDeposits.Deposit(owner, amount, RELAYER, fee, uint64(block.timestamp + 600), ++salts);
    }

    function orderDigest(IDeposits.Deposit memory o) internal view returns (bytes32) {
        bytes32 typeHash = keccak256(
            "Deposit(address owner,uint256 amount,address relayer,uint256 fee,uint64 validUntil,uint64 salt)"
        );
        bytes32 hashed = keccak256(abi.encode(typeHash, o.owner, o.amount, o.relayer, o.fee, o.validUntil, o.salt));
        return keccak256(abi.encodePacked(hex"1901", market.domainSeparator(), hashed));
    }

    function permitOf(IDeposits.Deposit memory o) internal view returns (IDeposits.TokenSignature memory) {
        bytes32 typeHash =
            keccak256("Permit(address owner,address spender,uint256 value,uint256 nonce,uint256 deadline)");
        return forToken(abi.encode(typeHash, owner, deposits, o.amount + o.fee, token.nonces(owner), o.validUntil));
    }

    function authorizationOf(IDeposits.Deposit memory o) internal view returns (IDeposits.TokenSignature memory) {
        bytes32 typeHash = keccak256(
            "ReceiveWithAuthorization(address from,address to,uint256 value,uint256 validAfter,uint256 validBefore,bytes32 nonce)"
        );
        bytes32 nonce = orderDigest(o);
        return forToken(abi.encode(typeHash, owner, deposits, o.amount + o.fee, 0, uint256(o.validUntil) + 1, nonce));
    }

    function forToken(bytes memory encoded) private view returns (IDeposits.TokenSignature memory t) {
        bytes32 digest = keccak256(abi.encodePacked(hex"1901", token.DOMAIN_SEPARATOR(), keccak256(encoded)));
        (t.v, t.r, t.s) = VM.sign(OWNER_KEY, digest);
    }

    // -------------------------------------------------------------------------------------------------- vouchers

    /// @dev Any provider, no daily limit.
    function openTerms() internal view returns (IVouchers.Terms memory) {
        return IVouchers.Terms(holder, END, 0, new address[](0));
    }

    function give(IVouchers.Terms memory terms) internal {
        VM.prank(SPONSOR);
        account = vouchers.create(terms, CAP / unit);
    }

    /// @dev A new trade that the voucher pays for, signed by its holder and the provider.
    function voucherTrade(uint32 duration) internal returns (Trade memory t) {
        t = goodTrade();
        (t.bid.buyer, t.bid.settler, t.bid.duration, t.bid.salt) = (account, account, duration, ++salts);
        (t.bid.validUntil, t.accept.settleBy) = (uint64(block.timestamp + 600), uint64(block.timestamp + 300));
        t.accept.maxDuration = 366 days;
        signAs(t, HOLDER_KEY, PROVIDER_KEY);
    }

    function signAs(Trade memory t, uint256 buyerKey, uint256 providerKey) internal view {
        t.accept.bid = market.bidDigest(t.bid);
        t.bidSignature = sign(buyerKey, t.accept.bid);
        t.acceptSignature = sign(providerKey, market.acceptDigest(t.accept));
    }

    function settling(Trade memory t) internal pure returns (bytes memory) {
        return abi.encodeCall(IMarket.settle, (t.bid, t.bidSignature, t.accept, t.acceptSignature));
    }

    /// @dev The holder's call, through the voucher.
    function spend(bytes memory data) internal {
        Signed memory s = signed(HOLDER_KEY, data);
        vouchers.callFor(account, s.request, s.signature);
    }

    /// @dev A lease of the voucher, active since now.
    function rent(uint32 duration) internal returns (bytes32 id) {
        Trade memory t = voucherTrade(duration);
        spend(settling(t));
        id = t.accept.bid;
        VM.prank(provider);
        market.activate(id);
    }

    // -------------------------------------------------------------------------------------------------- reclaims

    function consentTo(bytes32 id, address signer) internal view returns (IReclaims.Consent memory) {
        return IReclaims.Consent(id, signer, provider, RATE, WARNING);
    }

    function signConsent(uint256 key, IReclaims.Consent memory c) internal view returns (bytes memory) {
        return sign(key, callDigest(reclaims.closing(c)));
    }

    function giveNotice(bytes32 id) internal {
        VM.prank(provider);
        reclaims.giveNotice(id);
    }
}
