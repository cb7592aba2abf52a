// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";
import { SafeCast } from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import { IApplication } from "../infra/IApplication.sol";
import { Code } from "../infra/libraries/Code.sol";
import { Lot } from "../infra/libraries/Lot.sol";
import { Lot2 } from "./Lot2.sol";

/// @title Which seats each epoch of an application has dealt, kept so that findings can be checked against it
abstract contract Deals {
    using SafeCast for uint256;

    struct Deal {
        bytes32 seed;
        uint64 startedAt;
        uint32 round;
        uint32 version;
        uint32 seats;
        uint32 workers;
        uint16 slotSeconds;
        /// Of the hosts, with their seats.
        bytes32 roster;
    }

    /// @dev An epoch has eight slots, of ten seconds to ten minutes.
    uint256 private constant SLOTS = 8;
    uint256 private constant SHORTEST_SLOT = 10;
    uint256 private constant LONGEST_SLOT = 600;
    /// @dev A host's address and its seats, and how many of those one contract's code takes.
    uint256 private constant ENTRY_BYTES = 22;
    uint256 private constant PAGE_ENTRIES = 1000;

    mapping(address application => Deal[]) internal _deals;
    /// @dev By their hash: epochs with the same hosts share one.
    mapping(bytes32 roster => address[] pages) private _rosters;

    /// @notice Called by an application when an epoch begins. Whoever else calls it keeps records only about itself.
    function opened() external {
        IApplication application = IApplication(msg.sender);
        IApplication.Epoch memory epoch = application.epoch();
        uint256[] memory members = application.members();
        uint256 seats = Lot.seatsOf(members);
        uint256 slot = Math.max(SHORTEST_SLOT, Math.min(LONGEST_SLOT, application.settings().epochSeconds / SLOTS));
        _deals[msg.sender].push(
            Deal({
                seed: epoch.seed,
                startedAt: block.timestamp.toUint64(),
                round: epoch.round,
                version: epoch.version,
                seats: seats.toUint32(),
                workers: Math.min(seats, Lot.workersOf(application.groups(epoch.version))).toUint32(),
                slotSeconds: slot.toUint16(),
                roster: _keep(members)
            })
        );
    }

    /// @dev How many epochs had begun at a moment.
    function _epochAt(address application, uint64 moment) internal view returns (uint256 low) {
        Deal[] storage deals = _deals[application];
        uint256 high = deals.length;
        while (low < high) {
            uint256 middle = (low + high) / 2;
            if (deals[middle].startedAt <= moment) low = middle + 1;
            else high = middle;
        }
    }

    /// @dev A seat's turn in the lot; no less than `deal.workers` if it has no worker, or there is no such seat.
    function _turnOf(Deal memory deal, address host, uint16 seat) internal view returns (uint256) {
        address[] storage pages = _rosters[deal.roster];
        uint256 start = 0;
        for (uint256 page = 0; page < pages.length; ++page) {
            (uint256 before, uint256 seats) = _find(Code.read(pages[page]), host);
            start += before;
            if (seats != 0) return seat < seats ? Lot2.turnOf(start + seat, deal.seats, deal.seed) : deal.workers;
        }
        return deal.workers;
    }

    /// @dev The seats of a page before a host's, and its own; all and none if it is not there.
    function _find(bytes memory page, address host) private pure returns (uint256 before, uint256 seats) {
        assembly ("memory-safe") {
            let end := add(add(page, 32), mload(page))
            for { let next := add(page, 32) } lt(next, end) { next := add(next, ENTRY_BYTES) } {
                let entry := mload(next)
                let count := and(shr(80, entry), 0xffff)
                if eq(shr(96, entry), shr(96, shl(96, host))) {
                    seats := count
                    break
                }
                before := add(before, count)
            }
        }
    }

    function _keep(uint256[] memory members) private returns (bytes32 roster) {
        // The rest of a member's word changes with each report.
        for (uint256 i = 0; i < members.length; ++i) {
            members[i] = (members[i] >> 80) << 80;
        }
        roster = keccak256(abi.encodePacked(members));
        address[] storage pages = _rosters[roster];
        if (pages.length != 0) return roster;
        for (uint256 first = 0; first < members.length; first += PAGE_ENTRIES) {
            pages.push(Code.write(_page(members, first, Math.min(PAGE_ENTRIES, members.length - first))));
        }
    }

    function _page(uint256[] memory members, uint256 first, uint256 count) private pure returns (bytes memory page) {
        // With room for the last entry's whole word.
        page = new bytes(count * ENTRY_BYTES + 32);
        for (uint256 i = 0; i < count; ++i) {
            uint256 member = members[first + i];
            assembly ("memory-safe") {
                mstore(add(add(page, 32), mul(i, ENTRY_BYTES)), member)
            }
        }
        assembly ("memory-safe") {
            mstore(page, mul(count, ENTRY_BYTES))
        }
    }
}
