// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IMarket } from "../../src/market/interfaces/IMarket.sol";
import { MarketFixture } from "./MarketFixture.sol";

/// @dev The game of Game.t.sol for those who are no party. Buyer and provider are honest, the machine works or dies, and of a
/// stranger and of a relayer every sequence of up to MOST_CALLS calls is tried. To do nothing, or what was asked, gets 0.
contract ThirdPartyGameTest is MarketFixture {
    uint256 private constant MOST_CALLS = 3;
    uint256 private constant NEVER = type(uint32).max;

    /// @dev Seconds since the settlement. The provider activates at the second one.
    uint256[7] private moments = [0, 120, 301, 1500, 3000, 3720, 4320];
    uint256[3] private deaths = [NEVER, 301, 3000];
    bytes[] private moves;
    bytes32 private id;
    uint256 private death;
    /// @dev The least that each side must have in the end.
    uint256 private buyers;
    uint256 private providers;

    function setUp() public override {
        super.setUp();
        fund(stranger, DEPOSIT);
        id = openedLease();
        moves.push(abi.encodeCall(IMarket.abort, (id)));
        moves.push(abi.encodeCall(IMarket.activate, (id)));
        moves.push(abi.encodeCall(IMarket.close, (id)));
        moves.push(abi.encodeCall(IMarket.reject, (id)));
        moves.push(abi.encodeCall(IMarket.providerClose, (id)));
        moves.push(abi.encodeCall(IMarket.penalize, (id, BOND)));
        moves.push(abi.encodeCall(IMarket.topUp, (id, 600)));
        moves.push(abi.encodeCall(IMarket.topUpFor, (id, 600)));
        moves.push(abi.encodeCall(IMarket.claim, (one(id))));
        moves.push(abi.encodeCall(IMarket.finish, (id)));
    }

    function test_a_stranger_gains_nothing_and_costs_neither_side_anything() public {
        play(0);
    }

    /// @dev It may send what the buyer has signed at any time, twice, or never, and try the signature on another call.
    function test_a_relayer_gains_nothing_and_spends_no_more_than_was_signed() public {
        IMarket.Call memory c = IMarket.Call(buyer, abi.encodeCall(IMarket.topUp, (id, 600)), START + DURATION, 1);
        bytes memory signature = sign(BUYER_KEY, callDigest(c));
        moves.push(abi.encodeCall(IMarket.callFor, (c, signature)));
        c.data = abi.encodeCall(IMarket.withdrawTo, (stranger, 1 ether));
        moves.push(abi.encodeCall(IMarket.callFor, (c, signature)));
        play(600 * uint256(RATE));
    }

    /// @dev Whoever settles chooses the accept: its own, unless the bid says whose it must be.
    function test_a_settler_is_not_the_other_side_of_a_bid_that_names_its_provider() public {
        Trade memory t = goodTrade();
        (t.bid.settler, t.bid.provider, t.accept.provider) = (stranger, provider, stranger);
        resign(t);
        t.acceptSignature = sign(STRANGER_KEY, market.acceptDigest(t.accept));
        refuseTrade(t, abi.encodeWithSelector(IMarket.OtherProvider.selector, stranger, provider));
        t.bid.provider = address(0);
        resign(t);
        t.acceptSignature = sign(STRANGER_KEY, market.acceptDigest(t.accept));
        assertEq(market.lease(settle(t)).provider, stranger, "a bid for anyone is for its settler too");
    }

    function play(uint256 signedAway) private {
        for (uint256 d = 0; d < deaths.length; d++) {
            uint256 start = VM.snapshotState();
            death = deaths[d];
            search(0, MOST_CALLS);
            (uint256 buyerAlone, uint256 providerAlone) = (freeOf(buyer), freeOf(provider));
            VM.revertToState(start);
            start = VM.snapshotState();
            (death, buyers, providers) = (deaths[d], buyerAlone - signedAway, providerAlone);
            assertTrue(search(0, 0) > 1, "no call went through");
            VM.revertToState(start);
        }
    }

    /// @dev All ways on from moment number `slot`, and how many they are.
    function search(uint256 slot, uint256 calls) private returns (uint256 ways) {
        if (slot == moments.length) return judge();
        VM.warp(START + moments[slot]);
        for (uint256 move = 0; calls < MOST_CALLS && move < moves.length; move++) {
            uint256 before = VM.snapshotState();
            VM.prank(stranger);
            (bool ok,) = address(market).call(moves[move]);
            if (ok) ways += search(slot, calls + 1);
            VM.revertToState(before);
        }
        VM.startPrank(provider);
        if (slot == 1) market.activate(id);
        if (moments[slot] == death) market.providerClose(id);
        VM.stopPrank();
        ways += search(slot + 1, calls);
    }

    function judge() private returns (uint256) {
        VM.warp(START + MAX_DURATION + HOLD);
        if (market.lease(id).state == IMarket.LeaseState.Active) market.finish(id);
        assertTrue(freeOf(stranger) + token.balanceOf(stranger) <= DEPOSIT, "who is no party gains");
        assertTrue(freeOf(buyer) >= buyers && freeOf(provider) >= providers, "a party loses");
        return 1;
    }
}
