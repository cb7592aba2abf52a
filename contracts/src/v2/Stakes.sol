// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IERC20 } from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import { SafeERC20 } from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import { ReentrancyGuardTransient } from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import { SafeCast } from "@openzeppelin/contracts/utils/math/SafeCast.sol";
import { Checkpoints } from "@openzeppelin/contracts/utils/structs/Checkpoints.sol";

import { IMarket } from "../market/interfaces/IMarket.sol";
import { IValidators } from "../trust/interfaces/IValidators.sol";

/// @title Validators' stakes, and the row in which they stand in each epoch
/// @dev Functions, events and errors that `IValidators` has too mean the same here.
abstract contract Stakes is ReentrancyGuardTransient {
    using Checkpoints for Checkpoints.Trace160;
    using SafeCast for uint256;
    using SafeERC20 for IERC20;

    struct Member {
        /// What is left of its stake, in the token's smallest coins.
        uint96 stake;
        /// Its place in the row, from 1; 0 for none.
        uint64 place;
        /// When its stake is free; 0 while it stays.
        uint64 freeAt;
        /// How often it has joined.
        uint24 joins;
        bool isSlashed;
    }

    /// @notice Seconds for which a random number counts.
    uint256 public constant EPOCH = 600;
    /// @notice Seconds from leaving to the stake: time to show a contradiction.
    uint256 public constant LEAVE_DELAY = 7 days;

    uint256 private constant STAKE_BASE_UNITS = 100 ether;
    /// @dev A fine is one part in so many of a whole stake, and so many of them end a validator's duty.
    uint256 private constant FINE_PART = 100;
    uint256 private constant MOST_FINES = 10;
    /// @dev Not every token can be burned.
    address private constant DEAD = 0x000000000000000000000000000000000000dEaD;

    IERC20 private immutable TOKEN;
    uint256 private immutable STAKE;

    mapping(address validator => Member) internal _members;
    mapping(uint256 place => Checkpoints.Trace160) private _row;
    Checkpoints.Trace160 private _length;
    address[] private _slashed;

    /// @notice `coins` of a stake are burned, as its validator has not revealed in `epoch`.
    event Fined(address indexed validator, uint256 indexed epoch, uint256 coins);

    /// @notice The account's stake was burned for a contradiction: its word counts no more, and it cannot join again.
    error WasSlashed(address validator);

    constructor(IMarket market) {
        TOKEN = market.token();
        STAKE = STAKE_BASE_UNITS / market.unit();
    }

    /// @notice Ends the caller's duty after the next two epochs.
    function quit() external {
        if (_members[msg.sender].place == 0) revert IValidators.NotValidator(msg.sender);
        _leave(msg.sender);
    }

    /// @notice Those among whom the committees of an epoch are drawn, in their order.
    function validators(uint256 epoch) external view returns (address[] memory all) {
        all = new address[](count(epoch));
        for (uint256 place = 0; place < all.length; ++place) {
            all[place] = _at(epoch, place);
        }
    }

    /// @notice Whether an account is or will be a validator, and when its stake is free if it has left.
    function status(address validator) external view returns (bool isSeated, uint256 freeAt) {
        Member memory member = _members[validator];
        return (member.place != 0, member.freeAt);
    }

    /// @notice What is left of an account's stake, and how often it has joined.
    function stakeOf(address validator) external view returns (uint256 coins, uint256 joins) {
        Member memory member = _members[validator];
        return (member.stake, member.joins);
    }

    /// @notice All whose stake was burned. A finding must leave their votes out.
    function slashed() external view returns (address[] memory) {
        return _slashed;
    }

    /// @notice A whole stake, in the token's smallest coins: 100 tokens.
    function stake() external view returns (uint256) {
        return STAKE;
    }

    /// @notice The Market's token.
    function token() external view returns (IERC20) {
        return TOKEN;
    }

    /// @notice How many validators an epoch has.
    function count(uint256 epoch) public view returns (uint256) {
        return _length.upperLookupRecent(epoch.toUint96());
    }

    function _at(uint256 epoch, uint256 place) internal view returns (address) {
        return address(_row[place].upperLookupRecent(epoch.toUint96()));
    }

    function _join() internal {
        Member memory member = _members[msg.sender];
        if (member.isSlashed) revert WasSlashed(msg.sender);
        if (member.place != 0 || member.freeAt != 0) revert IValidators.AlreadyStaked(msg.sender);
        uint96 from = _soon();
        uint160 length = _length.latest();
        // slither-disable-next-line unused-return
        _row[length].push(from, uint160(msg.sender));
        // slither-disable-next-line unused-return
        _length.push(from, length + 1);
        _members[msg.sender] = Member(STAKE.toUint96(), uint256(length + 1).toUint64(), 0, member.joins + 1, false);
        emit IValidators.Joined(msg.sender, from);
        uint256 before = TOKEN.balanceOf(address(this));
        TOKEN.safeTransferFrom(msg.sender, address(this), STAKE);
        uint256 arrived = TOKEN.balanceOf(address(this)) - before;
        if (arrived != STAKE) revert IValidators.StakeIncomplete(arrived, STAKE);
    }

    function _withdraw() internal {
        Member storage member = _members[msg.sender];
        (uint256 coins, uint256 freeAt) = (member.stake, member.freeAt);
        if (freeAt == 0 || block.timestamp < freeAt) revert IValidators.StakeLocked(msg.sender, freeAt);
        (member.stake, member.freeAt) = (0, 0);
        TOKEN.safeTransfer(msg.sender, coins);
    }

    function _slash(address validator) internal {
        Member storage member = _members[validator];
        uint256 coins = member.stake;
        if (coins == 0) revert IValidators.NotValidator(validator);
        if (member.place != 0) _unseat(validator);
        (member.stake, member.freeAt, member.isSlashed) = (0, 0, true);
        _slashed.push(validator);
        TOKEN.safeTransfer(DEAD, coins);
    }

    /// @dev A validator that is away for good loses a tenth of its stake at most, and its seat.
    function _fine(address validator, uint256 epoch) internal {
        Member storage member = _members[validator];
        uint256 fine = STAKE / FINE_PART;
        // slither-disable-next-line divide-before-multiply
        uint256 least = STAKE - MOST_FINES * fine;
        if (member.stake <= least) return;
        member.stake -= fine.toUint96();
        if (member.stake == least && member.place != 0) _leave(validator);
        emit Fined(validator, epoch, fine);
        TOKEN.safeTransfer(DEAD, fine);
    }

    function _leave(address validator) private {
        _unseat(validator);
        uint256 freeAt = block.timestamp + LEAVE_DELAY;
        _members[validator].freeAt = freeAt.toUint64();
        emit IValidators.Left(validator, _soon(), freeAt);
    }

    /// @dev The last one in the row takes the place of who leaves.
    function _unseat(address validator) private {
        uint96 from = _soon();
        uint160 last = _length.latest() - 1;
        uint64 place = _members[validator].place;
        address moved = address(_row[last].latest());
        if (moved != validator) {
            // slither-disable-next-line unused-return
            _row[place - 1].push(from, uint160(moved));
            _members[moved].place = place;
        }
        // slither-disable-next-line unused-return
        _length.push(from, last);
        _members[validator].place = 0;
    }

    /// @dev The first epoch for whose row a change counts: two whole epochs of others' reveals lie between.
    function _soon() private view returns (uint96) {
        return (block.timestamp / EPOCH + 3).toUint96();
    }
}
