// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IERC1155Errors } from "@openzeppelin/contracts/interfaces/draft-IERC6093.sol";

import { CloudToken } from "../../src/market/CloudToken.sol";
import { IMarket } from "../../src/market/interfaces/IMarket.sol";
import { IReservations } from "../../src/reservations/IReservations.sol";
import { MarketFixture } from "../market/MarketFixture.sol";

/// @title A Market with Reservations, and a provider, a buyer and a stranger who have coins in their wallets
/// @dev Ids and digests are built here from the interface's description, not asked of the contract under test.
abstract contract ReservationsFixture is MarketFixture {
    /// @dev Hour 0 of the usual series begins a day after START.
    uint64 internal constant BEGIN = START + 1 days;
    uint16 internal constant LENGTH = 10;
    uint32 internal constant UNITS = 5;
    /// @dev Coins for one unit-hour. The price is odd, so that fees and returns are rounded.
    uint96 internal constant PRICE = 1_000_003;
    uint96 internal constant UNIT_BOND = 200_000;
    uint16 internal constant RETURN_BPS = 7500;
    uint256 internal constant ALL_BOND = uint256(UNIT_BOND) * UNITS * LENGTH;
    uint256 internal constant WALLET = 10_000e6;
    uint256 internal constant ANSWER_WITHIN = 1 hours;
    uint256 internal constant CLAIM_AFTER = 1 days;
    uint256 internal constant SHORTEST_LEASE = 300;

    IReservations internal reservations;
    uint64 private salts;

    error WrongOutcome(bool ok, bytes got, bytes wanted);

    function setUp() public virtual override {
        super.setUp();
        deployReservations();
    }

    /// @dev Starts over with a Market for another token.
    function useToken(address other) internal {
        token = CloudToken(other);
        market = deploy(token, defaultParams(), SALT);
        fund(buyer, DEPOSIT / market.unit());
        fund(provider, DEPOSIT / market.unit());
        deployReservations();
    }

    function useUsdc() internal {
        useToken(create(VM.parseJsonBytes(VM.readFile("test/payments/FakeUsdc.json"), ".bytecode")));
    }

    function deployReservations() private {
        reservations = IReservations(deployCompanion("Reservations", address(market)));
        endow(provider);
        endow(buyer);
        endow(stranger);
    }

    function endow(address who) internal {
        token.transfer(who, WALLET);
        VM.prank(who);
        token.approve(address(reservations), type(uint256).max);
    }

    // ---------------------------------------------------------------------------------------------------- series

    function usualTerms() internal pure returns (IReservations.Terms memory) {
        IReservations.Size memory size = IReservations.Size(2, 4096, 40, 1, 3000, 100);
        return IReservations.Terms("node", BEGIN, LENGTH, UNITS, RETURN_BPS, PRICE, UNIT_BOND, size, "region=eu");
    }

    function issue(IReservations.Terms memory terms) internal returns (uint32) {
        VM.prank(provider);
        return reservations.issue(terms);
    }

    function idOf(uint256 series, uint256 from, uint256 until) internal pure returns (uint64) {
        return uint64(series * 2 ** 32 + from * 2 ** 16 + until);
    }

    /// @dev Of series 1.
    function span(uint256 from, uint256 until) internal pure returns (uint64) {
        return idOf(1, from, until);
    }

    function hourStart(uint256 hour) internal pure returns (uint256) {
        return BEGIN + hour * 1 hours;
    }

    /// @dev Out of the tokens for all hours of series 1.
    function buy(uint16 from, uint16 until, uint32 units) internal returns (uint256) {
        VM.prank(buyer);
        return reservations.buy(span(0, LENGTH), from, until, units);
    }

    // ----------------------------------------------------------------------------------------------------- sales

    /// @dev The buyer's order, which does not expire.
    function saleOf(uint64 id, uint16 from, uint16 until, uint32 units)
        internal
        view
        returns (IReservations.Sale memory)
    {
        return IReservations.Sale(buyer, id, from, until, units, 700, type(uint64).max, 1);
    }

    function digestOf(IReservations.Sale memory s) internal view returns (bytes32) {
        bytes32 typeHash = keccak256(
            "Sale(address seller,uint64 id,uint16 from,uint16 until,uint32 units,uint96 price,uint64 validUntil,uint64 salt)"
        );
        bytes32 hashed =
            keccak256(abi.encode(typeHash, s.seller, s.id, s.from, s.until, s.units, s.price, s.validUntil, s.salt));
        return keccak256(abi.encodePacked(hex"1901", market.domainSeparator(), hashed));
    }

    function filling(IReservations.Sale memory s, uint32 units) internal view returns (bytes memory) {
        return abi.encodeCall(IReservations.fill, (s, sign(BUYER_KEY, digestOf(s)), units));
    }

    /// @dev By the stranger.
    function fill(IReservations.Sale memory s, uint32 units) internal returns (uint256) {
        return abi.decode(send(stranger, filling(s, units)), (uint256));
    }

    // ----------------------------------------------------------------------------------------------- redemptions

    /// @dev A new signed trade at one base unit a second, whose bid names the provider.
    function reservedTrade() internal returns (Trade memory t) {
        t = goodTrade();
        (t.bid.provider, t.bid.maxRate, t.bid.minBond, t.bid.salt) = (provider, 1, 0, ++salts);
        (t.bid.validUntil, t.accept.settleBy) = (uint64(block.timestamp + 600), uint64(block.timestamp + 300));
        t.accept.rate = 1;
        resign(t);
    }

    function redeem(uint256 id, uint32 units, Trade memory t) internal returns (bytes32) {
        VM.prank(t.bid.buyer);
        return reservations.redeem(id, units, t.bid);
    }

    function serve(Trade memory t) internal {
        settle(t);
        VM.prank(provider);
        market.activate(t.accept.bid);
    }

    function cancel(IMarket.Bid memory bid) internal {
        VM.prank(bid.buyer);
        market.cancel(bid);
    }

    // ---------------------------------------------------------------------------------------------------- checks

    /// @dev A call of Reservations that must go through.
    function send(address sender, bytes memory call) internal returns (bytes memory) {
        VM.prank(sender);
        (bool ok, bytes memory got) = address(reservations).call(call);
        if (!ok) revert WrongOutcome(ok, got, "");
        return got;
    }

    /// @dev A call of Reservations that must fail with exactly `wanted`.
    function refuse(address sender, bytes memory call, bytes memory wanted) internal {
        VM.prank(sender);
        (bool ok, bytes memory got) = address(reservations).call(call);
        if (ok || keccak256(got) != keccak256(wanted)) revert WrongOutcome(ok, got, wanted);
    }

    function expectEvent() internal {
        VM.expectEmit(true, true, true, true, address(reservations));
    }

    function badPiece(uint256 id, uint256 from, uint256 until, uint256 units) internal pure returns (bytes memory) {
        return abi.encodeWithSelector(IReservations.PieceInvalid.selector, id, from, until, units);
    }

    function tooFew(address who, uint256 has, uint256 needs, uint256 id) internal pure returns (bytes memory) {
        return abi.encodeWithSelector(IERC1155Errors.ERC1155InsufficientBalance.selector, who, has, needs, id);
    }

    function escrowed() internal view returns (uint256) {
        return token.balanceOf(address(reservations));
    }

    /// @dev How many ids an account has.
    function idsHeld(address who) internal view returns (uint256) {
        return reservations.holdingsOf(who, 0, 100).length;
    }

    function assertHolds(address who, uint256 id, uint256 units) internal view {
        assertEq(reservations.balanceOf(who, id), units, "tokens");
    }

    /// @dev Claims all of the usual series, after which no coin may be left.
    function assertPaysOut() internal {
        VM.warp(hourStart(LENGTH) + CLAIM_AFTER);
        reservations.claim(1);
        assertEq(escrowed(), 0, "left behind");
    }
}
