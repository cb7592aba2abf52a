// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { CloudToken } from "../../../src/market/CloudToken.sol";
import { IMarket } from "../../../src/market/interfaces/IMarket.sol";
import { MarketFixture } from "../MarketFixture.sol";
import { DividedToken } from "../Tokens.sol";

/// @dev As with USDC, its holders cannot burn.
contract UnburnableToken is DividedToken(6) {
    error NotAMinter();

    function burn(uint256) public pure override {
        revert NotAMinter();
    }
}

/// @dev Tokens of other decimals: the books are kept in 10^-18 of a token, whatever its smallest coin is.
contract DecimalsTest is MarketFixture {
    uint8[3] private kinds = [6, 8, 18];

    /// @dev An hour at 0.05 tokens an hour, in a token of 6, 8 and 18 decimals: the fee is 1 % and the points are the same,
    /// although the rate is a fraction of a coin a second.
    function test_a_fee_is_the_same_in_any_token() public {
        uint64 rate = uint64(uint256(0.05 ether) / 3600);
        uint256 fee = (uint256(rate) + 99) / 100 * DURATION;
        for (uint256 i = 0; i < kinds.length; i++) {
            renew(kinds[i]);
            Trade memory t = goodTrade();
            (t.accept.rate, t.bid.maxRate, t.bid.minBond) = (rate, rate, 0);
            resign(t);
            bytes32 id = settle(t);
            VM.prank(provider);
            market.activate(id);
            VM.warp(START + DURATION + HOLD);
            market.finish(id);
            assertEq(feesInBucket(), fee, "fee");
            assertEq(freeOf(provider), DEPOSIT + uint256(rate) * DURATION - fee, "provider");
            assertEq(pointsOf(provider), fee / BASE_UNITS_PER_POINT, "points");
            VM.warp(START);
        }
    }

    function test_deposits_are_coins_and_withdrawals_whole_coins() public {
        for (uint256 i = 0; i < kinds.length; i++) {
            renew(kinds[i]);
            uint256 unit = 10 ** (18 - kinds[i]);
            assertEq(market.unit(), unit, "unit");
            assertEq(freeOf(buyer), DEPOSIT, "1000 tokens");
            VM.startPrank(buyer);
            market.withdraw(3 * unit);
            assertEq(token.balanceOf(buyer), 3, "3 coins");
            assertEq(freeOf(buyer), DEPOSIT - 3 * unit, "free");
            if (unit > 1) {
                VM.expectRevert(abi.encodeWithSelector(IMarket.NotPayable.selector, unit + 1, unit));
                market.withdraw(unit + 1);
            }
            VM.stopPrank();
        }
    }

    /// @dev Nothing is lost by it: the rest is burned with the next.
    function test_less_than_a_coin_waits_to_be_burned() public {
        renew(6);
        Trade memory t = goodTrade();
        // A fee of 10^10 base units a second: a coin each 100 s.
        (t.accept.rate, t.bid.maxRate, t.bid.minBond) = (1e12, 1e12, 0);
        resign(t);
        bytes32 id = settle(t);
        VM.prank(provider);
        market.activate(id);
        VM.warp(START + HOLD + 99);
        claim(id);
        VM.expectRevert(abi.encodeWithSelector(IMarket.NothingToFlush.selector));
        market.flushBurn();
        VM.warp(START + HOLD + 250);
        claim(id);
        uint256 supply = token.totalSupply();
        VM.expectEmit(true, true, true, true, address(market));
        emit IMarket.BurnFlushed(0, 2e12);
        market.flushBurn();
        assertEq(supply - token.totalSupply(), 2, "coins");
        assertEq(feesInBucket(), 0.5e12, "the rest");
    }

    function test_fees_that_cannot_be_burned_stay_in_the_market_and_hold_up_nobody() public {
        token = CloudToken(address(new UnburnableToken()));
        market = deploy(token, defaultParams(), SALT);
        fund(buyer, 1000e6);
        fund(provider, 1000e6);
        Trade memory t = goodTrade();
        (t.accept.rate, t.bid.maxRate, t.bid.minBond) = (1e14, 1e14, 0);
        resign(t);
        bytes32 id = settle(t);
        VM.prank(provider);
        market.activate(id);
        VM.warp(START + DURATION + HOLD);
        market.finish(id);
        VM.expectRevert(abi.encodeWithSelector(UnburnableToken.NotAMinter.selector));
        market.flushBurn();
        (uint256 refund, uint256 pay) = (freeOf(buyer), freeOf(provider));
        VM.prank(buyer);
        market.withdraw(refund);
        VM.prank(provider);
        market.withdraw(pay);
        assertEq(token.balanceOf(address(market)), DURATION, "a fee of one coin a second");
    }

    function test_a_token_that_is_divided_more_finely_is_refused() public {
        CloudToken fine = CloudToken(address(new DividedToken(19)));
        VM.expectRevert(abi.encodeWithSelector(IMarket.TooManyDecimals.selector, 19, 18));
        deploy(fine, defaultParams(), SALT);
    }

    /// @dev A Market of such a token, in which both makers have 1000 tokens.
    function renew(uint8 decimals) private {
        token = CloudToken(address(new DividedToken(decimals)));
        market = deploy(token, defaultParams(), SALT);
        uint256 coins = 1000 * 10 ** uint256(decimals);
        fund(buyer, coins);
        fund(provider, coins);
    }
}
