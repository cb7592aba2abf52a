// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";

import { IApplication } from "../infra/IApplication.sol";
import { Lot } from "../infra/libraries/Lot.sol";

/// @title Deals single seats to workers, whoever holds them
/// @notice All seats lie in a row. The seed permutes them; the first ones get the workers, in the order of `Lot`. Each seat has
/// the same chance, so a stake's share does not depend on how it is split. One seat's turn can be worked out alone.
/// @dev A Feistel network over the smallest square that holds the seats, with cycle walking, then a rotation, which makes the chances exactly equal whatever the network's
/// bias. The crate `sublet-infra` has the same rule (`allot/seats.rs`), and a test holds one against the other.
library Lot2 {
    uint256 private constant ROUNDS = 8;
    /// @dev Smaller squares shuffle badly.
    uint256 private constant LEAST_SIDE = 16;

    /// @dev The seat that has a turn, both counted from 0 and below `seats`.
    function seatAt(uint256 turn, uint256 seats, bytes32 seed) internal pure returns (uint256) {
        return _seatAt(turn, seats, _side(seats), seed);
    }

    /// @dev The inverse of `seatAt`.
    function turnOf(uint256 seat, uint256 seats, bytes32 seed) internal pure returns (uint256 turn) {
        uint256 side = _side(seats);
        turn = (seat + seats - uint256(seed) % seats) % seats;
        // In assembly, because the walk has up to 256 steps where seats are few.
        assembly ("memory-safe") {
            mstore(0, seed)
            for { } 1 { } {
                let left := div(turn, side)
                let right := mod(turn, side)
                for { let round := ROUNDS } round { } {
                    round := sub(round, 1)
                    mstore(32, or(shl(32, round), left))
                    let unmixed := addmod(right, sub(side, mod(keccak256(0, 64), side)), side)
                    right := left
                    left := unmixed
                }
                turn := add(mul(left, side), right)
                if lt(turn, seats) { break }
            }
        }
    }

    /// @dev The entry of the specification whose worker a turn gets; the turn is below the number of workers.
    function groupAt(uint256 turn, IApplication.Group[] memory groups) internal pure returns (uint256 group) {
        // Groups take their first workers, then their second ones: find how many such passes lie before the turn.
        (uint256 passes, uint256 above) = (0, turn + 1);
        while (above - passes > 1) {
            uint256 middle = (passes + above) / 2;
            if (_dealtIn(middle, groups) <= turn) passes = middle;
            else above = middle;
        }
        uint256 next = _dealtIn(passes, groups);
        for (;; ++group) {
            if (groups[group].workers > passes) next += groups[group].count;
            if (next > turn) return group;
        }
    }

    /// @dev As `Lot.deal`.
    function deal(uint256[] memory members, bytes32 seed, IApplication.Group[] memory groups)
        internal
        pure
        returns (uint256[] memory workers)
    {
        uint256[] memory starts = new uint256[](members.length + 1);
        for (uint256 i = 0; i < members.length; ++i) {
            starts[i + 1] = starts[i] + Lot.seatsIn(members[i]);
        }
        (uint256 seats, uint256 wanted) = (starts[members.length], Lot.workersOf(groups));
        workers = new uint256[](seats < wanted ? seats : wanted);
        uint256 turn = 0;
        for (uint256 pass = 0; turn < workers.length; ++pass) {
            for (uint256 group = 0; group < groups.length; ++group) {
                if (groups[group].workers <= pass) continue;
                for (uint256 instance = 0; instance < groups[group].count && turn < workers.length; ++instance) {
                    workers[turn++] = (group << 64) | (instance << 32) | pass;
                }
            }
        }
        uint256 side = _side(seats);
        for (turn = 0; turn < workers.length; ++turn) {
            workers[turn] |= _holder(members, starts, _seatAt(turn, seats, side, seed));
        }
    }

    /// @dev Host and its own number of a seat of the row, where an allotment has them. In assembly, so that an allotment of
    /// 5,000 workers stays within the gas that endpoints give a question.
    function _holder(uint256[] memory members, uint256[] memory starts, uint256 seat)
        private
        pure
        returns (uint256 word)
    {
        assembly ("memory-safe") {
            // Places count from 1 here, as a list's first word is its length.
            let low := 1
            for { let high := add(mload(members), 1) } gt(sub(high, low), 1) { } {
                let middle := shr(1, add(low, high))
                switch gt(mload(add(starts, shl(5, middle))), seat)
                case 0 { low := middle }
                default { high := middle }
            }
            let host := shl(96, shr(96, mload(add(members, shl(5, low)))))
            word := or(host, shl(80, sub(seat, mload(add(starts, shl(5, low))))))
        }
    }

    function _dealtIn(uint256 passes, IApplication.Group[] memory groups) private pure returns (uint256 workers) {
        for (uint256 i = 0; i < groups.length; ++i) {
            workers += groups[i].count * (groups[i].workers < passes ? groups[i].workers : passes);
        }
    }

    function _side(uint256 seats) private pure returns (uint256) {
        return Math.max(LEAST_SIDE, Math.sqrt(seats, Math.Rounding.Ceil));
    }

    function _seatAt(uint256 turn, uint256 seats, uint256 side, bytes32 seed) private pure returns (uint256 seat) {
        assembly ("memory-safe") {
            mstore(0, seed)
            for { } 1 { } {
                let left := div(turn, side)
                let right := mod(turn, side)
                for { let round := 0 } lt(round, ROUNDS) { round := add(round, 1) } {
                    mstore(32, or(shl(32, round), right))
                    let mixed := addmod(left, keccak256(0, 64), side)
                    left := right
                    right := mixed
                }
                turn := add(mul(left, side), right)
                if lt(turn, seats) { break }
            }
            seat := addmod(turn, seed, seats)
        }
    }
}
