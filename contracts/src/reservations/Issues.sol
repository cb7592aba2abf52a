// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { SafeERC20, IERC20 } from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import { ReentrancyGuardTransient } from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";
import { SafeCast } from "@openzeppelin/contracts/utils/math/SafeCast.sol";
import { EnumerableSet } from "@openzeppelin/contracts/utils/structs/EnumerableSet.sol";

import { IMarket } from "../market/interfaces/IMarket.sol";
import { Hours } from "./Hours.sol";
import { IReservations } from "./IReservations.sol";

/// @title Series, and the money behind each of their hours
/// @dev For each hour that is not claimed, the contract holds the price of its sold units and the bond of its bonded units.
abstract contract Issues is Hours, ReentrancyGuardTransient {
    using EnumerableSet for EnumerableSet.UintSet;
    using SafeCast for int256;
    using SafeCast for uint256;
    using SafeERC20 for IERC20;

    /// @dev Units of one hour, or their difference to the hour before.
    struct Level {
        int64 sold;
        int64 bonded;
    }

    struct Series {
        address provider;
        uint16 claimed;
        uint32 voided;
        /// Of the hour before `claimed`.
        Level level;
        /// Coins of freed bonds that the token has refused to pay the provider. The next claim has them.
        uint256 withheld;
        Terms terms;
        /// By hour, so that a range of any length costs two writes.
        mapping(uint256 hour => Level) steps;
    }

    /// @inheritdoc IReservations
    uint32 public constant CLAIM_AFTER = 1 days;

    uint256 internal constant BPS = 10_000;
    address internal constant DEAD = 0x000000000000000000000000000000000000dEaD;
    uint256 private constant MAX_AHEAD = 366 days;
    uint256 private constant MAX_HOURS = 366 * 24;
    /// @dev 32 traits of 64 bytes, as in an offer.
    uint256 private constant MAX_TRAIT_BYTES = 2080;
    /// @dev A month: about 2.3 million gas.
    uint256 private constant MAX_CLAIMED_HOURS = 744;

    IMarket internal immutable MARKET;
    IERC20 internal immutable TOKEN;
    uint256 private immutable FEE_BPS;

    uint32 private _count;
    mapping(uint256 number => Series) private _series;
    mapping(address provider => uint32[]) private _issued;

    constructor(IMarket market) {
        (MARKET, TOKEN, FEE_BPS) = (market, market.token(), market.params().feeBps);
    }

    /// @inheritdoc IReservations
    function issue(Terms calldata terms) external nonReentrant returns (uint32 number) {
        if (!_isValid(terms)) revert TermsInvalid();
        number = ++_count;
        Series storage s = _series[number];
        (s.provider, s.terms) = (msg.sender, terms);
        _issued[msg.sender].push(number);
        _note(msg.sender);
        _shift(s, 0, terms.length, 0, uint256(terms.units).toInt256());
        _give(address(this), (uint256(number) << 32) | terms.length, terms.units);
        uint256 bond = uint256(terms.bond) * terms.units * terms.length;
        emit Issued(msg.sender, number, bond);
        _collect(bond);
    }

    /// @inheritdoc IReservations
    function retire(uint256 id, uint32 units) external nonReentrant {
        Series storage s = _of(id);
        if (msg.sender != s.provider) revert NotIssuer(msg.sender, s.provider);
        _burn(address(this), id, units);
        uint256 bond = _void(s, id, _from(id), units, false) * s.terms.bond;
        emit Retired(msg.sender, id, units, _returnBond(s, bond));
    }

    /// @inheritdoc IReservations
    function buy(uint256 id, uint16 from, uint16 until, uint32 units) external nonReentrant returns (uint256 bought) {
        Series storage s = _of(id);
        uint256 current = _hourAt(s, block.timestamp);
        uint256 first = Math.max(from, current);
        bought = _cut(address(this), id, first, until, units, current);
        _shift(s, first, until, uint256(units).toInt256(), 0);
        uint256 coins = (until - first) * units * s.terms.price;
        emit Bought(msg.sender, address(this), bought, units, coins);
        _collect(coins);
        _mint(msg.sender, bought, units, "");
    }

    /// @inheritdoc IReservations
    function claim(uint32 number) external nonReentrant {
        Series storage s = _series[number];
        uint256 due = Math.min(_hourAt(s, block.timestamp - CLAIM_AFTER), s.terms.length);
        due = Math.min(due, s.claimed + MAX_CLAIMED_HOURS);
        if (due <= s.claimed) revert NoHourToClaim();
        Level memory level = s.level;
        (int256 sold, int256 bonded) = (0, 0);
        for (uint256 hour = s.claimed; hour < due; hour++) {
            Level memory step = s.steps[hour];
            (level.sold, level.bonded) = (level.sold + step.sold, level.bonded + step.bonded);
            (sold, bonded) = (sold + level.sold, bonded + level.bonded);
        }
        (s.level, s.claimed) = (level, due.toUint16());
        (uint256 gross, uint256 bond) = (sold.toUint256() * s.terms.price, bonded.toUint256() * s.terms.bond);
        bond += s.withheld;
        delete s.withheld;
        uint256 fee = Math.ceilDiv(gross * FEE_BPS, BPS);
        emit Claimed(s.provider, number, gross - fee, fee, bond);
        _pay(DEAD, fee);
        _pay(s.provider, gross - fee + bond);
    }

    /// @inheritdoc IReservations
    function seriesOf(uint32 number) public view returns (SeriesView memory found) {
        Series storage s = _series[number];
        if (s.provider != address(0)) found = SeriesView(number, s.provider, s.claimed, s.voided, s.terms);
    }

    /// @inheritdoc IReservations
    function unitsOwed(uint32 number) external view returns (uint256 most) {
        Series storage s = _series[number];
        (uint256 current, int256 bonded) = (_hourAt(s, block.timestamp), s.level.bonded);
        for (uint256 hour = s.claimed; hour < s.terms.length; hour++) {
            bonded += s.steps[hour].bonded;
            if (hour >= current) most = Math.max(most, bonded.toUint256());
        }
    }

    /// @inheritdoc IReservations
    function issuedBy(address provider, uint256 skip, uint256 count) external view returns (SeriesView[] memory all) {
        uint32[] storage numbers = _issued[provider];
        all = new SeriesView[](_page(numbers.length, skip, count));
        for (uint256 i = 0; i < all.length; i++) {
            all[i] = seriesOf(numbers[skip + i]);
        }
    }

    /// @inheritdoc IReservations
    function holdingsOf(address account, uint256 skip, uint256 count) external view returns (Holding[] memory all) {
        all = new Holding[](_page(_held[account].length(), skip, count));
        for (uint256 i = 0; i < all.length; i++) {
            uint256 id = _held[account].at(skip + i);
            all[i] = Holding(id, balanceOf(account, id), seriesOf((id >> 32).toUint32()));
        }
    }

    /// @dev Takes the hours of burned tokens from `from` on out of the series, as far as they are not claimed.
    /// @return unitHours how many there were: the caller pays their bond out, and their price if they were sold
    function _void(Series storage s, uint256 id, uint256 from, uint32 units, bool isSold)
        internal
        returns (uint256 unitHours)
    {
        (uint256 first, uint256 until) = (Math.max(from, s.claimed), _until(id));
        if (first >= until) return 0;
        int256 less = -uint256(units).toInt256();
        _shift(s, first, until, isSold ? less : int256(0), less);
        s.voided += 1;
        return (until - first) * units;
    }

    function _pay(address to, uint256 coins) internal {
        if (coins != 0) TOKEN.safeTransfer(to, coins);
    }

    function _tryPay(address to, uint256 coins) internal returns (bool) {
        return coins == 0 || TOKEN.trySafeTransfer(to, coins);
    }

    // slither-disable-start reentrancy-no-eth
    /// @dev A token that blocks the provider keeps neither it from retiring nor a holder from giving hours back. The bond is of
    /// hours that are not claimed, so a claim is still to come.
    /// @return paid what the provider has got now
    function _returnBond(Series storage s, uint256 bond) internal returns (uint256 paid) {
        if (_tryPay(s.provider, bond)) return bond;
        s.withheld += bond;
    }

    // slither-disable-end reentrancy-no-eth

    function _of(uint256 id) internal view returns (Series storage) {
        return _series[id >> 32];
    }

    /// @dev 0 before the start too.
    function _hourAt(Series storage s, uint256 time) internal view returns (uint256) {
        return Math.saturatingSub(time, s.terms.start) / 1 hours;
    }

    /// @dev `from` is never a claimed hour.
    function _shift(Series storage s, uint256 from, uint256 until, int256 sold, int256 bonded) private {
        (Level storage up, Level storage down) = (s.steps[from], s.steps[until]);
        (up.sold, up.bonded) = (up.sold + sold.toInt64(), up.bonded + bonded.toInt64());
        (down.sold, down.bonded) = (down.sold - sold.toInt64(), down.bonded - bonded.toInt64());
    }

    /// @dev With a token that takes a fee, one series would be paid out of another's money.
    function _collect(uint256 coins) private {
        uint256 before = TOKEN.balanceOf(address(this));
        TOKEN.safeTransferFrom(msg.sender, address(this), coins);
        uint256 arrived = TOKEN.balanceOf(address(this)) - before;
        if (arrived < coins) revert TransferShort(arrived, coins);
    }

    function _isValid(Terms calldata terms) private view returns (bool) {
        bool isInTime = terms.start + uint256(1 hours) > block.timestamp && terms.start <= block.timestamp + MAX_AHEAD;
        bool isBacked = terms.price != 0 && uint256(terms.bond) * 10 >= terms.price && terms.returnBps <= BPS;
        return isInTime && isBacked && terms.units != 0 && terms.length != 0 && terms.length <= MAX_HOURS
            && bytes(terms.traits).length <= MAX_TRAIT_BYTES;
    }
}
