// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Hashes } from "@openzeppelin/contracts/utils/cryptography/Hashes.sol";
import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";
import { SafeCast } from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import { IApplication } from "../infra/IApplication.sol";
import { Code } from "../infra/libraries/Code.sol";
import { Lot } from "../infra/libraries/Lot.sol";
import { Lot2 } from "./Lot2.sol";

/// @dev Seconds from the end of an epoch's joins to its seed, at most: two epochs of the validators.
uint256 constant LONGEST_DRAW = 1200;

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
        uint64 roundStartedAt;
        /// A worker's pay for the whole round, and the part of it that falls to this epoch and later ones.
        uint96 pay;
        uint96 rest;
        /// Of the hosts, with their seats.
        bytes32 roster;
    }

    /// @dev An epoch has eight slots, of ten seconds to ten minutes.
    uint256 private constant SLOTS = 8;
    uint256 private constant SHORTEST_SLOT = 10;
    uint256 private constant LONGEST_SLOT = 600;
    /// @dev A host's fingerprint and its seats, and how many of those one contract's code takes. With whole addresses, the most
    /// hosts would cost more gas than a transaction may use (EIP-7825).
    uint256 private constant ENTRY_BYTES = 14;
    uint256 private constant PAGE_ENTRIES = 1000;

    mapping(address application => Deal[]) internal _deals;
    /// @dev By their hash: epochs with the same hosts share one.
    mapping(bytes32 roster => address[] pages) private _rosters;

    /// @dev Records the epoch that the sender has begun.
    function _keepDeal() internal {
        IApplication application = IApplication(msg.sender);
        IApplication.Epoch memory epoch = application.epoch();
        IApplication.Settings memory settings = application.settings();
        Deal[] storage deals = _deals[msg.sender];
        // Filled field by field, which keeps the stack shallow.
        // slither-disable-next-line uninitialized-local
        Deal memory deal;
        (deal.seed, deal.round, deal.version) = (epoch.seed, epoch.round, epoch.version);
        deal.startedAt = block.timestamp.toUint64();
        deal.slotSeconds = Math.max(SHORTEST_SLOT, Math.min(LONGEST_SLOT, settings.epochSeconds / SLOTS)).toUint16();
        deal.roundStartedAt = _round(msg.sender) == epoch.round ? _newest(msg.sender).roundStartedAt : deal.startedAt;
        // A round goes on during the draw of the next one.
        uint256 whole = settings.epochSeconds + LONGEST_DRAW;
        uint256 left = Math.saturatingSub(whole, deal.startedAt - deal.roundStartedAt);
        (deal.pay, deal.rest) = (settings.pay, (settings.pay * left / whole).toUint96());
        (deal.roster, deal.seats) = _keepRoster(application.members());
        deal.workers = Math.min(deal.seats, Lot.workersOf(application.groups(epoch.version))).toUint32();
        deals.push(deal);
    }

    /// @dev All zero before the first epoch.
    function _newest(address application) internal view returns (Deal memory deal) {
        Deal[] storage deals = _deals[application];
        if (deals.length != 0) deal = deals[deals.length - 1];
    }

    function _round(address application) internal view returns (uint32) {
        Deal[] storage deals = _deals[application];
        return deals.length == 0 ? 0 : deals[deals.length - 1].round;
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
            (uint256 before, uint256 seats) = _find(Code.read(pages[page]), _fingerprint(deal.roster, host));
            start += before;
            if (seats != 0) return seat < seats ? Lot2.turnOf(start + seat, deal.seats, deal.seed) : deal.workers;
        }
        return deal.workers;
    }

    /// @dev The seats of a page before a host's, and its own; all and none if it is not there.
    function _find(bytes memory page, uint256 fingerprint) private pure returns (uint256 before, uint256 seats) {
        assembly ("memory-safe") {
            let end := add(add(page, 32), mload(page))
            for { let next := add(page, 32) } lt(next, end) { next := add(next, ENTRY_BYTES) } {
                let entry := mload(next)
                let count := and(shr(144, entry), 0xffff)
                if eq(shr(160, entry), fingerprint) {
                    seats := count
                    break
                }
                before := add(before, count)
            }
        }
    }

    function _keepRoster(uint256[] memory members) private returns (bytes32 roster, uint32 seats) {
        uint256 sum = 0;
        assembly ("memory-safe") {
            let first := add(members, 32)
            let end := add(first, shl(5, mload(members)))
            for { let next := first } lt(next, end) { next := add(next, 32) } {
                // The rest of a member's word changes with each report.
                let member := shr(80, mload(next))
                mstore(next, member)
                sum := add(sum, and(member, 0xffff))
            }
            roster := keccak256(first, sub(end, first))
        }
        seats = sum.toUint32();
        address[] storage pages = _rosters[roster];
        if (pages.length != 0) return (roster, seats);
        for (uint256 first = 0; first < members.length; first += PAGE_ENTRIES) {
            pages.push(Code.write(_page(roster, members, first, Math.min(PAGE_ENTRIES, members.length - first))));
        }
    }

    /// @param members Each is a host, followed by 16 bits of seats.
    function _page(bytes32 roster, uint256[] memory members, uint256 first, uint256 count)
        private
        pure
        returns (bytes memory page)
    {
        // With room for the last entry's whole word.
        page = new bytes(count * ENTRY_BYTES + 32);
        for (uint256 i = 0; i < count; ++i) {
            uint256 member = members[first + i];
            // forge-lint: disable-next-line(unsafe-typecast)
            uint256 fingerprint = _fingerprint(roster, address(uint160(member >> 16)));
            assembly ("memory-safe") {
                mstore(
                    add(add(page, 32), mul(i, ENTRY_BYTES)),
                    or(shl(160, fingerprint), shl(144, and(member, 0xffff)))
                )
            }
        }
        assembly ("memory-safe") {
            mstore(page, mul(count, ENTRY_BYTES))
        }
    }

    /// @dev 96 bits, salted with all hosts of the epoch, so that no birthday search finds two accounts with the same.
    function _fingerprint(bytes32 roster, address host) private pure returns (uint256) {
        return uint256(Hashes.efficientKeccak256(roster, bytes32(uint256(uint160(host))))) >> 160;
    }
}
