// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { SafeCast } from "@openzeppelin/contracts/utils/math/SafeCast.sol";
import { EnumerableSet } from "@openzeppelin/contracts/utils/structs/EnumerableSet.sol";

import { IMarket } from "../market/interfaces/IMarket.sol";
import { IReservations } from "./IReservations.sol";
import { Issues } from "./Issues.sol";
import { Sales } from "./Sales.sol";

/// @title Reserved capacity: redeeming it, and what happens if it is not honoured
/// @dev No owner. Only a provider's silence burns its bond. An aborted, closed or rejected lease proves nothing, because its
/// holder can cause each of them.
contract Reservations is Sales {
    using EnumerableSet for EnumerableSet.Bytes32Set;
    using SafeCast for uint256;

    /// @inheritdoc IReservations
    uint32 public constant ANSWER_WITHIN = 1 hours;

    /// @dev The Market's, in seconds.
    uint256 private constant SHORTEST_LEASE = 300;

    mapping(bytes32 bid => Redemption) private _redemptions;
    mapping(address party => EnumerableSet.Bytes32Set) private _open;
    /// @dev Of refunds that the token has refused to pay.
    mapping(bytes32 bid => uint256 unitHours) private _unpaid;

    constructor(IMarket market) Issues(market) { }

    /// @inheritdoc IReservations
    function redeem(uint256 id, uint32 units, IMarket.Bid calldata bid) external nonReentrant returns (bytes32 digest) {
        Series storage s = _of(id);
        uint256 current = _current(s, id);
        digest = MARKET.bidDigest(bid);
        if (bid.buyer != msg.sender || bid.provider != s.provider || _redemptions[digest].holder != address(0)) {
            revert BidUnfit(digest);
        }
        // slither-disable-next-line unused-return
        _cut(msg.sender, id, current, _until(id), units, current);
        _redemptions[digest] =
            Redemption(digest, msg.sender, id.toUint64(), units, block.timestamp.toUint64(), bid.validUntil, false);
        // No lease fits, so no provider can fail to serve it.
        if (_hourAt(s, block.timestamp + SHORTEST_LEASE - 1) >= _until(id)) _redemptions[digest].answered = true;
        // slither-disable-start unused-return
        _open[msg.sender].add(digest);
        _open[s.provider].add(digest);
        // slither-disable-end unused-return
        emit Redeemed(digest, msg.sender, s.provider, id, units);
    }

    /// @inheritdoc IReservations
    function answer(bytes32 bid) external {
        Redemption storage r = _existing(bid);
        address provider = _of(r.id).provider;
        if (msg.sender != provider && !MARKET.isOperator(provider, msg.sender)) revert NotIssuer(msg.sender, provider);
        if (block.timestamp > r.madeAt + ANSWER_WITHIN) revert AnswerLate(r.madeAt + ANSWER_WITHIN);
        r.answered = true;
        emit Answered(bid);
    }

    /// @inheritdoc IReservations
    function release(bytes32 bid) external nonReentrant {
        Redemption memory r = _existing(bid);
        if (msg.sender != r.holder) revert NotHolder(msg.sender, r.holder);
        IMarket.LeaseState state = MARKET.lease(bid).state;
        bool hasExpired = state == IMarket.LeaseState.None && block.timestamp > r.validUntil;
        if (state != IMarket.LeaseState.Ended && !hasExpired) revert InUse(bid);
        if (_unpaid[bid] != 0) revert InUse(bid);
        Series storage s = _close(r);
        if (_hourAt(s, block.timestamp) < _until(r.id)) _give(r.holder, r.id, r.units);
        emit Released(bid);
    }

    // slither-disable-start reentrancy-no-eth
    /// @inheritdoc IReservations
    function refund(bytes32 bid) external nonReentrant {
        Redemption memory r = _existing(bid);
        Series storage s = _of(r.id);
        uint256 unitHours = _unpaid[bid];
        // slither-disable-next-line incorrect-equality
        if (unitHours == 0) {
            uint256 deadline = r.madeAt + ANSWER_WITHIN;
            if (block.timestamp <= deadline || r.answered || _wasActivated(bid)) revert NoDefault(bid, deadline);
            unitHours = _void(s, r.id, _hourAt(s, r.madeAt), r.units, true);
            // With a revert, the provider could claim these hours as soon as the token works again.
            if (!_tryPay(r.holder, unitHours * s.terms.price)) {
                _unpaid[bid] = unitHours;
                return;
            }
        } else {
            delete _unpaid[bid];
            _pay(r.holder, unitHours * s.terms.price);
        }
        _close(r);
        uint256 bond = unitHours * s.terms.bond;
        emit Refunded(r.holder, bid, r.id, r.units, unitHours * s.terms.price, bond);
        _pay(DEAD, bond);
    }

    // slither-disable-end reentrancy-no-eth

    /// @inheritdoc IReservations
    function giveBack(uint256 id, uint32 units) external nonReentrant {
        Series storage s = _of(id);
        uint256 current = _current(s, id);
        uint256 piece = _cut(msg.sender, id, current + 1, _until(id), units, current);
        uint256 unitHours = _void(s, id, current + 1, units, true);
        uint256 price = unitHours * s.terms.price;
        uint256 coins = price * s.terms.returnBps / BPS;
        uint256 bond = _returnBond(s, unitHours * s.terms.bond);
        emit Returned(msg.sender, s.provider, piece, units, coins, bond);
        _pay(DEAD, price - coins);
        _pay(msg.sender, coins);
    }

    /// @inheritdoc IReservations
    function redemptionOf(bytes32 bid) external view returns (Redemption memory) {
        return _redemptions[bid];
    }

    /// @inheritdoc IReservations
    function redemptionsOf(address account, uint256 skip, uint256 count)
        external
        view
        returns (Redemption[] memory all)
    {
        all = new Redemption[](_page(_open[account].length(), skip, count));
        for (uint256 i = 0; i < all.length; i++) {
            all[i] = _redemptions[_open[account].at(skip + i)];
        }
    }

    function _close(Redemption memory r) private returns (Series storage s) {
        s = _of(r.id);
        delete _redemptions[r.bid];
        // slither-disable-start unused-return
        _open[r.holder].remove(r.bid);
        _open[s.provider].remove(r.bid);
        // slither-disable-end unused-return
    }

    /// @dev The current hour, which must be one of the token's.
    function _current(Series storage s, uint256 id) private view returns (uint256 hour) {
        hour = _hourAt(s, block.timestamp);
        if (block.timestamp < s.terms.start || hour < _from(id) || hour >= _until(id)) revert NotCurrent(id);
    }

    /// @dev Only an activation sets maxEnd.
    function _wasActivated(bytes32 bid) private view returns (bool) {
        return MARKET.lease(bid).maxEnd != 0;
    }

    function _existing(bytes32 bid) private view returns (Redemption storage r) {
        r = _redemptions[bid];
        if (r.holder == address(0)) revert NoRedemption(bid);
    }
}
