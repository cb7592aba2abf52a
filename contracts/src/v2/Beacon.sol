// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { SafeCast } from "@openzeppelin/contracts/utils/math/SafeCast.sol";
import { Checkpoints } from "@openzeppelin/contracts/utils/structs/Checkpoints.sol";

import { Stakes } from "./Stakes.sol";

// Epochs and seats are compared exactly; none of them is a balance that a stranger could change.
// slither-disable-start incorrect-equality

/// @title A random number for each epoch, made by validators
/// @notice Each validator commits to the end of a chain of hashes when it joins. In each epoch eight are drawn, and each reveals
/// the link before its last one. The links are mixed in a way that does not depend on their order, so a validator can only
/// choose between its one link and a fine. Nothing is read of a block but its time.
abstract contract Beacon is Stakes {
    using Checkpoints for Checkpoints.Trace224;
    using SafeCast for uint256;

    /// @dev The newest epoch in which anybody has revealed.
    struct Turn {
        uint32 epoch;
        /// A bit for each seat that has not revealed, and was not fined for that.
        uint8 waiting;
    }

    /// @notice How many are drawn to reveal in an epoch.
    uint256 public constant REVEALERS = 8;

    /// @notice The hash of what a validator reveals next.
    mapping(address validator => bytes32) public commitments;
    Checkpoints.Trace224 private _mix;
    Turn private _turn;

    event Revealed(address indexed validator, uint256 indexed epoch);

    /// @notice A reveal counts only in the epoch that it names.
    error WrongEpoch(uint256 named, uint256 current);
    /// @notice The sender is not drawn in this epoch, or has revealed already.
    error NothingToReveal(address validator);
    /// @notice The hash of the link is not the commitment.
    error WrongLink();

    /// @notice Mixes the sender's next link into the number of this epoch.
    function reveal(uint256 epoch, bytes32 link) external nonReentrant {
        if (epoch != block.timestamp / EPOCH) revert WrongEpoch(epoch, block.timestamp / EPOCH);
        if (_members[msg.sender].isSlashed) revert WasSlashed(msg.sender);
        _fineAbsent();
        address[] memory drawn = revealers(epoch);
        uint8 waiting = _waiting(epoch, drawn.length);
        uint8 own = _seatsOf(drawn, msg.sender) & waiting;
        if (own == 0) revert NothingToReveal(msg.sender);
        if (keccak256(abi.encode(link)) != commitments[msg.sender]) revert WrongLink();
        commitments[msg.sender] = link;
        _turn = Turn(epoch.toUint32(), waiting ^ own);
        // With the sender: two validators with the same links would cancel each other out.
        uint256 part = uint256(keccak256(abi.encode(link, msg.sender))) >> 32;
        // slither-disable-next-line unused-return
        _mix.push(epoch.toUint32(), _mix.latest() ^ part.toUint224());
        emit Revealed(msg.sender, epoch);
    }

    /// @notice Whether an account has to reveal now, and the epoch to name.
    function duty(address validator) external view returns (bool isDue, uint256 epoch) {
        epoch = block.timestamp / EPOCH;
        address[] memory drawn = revealers(epoch);
        isDue = _seatsOf(drawn, validator) & _waiting(epoch, drawn.length) != 0 && !_members[validator].isSlashed;
    }

    /// @notice The first epoch whose number nobody can know yet. If it has no validators there is nothing to wait for: then the
    /// last one that is over.
    function nextDraw() external view returns (uint64) {
        uint256 current = block.timestamp / EPOCH;
        return (count(current + 1) == 0 ? current - 1 : current + 1).toUint64();
    }

    /// @notice The number of an epoch, which draws the committees of the next one. Zero while it can still change: until all
    /// who are drawn have revealed, or the epoch is over.
    function seeds(uint256 epoch) public view returns (bytes32) {
        uint256 current = block.timestamp / EPOCH;
        if (epoch > current) return 0;
        if (epoch == current && count(epoch) != 0 && _waiting(epoch, 1) != 0) return 0;
        return keccak256(abi.encode(_mix.upperLookupRecent(epoch.toUint32()), epoch, address(this)));
    }

    /// @notice Who reveals in an epoch that has begun: all validators once each if there are no more than seats.
    function revealers(uint256 epoch) public view returns (address[] memory drawn) {
        uint256 length = count(epoch);
        drawn = new address[](length < REVEALERS ? length : REVEALERS);
        bytes32 seed = seeds(epoch - 1);
        for (uint256 seat = 0; seat < drawn.length; ++seat) {
            // The clock only picks the epoch; the seed is what validators have revealed.
            // slither-disable-next-line weak-prng
            drawn[seat] = _at(epoch, length > REVEALERS ? uint256(keccak256(abi.encode(seed, seat))) % length : seat);
        }
    }

    /// @dev Fines those who have not revealed in a past epoch in which another has. An epoch without any reveal costs nobody:
    /// the chain may have stood still.
    function _fineAbsent() internal {
        Turn memory turn = _turn;
        if (turn.waiting == 0 || turn.epoch == block.timestamp / EPOCH) return;
        _turn.waiting = 0;
        address[] memory drawn = revealers(turn.epoch);
        for (uint256 bit = 0; bit < drawn.length; ++bit) {
            if ((turn.waiting >> bit) & 1 == 1) _fine(drawn[bit], turn.epoch);
        }
    }

    /// @dev The seats of the current epoch that have not revealed, of so many.
    function _waiting(uint256 epoch, uint256 seats) private view returns (uint8) {
        return _turn.epoch == epoch ? _turn.waiting : (2 ** seats - 1).toUint8();
    }

    function _seatsOf(address[] memory drawn, address validator) private pure returns (uint8 bits) {
        for (uint256 seat = 0; seat < drawn.length; ++seat) {
            if (drawn[seat] == validator) bits |= (2 ** seat).toUint8();
        }
    }
}
// slither-disable-end incorrect-equality
