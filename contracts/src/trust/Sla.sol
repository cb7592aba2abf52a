// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Create2 } from "@openzeppelin/contracts/utils/Create2.sol";
import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";

import { IMarket } from "../market/interfaces/IMarket.sol";
import { Funds } from "./Funds.sol";
import { ISla } from "./interfaces/ISla.sol";
import { IValidators } from "./interfaces/IValidators.sol";

/// @title The arbiter of leases under one set of terms
/// @dev It is its own address that carries the terms into bid and accept. It does what its maker says.
contract SlaArbiter {
    IMarket private immutable MARKET;
    address private immutable SLA;

    /// @notice Only its maker may call.
    error NotSla(address caller);

    constructor(IMarket market) {
        MARKET = market;
        SLA = msg.sender;
    }

    /// @notice As the Market's.
    function penalize(bytes32 lease, uint256 amount) external {
        if (msg.sender != SLA) revert NotSla(msg.sender);
        MARKET.penalize(lease, amount);
    }
}

/// @title Service levels that are attested and paid
contract Sla is ISla, Funds {
    /// @dev A bit for each slot.
    struct Window {
        uint256 missed;
        uint256 confirmed;
        uint256 paid;
    }

    uint256 private constant MOST_SLOTS = 256;
    uint256 private constant LEAST_SLOT = 10;
    uint256 internal constant ALL = 10_000;
    /// @dev Seconds after its slot for which a word counts: less than a validator needs to get its stake back.
    uint256 private constant LATEST = 6 days;

    /// @dev Base units in a coin.
    uint256 internal immutable UNIT;

    mapping(address arbiter => Terms) private _terms;
    // Written by reference, which slither does not see.
    // slither-disable-next-line uninitialized-state
    mapping(bytes32 lease => mapping(uint256 window => Window)) internal _windows;

    /// @inheritdoc ISla
    mapping(bytes32 lease => uint256) public countsFrom;

    constructor(address market) Funds(IMarket(market)) {
        UNIT = IMarket(market).unit();
    }

    /// @inheritdoc ISla
    function offer(Terms calldata terms) external returns (address made) {
        made = arbiter(terms);
        if (made.code.length != 0) return made;
        _check(terms);
        _terms[made] = terms;
        emit Offered(made, terms);
        // slither-disable-next-line unused-return
        new SlaArbiter{ salt: _salt(terms) }(MARKET);
    }

    /// @inheritdoc ISla
    function begin(bytes32 lease) external {
        if (countsFrom[lease] != 0) return;
        IMarket.LeaseView memory leased = MARKET.lease(lease);
        Terms memory terms = _termsOf(lease, leased.arbiter);
        if (leased.state != IMarket.LeaseState.Active) revert NotRunning(lease);
        uint256 epoch = terms.validators.EPOCH();
        // The random number of the next epoch is known: a buyer could choose the id of its lease by it.
        uint256 from = (block.timestamp / epoch + 2) * epoch;
        countsFrom[lease] = from;
        emit Begun(lease, from);
    }

    /// @inheritdoc ISla
    function credit(bytes32 lease, Finding[] calldata findings) external virtual {
        IMarket.LeaseView memory leased = MARKET.lease(lease);
        Terms memory terms = _termsOf(lease, leased.arbiter);
        uint256 number = findings[0].slot / terms.window;
        Window storage window = _windows[lease][number];
        (uint256 before, uint256 decided) = (window.missed, window.confirmed);
        uint256 missed = before;
        for (uint256 i = 0; i < findings.length; ++i) {
            uint256 bit = _bit(terms, number, findings[i].slot);
            if ((missed | decided) & bit != 0) revert SlotDecided(findings[i].slot);
            _within(lease, leased, terms, findings[i].slot);
            _judge(lease, terms, findings[i], false);
            missed |= bit;
        }
        window.missed = missed;
        uint256 secs = _owed(terms, missed) - _owed(terms, before);
        emit Credited(lease, number, missed, secs);
        if (secs != 0) SlaArbiter(leased.arbiter).penalize(lease, secs * leased.rate);
    }

    /// @inheritdoc ISla
    function confirm(bytes32 lease, Finding calldata finding) external {
        IMarket.LeaseView memory leased = MARKET.lease(lease);
        Terms memory terms = _termsOf(lease, leased.arbiter);
        _within(lease, leased, terms, finding.slot);
        uint256 number = finding.slot / terms.window;
        Window storage window = _windows[lease][number];
        uint256 bit = _bit(terms, number, finding.slot);
        if ((window.missed | window.confirmed) & bit != 0) revert SlotDecided(finding.slot);
        _judge(lease, terms, finding, true);
        window.confirmed |= bit;
        emit Confirmed(lease, finding.slot);
    }

    /// @inheritdoc ISla
    function pay(bytes32 lease, Finding calldata finding) external virtual {
        IMarket.LeaseView memory leased = MARKET.lease(lease);
        Terms memory terms = _termsOf(lease, leased.arbiter);
        uint64 slot = finding.slot;
        _within(lease, leased, terms, slot);
        uint256 number = slot / terms.window;
        uint256 bit = _bit(terms, number, slot);
        Window storage window = _windows[lease][number];
        if (window.paid & bit != 0 || !_isDrawn(lease, terms, slot)) revert SlotUnpaid(slot);
        window.paid |= bit;
        // What the first one says, or nobody.
        bool up = finding.votes.length != 0 && _isKept(terms, finding.votes[0]);
        (uint256 seats, address[] memory voters) = _judge(lease, terms, finding, up);
        uint256 amount = uint256(leased.rate) * terms.slot * terms.payBps * terms.lot;
        emit Paid(lease, slot, _share(leased.buyer, voters, amount / (ALL * UNIT), seats));
    }

    /// @inheritdoc ISla
    function termsOf(address arbiter_) external view returns (Terms memory) {
        return _terms[arbiter_];
    }

    /// @inheritdoc ISla
    function slots(bytes32 lease, uint256 window) external view returns (uint256, uint256, uint256) {
        Window storage known = _windows[lease][window];
        return (known.missed, known.confirmed, known.paid);
    }

    /// @inheritdoc ISla
    function arbiter(Terms calldata terms) public view returns (address) {
        bytes memory creation = abi.encodePacked(type(SlaArbiter).creationCode, abi.encode(MARKET));
        return Create2.computeAddress(_salt(terms), keccak256(creation));
    }

    function _termsOf(bytes32 lease, address arbiter_) internal view virtual returns (Terms memory terms) {
        terms = _terms[arbiter_];
        if (terms.window == 0) revert NoTerms(lease);
    }

    /// @dev Reverts unless a slot lies in the lease, as far as it counts, and is young enough.
    function _within(bytes32 lease, IMarket.LeaseView memory leased, Terms memory terms, uint64 slot) internal view {
        uint256 from = countsFrom[lease];
        uint256 end = uint256(slot) + terms.slot;
        bool isIn = from != 0 && slot >= from && end <= leased.fundedUntil;
        bool isNow = slot <= block.timestamp && end + LATEST >= block.timestamp;
        if (!isIn || !isNow) revert OutsideLease(slot);
    }

    /// @dev Reverts unless enough of the slot's committee have found the machine so.
    function _judge(bytes32 lease, Terms memory terms, Finding calldata finding, bool up)
        internal
        view
        returns (uint256 seats, address[] memory voters)
    {
        (seats, voters) = terms.validators.check(lease, finding.slot, terms.committee, finding.votes);
        // As large a part of a small committee as of a whole one.
        uint256 needed = Math.ceilDiv(seats * terms.quorum, terms.committee);
        if (finding.votes.length < needed || needed == 0) revert NoQuorum(finding.slot, finding.votes.length, needed);
        for (uint256 i = 0; i < finding.votes.length; ++i) {
            IValidators.Vote calldata vote = finding.votes[i];
            if (_isKept(terms, vote) != up) revert OppositeVote(finding.slot, vote.seat);
        }
    }

    function _isKept(Terms memory terms, IValidators.Vote calldata vote) internal pure returns (bool) {
        return vote.up && vote.latencyMs <= terms.latencyMs;
    }

    /// @dev Whether the lot has fallen on a slot.
    function _isDrawn(bytes32 lease, Terms memory terms, uint64 slot) internal view returns (bool) {
        if (terms.lot == 1) return true;
        uint256 epoch = Math.ceilDiv(uint256(slot) + terms.slot, terms.validators.EPOCH());
        bytes32 seed = terms.validators.seeds(epoch);
        if (seed == 0) revert IValidators.NotDrawn(epoch);
        return uint256(keccak256(abi.encode(seed, lease, slot))) % terms.lot == 0;
    }

    function _check(Terms calldata terms) private pure {
        uint256 count = terms.slot < LEAST_SLOT ? 0 : terms.window / terms.slot;
        bool isWhole = count >= 2 && count <= MOST_SLOTS && terms.window % terms.slot == 0;
        bool isMajority = terms.quorum <= terms.committee && uint256(terms.quorum) * 2 > terms.committee;
        bool isPromise = terms.uptimeBps <= ALL && terms.uptimeBps != 0;
        if (!isWhole || !isMajority || !isPromise || terms.payBps > ALL || terms.lot == 0) revert TermsOutOfRange();
    }

    function _bit(Terms memory terms, uint256 number, uint64 slot) internal pure returns (uint256) {
        if (slot % terms.slot != 0 || slot / terms.window != number) revert WrongSlot(slot);
        // One bit, as far up as the slot's place.
        // forge-lint: disable-next-line(incorrect-shift)
        return 1 << ((slot % terms.window) / terms.slot);
    }

    /// @dev Seconds of rent for the slots that are missing to the promise.
    function _owed(Terms memory terms, uint256 missed) internal pure returns (uint256) {
        // A window has whole slots.
        uint256 all = terms.window / terms.slot;
        // slither-disable-next-line divide-before-multiply
        uint256 tolerated = all * (ALL - terms.uptimeBps) / ALL;
        uint256 count = 0;
        for (; missed != 0; missed &= missed - 1) {
            ++count;
        }
        return count > tolerated ? (count - tolerated) * terms.slot : 0;
    }

    function _salt(Terms calldata terms) private pure returns (bytes32) {
        return keccak256(abi.encode(terms));
    }
}
