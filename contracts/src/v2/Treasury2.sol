// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { SafeERC20, IERC20 } from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import { ReentrancyGuardTransient } from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";
import { SafeCast } from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import { IApplication } from "../infra/IApplication.sol";
import { ITreasury } from "../infra/ITreasury.sol";
import { IMarket } from "../market/interfaces/IMarket.sol";
import { Deals } from "./Deals.sol";
import { IHosts } from "./IHosts.sol";
import { Lot2 } from "./Lot2.sol";
import { Validators2 } from "./Validators2.sol";

/// @title Pays the hosts of applications of the second version
/// @notice As `ITreasury`, without `contradict`. A finding counts only for a seat that was dealt, in a slot of its epoch. A miss
/// counts towards a burn only once its round is final, and only if the others have run that group's workers in its epoch.
/// Findings count for each epoch. A round pays each turn of the lot and each seat once at most: a seat that is found gets what is
/// left of its turn's pay, and gives back the part for the rest of the round when a later epoch has a finding for it or its turn.
/// @dev An application may lie: it can harm nobody but its own hosts, as money only ever goes from its pot to them.
contract Treasury2 is Deals, ReentrancyGuardTransient {
    using SafeCast for uint256;
    using SafeERC20 for IERC20;

    /// @dev Tallies that are kept for a host's verdict: as many as a specification has groups. It bounds the gas of a verdict.
    uint256 private constant MOST_NOTED = 64;

    /// @dev Rounds that follow each other soon.
    struct Streak {
        uint32 length;
        uint32 last;
    }

    /// @dev What a round that can still be attested holds for a host.
    struct Open {
        uint128 earned;
        /// In how many tallies it was missed.
        uint32 missed;
    }

    struct Account {
        uint128 due;
        uint32 round;
        /// Rounds with a miss, and those of them that were its own fault.
        Streak misses;
        Streak faults;
        /// `round`, and the one before it.
        Open[2] open;
        /// Those tallies, in a ring.
        mapping(uint32 round => bytes32[MOST_NOTED]) noted;
        mapping(bytes32 tally => bool) isNoted;
    }

    /// @dev The workers of one group of the specification, in one epoch.
    struct Tally {
        uint32 found;
        uint32 missed;
        uint32 size;
    }

    /// @dev A seat in one epoch.
    struct Record {
        ITreasury.Standing standing;
        /// Its pay includes that for the rest of the round.
        bool holdsRest;
        uint32 turn;
        uint96 pay;
    }

    /// @dev A seat in one round.
    struct Seat {
        /// The last one with a finding.
        uint32 epoch;
        uint96 paid;
    }

    /// @dev A turn of the lot in one round, and who was last found in it.
    struct Turn {
        address host;
        uint16 seat;
        uint32 epoch;
        uint96 paid;
    }

    /// @dev What a finding is about.
    struct Place {
        address application;
        uint32 round;
        uint32 epoch;
        address host;
        uint16 seat;
    }

    /// @notice How many validators are drawn, and how many of them have to agree; as many of fewer, in proportion.
    uint8 public constant COMMITTEE = 71;
    uint8 public constant QUORUM = 48;
    /// @dev A host that is left out of a round comes back in the next: two misses with one round between follow each other.
    uint32 private constant SOON = 2;

    IERC20 private immutable TOKEN;
    Validators2 public immutable VALIDATORS;

    /// @notice What is left to pay the hosts of an application.
    mapping(address application => uint256) public pot;
    mapping(address application => mapping(address host => Account)) private _accounts;
    mapping(bytes32 worker => mapping(uint32 epoch => Record)) private _records;
    mapping(bytes32 worker => Seat) private _seats;
    mapping(address application => mapping(uint32 round => mapping(uint32 turn => Turn))) private _turns;
    mapping(bytes32 => Tally) private _tallies;

    /// @notice The finding at `index` of a batch was passed over; `reason` is an error as a call would revert with it.
    event Refused(address indexed application, uint256 index, bytes reason);

    /// @notice The slot is not one of an epoch of that round; or the worker was missed in a slot that the next epoch has cut short;
    /// or the next epoch would cut short this first slot of the present one.
    error NoSuchSlot(uint64 slot);
    /// @notice The seat had no worker in that epoch.
    error NotDealt(address host, uint16 seat);

    constructor(address market, address validators) {
        (TOKEN, VALIDATORS) = (IMarket(market).token(), Validators2(validators));
    }

    /// @notice Called by an application when an epoch begins. Whoever else calls it keeps records only about itself.
    function opened() external {
        Deal memory last = _newest(msg.sender);
        if (last.startedAt != 0) {
            // Or a manager could end every epoch before validators have found its workers.
            uint256 slot = Math.ceilDiv(last.startedAt, last.slotSeconds) * last.slotSeconds;
            bool isProbed = VALIDATORS.count(block.timestamp / VALIDATORS.EPOCH()) != 0;
            if (isProbed && block.timestamp < slot + last.slotSeconds) revert NoSuchSlot(slot.toUint64());
        }
        _keepDeal();
    }

    /// @notice Adds to what the hosts of an application are paid from. It never comes back to whoever has given it.
    function fund(address application, uint256 amount) external nonReentrant {
        pot[application] += amount;
        emit ITreasury.Funded(application, msg.sender, amount);
        uint256 before = TOKEN.balanceOf(address(this));
        TOKEN.safeTransferFrom(msg.sender, address(this), amount);
        uint256 arrived = TOKEN.balanceOf(address(this)) - before;
        if (arrived != amount) revert ITreasury.AmountNotWhole(arrived, amount);
    }

    /// @notice Shows what committees have found. Findings that do not hold are passed over; if none holds, the call reverts with
    /// the last one's reason.
    // slither-disable-next-line reentrancy-no-eth
    function attest(address application, ITreasury.Finding[] calldata findings) external nonReentrant {
        uint256 refused = 0;
        for (uint256 i = 0; i < findings.length; ++i) {
            try this.examine(application, findings[i]) returns (bytes32 tally, uint32 size, bool isExcused) {
                _take(application, findings[i], tally, size, isExcused);
            } catch (bytes memory reason) {
                // Without a reason it ran out of gas, which is the sender's fault and not the finding's.
                if (reason.length == 0 || ++refused == findings.length) {
                    assembly ("memory-safe") {
                        revert(add(reason, 32), mload(reason))
                    }
                }
                emit Refused(application, i, reason);
            }
        }
    }

    /// @notice Pays the caller what it has earned up to the round before the last.
    // slither-disable-next-line reentrancy-no-eth
    function collect(address application) external nonReentrant returns (uint256 amount) {
        Account storage own = _rolled(application, msg.sender);
        amount = own.due;
        if (amount == 0) revert ITreasury.NothingDue();
        own.due = 0;
        emit ITreasury.Collected(application, msg.sender, amount);
        TOKEN.safeTransfer(msg.sender, amount);
    }

    /// @notice Judges a host's misses in rounds that are final. Anybody may call it; attest, collect and the application's
    /// withdraw do.
    /// @return isOpen Whether a miss that could still burn a stake waits for the end of its round.
    function settle(address application, address host) external nonReentrant returns (bool isOpen) {
        Account storage own = _rolled(application, host);
        // If every open round with a miss were its fault.
        Streak memory faults = own.faults;
        if (own.open[1].missed != 0) faults = _extended(faults, own.round - 1);
        if (own.open[0].missed != 0) faults = _extended(faults, own.round);
        uint8 most = IApplication(application).settings().mostMisses;
        return faults.last != own.faults.last && most != 0 && faults.length >= most;
    }

    /// @notice Reverts unless a finding holds.
    /// @return tally Where it is counted: application 160 bits | group 32 | epoch 32 | the seat's turn 32, the highest first.
    /// @return size How many workers are counted there.
    /// @return isExcused Whether the host had resigned when the slot began.
    function examine(address application, ITreasury.Finding calldata f)
        external
        view
        returns (bytes32 tally, uint32 size, bool isExcused)
    {
        uint32 round = _round(application);
        if (f.round > round || f.round + 1 < round) revert ITreasury.NotNow(f.round, round);
        uint256 epoch = _epochAt(application, f.slot);
        if (epoch == 0) revert NoSuchSlot(f.slot);
        Deal memory deal = _deals[application][epoch - 1];
        if (deal.round != f.round || f.slot % deal.slotSeconds != 0) revert NoSuchSlot(f.slot);
        (tally, size) = _tallyOf(application, epoch, deal, f);
        _checkVotes(workerOf(application, f.round, f.host, f.seat), f);
        // Hosts rightly remove their workers once the next epoch has begun.
        if (!f.votes[0].up && _epochAt(application, f.slot + deal.slotSeconds - 1) != epoch) revert NoSuchSlot(f.slot);
        uint64 resigned = IHosts(application).resignedAt(f.host);
        // Who resigned before the previous epoch is in this one only because it has joined again.
        uint64 earliest = epoch == 1 ? 1 : _deals[application][epoch - 2].startedAt;
        isExcused = resigned >= earliest && resigned <= f.slot;
    }

    /// @notice What a host can collect, what it may still lose, and how many rounds of misses may count against it.
    function account(address application, address host)
        external
        view
        returns (uint256 due, uint256 pending, uint32 misses)
    {
        Account storage own = _accounts[application][host];
        uint256 age = _round(application) - own.round;
        due = own.due;
        for (uint256 i = 0; i < 2; ++i) {
            if (age + i < 2) pending += own.open[i].earned;
            else due += own.open[i].earned;
        }
        misses = own.misses.length;
    }

    /// @notice What was last attested of a worker in a round. `Unknown` while the present epoch has dealt it and has no finding.
    function standing(address application, uint32 round, address host, uint16 seat)
        external
        view
        returns (ITreasury.Standing)
    {
        bytes32 worker = workerOf(application, round, host, seat);
        Deal memory deal = _newest(application);
        bool isDealt = deal.round == round && _turnOf(deal, host, seat) < deal.workers;
        return _records[worker][isDealt ? _deals[application].length.toUint32() : _seats[worker].epoch].standing;
    }

    /// @notice What validators attest it by, in the place of a lease.
    function workerOf(address application, uint32 round, address host, uint16 seat) public pure returns (bytes32) {
        return keccak256(abi.encode(application, round, host, seat));
    }

    function _tallyOf(address application, uint256 epoch, Deal memory deal, ITreasury.Finding calldata f)
        private
        view
        returns (bytes32 tally, uint32 size)
    {
        uint256 turn = _turnOf(deal, f.host, f.seat);
        if (turn >= deal.workers) revert NotDealt(f.host, f.seat);
        IApplication.Group[] memory groups = IApplication(application).groups(deal.version);
        uint256 group = Lot2.groupAt(turn, groups);
        tally = bytes32(bytes20(application)) | bytes32((group << 64) | (epoch << 32) | turn);
        size = Math.min(deal.workers, uint256(groups[group].count) * groups[group].workers).toUint32();
    }

    /// @dev Reverts unless enough of the committee say the same.
    function _checkVotes(bytes32 worker, ITreasury.Finding calldata f) private view {
        // slither-disable-next-line unused-return
        (uint256 seats,) = VALIDATORS.check(worker, f.slot, COMMITTEE, f.votes);
        uint256 needed = Math.ceilDiv(seats * QUORUM, COMMITTEE);
        if (f.votes.length < needed) revert ITreasury.NoQuorum(f.votes.length, needed);
        for (uint256 i = 1; i < f.votes.length; ++i) {
            if (f.votes[i].up != f.votes[0].up) revert ITreasury.Divided(f.host, f.seat);
        }
    }

    function _take(address application, ITreasury.Finding calldata f, bytes32 where, uint32 size, bool isExcused)
        private
    {
        // Fields of the packed word.
        // forge-lint: disable-start(unsafe-typecast)
        Place memory place = Place(application, f.round, uint32(uint256(where >> 32)), f.host, f.seat);
        Record storage record = _recordOf(place);
        record.turn = uint32(uint256(where));
        // forge-lint: disable-end(unsafe-typecast)
        bytes32 tally = where >> 32;
        _tallies[tally].size = size;
        _rolled(application, f.host);
        if (f.votes[0].up) {
            if (record.standing == ITreasury.Standing.Unknown) _pay(place, record, tally);
        } else if (record.standing != ITreasury.Standing.Missing) {
            _miss(place, record, tally, isExcused);
        }
    }

    function _pay(Place memory place, Record storage record, bytes32 tally) private {
        ++_tallies[tally].found;
        record.standing = ITreasury.Standing.Found;
        Turn storage turn = _turns[place.application][place.round][record.turn];
        _advance(place);
        // A finding that comes after that of a later epoch is too late for a share.
        if (turn.epoch < place.epoch) {
            Deal storage deal = _deals[place.application][place.epoch - 1];
            _handOver(Place(place.application, place.round, turn.epoch, turn.host, turn.seat), deal.rest);
            Seat storage seat = _seats[_workerOf(place)];
            uint96 pay = Math.min(pot[place.application], deal.pay - Math.max(turn.paid, seat.paid)).toUint96();
            pot[place.application] -= pay;
            _openOf(place).earned += pay;
            seat.paid += pay;
            turn.paid += pay;
            (turn.host, turn.seat, turn.epoch) = (place.host, place.seat, place.epoch);
            (record.holdsRest, record.pay) = (true, pay);
        }
        emit ITreasury.Found(place.application, place.host, place.seat, place.round, record.pay);
    }

    function _miss(Place memory place, Record storage record, bytes32 tally, bool isExcused) private {
        if (record.standing == ITreasury.Standing.Found) --_tallies[tally].found;
        ++_tallies[tally].missed;
        record.standing = ITreasury.Standing.Missing;
        uint96 pay = record.pay;
        _takeBack(place, pay);
        _advance(place);
        Account storage own = _accounts[place.application][place.host];
        if (!isExcused) {
            _note(own, place, tally);
            own.misses = _extended(own.misses, place.round);
        }
        emit ITreasury.Missed(place.application, place.host, place.seat, place.round, pay, own.misses.length);
        IApplication(place.application).sanction(place.host, 0, false);
    }

    /// @dev Ends what a seat holds from an earlier epoch.
    function _advance(Place memory place) private {
        Seat storage seat = _seats[_workerOf(place)];
        if (seat.epoch >= place.epoch) return;
        uint96 rest = _deals[place.application][place.epoch - 1].rest;
        _handOver(Place(place.application, place.round, seat.epoch, place.host, place.seat), rest);
        seat.epoch = place.epoch;
    }

    /// @dev Returns the pay for the rest of the round to the pot, if a seat still holds it.
    function _handOver(Place memory place, uint96 rest) private {
        Record storage record = _recordOf(place);
        if (!record.holdsRest) return;
        record.holdsRest = false;
        _takeBack(place, Math.min(record.pay, rest).toUint96());
    }

    function _takeBack(Place memory place, uint96 pay) private {
        Record storage record = _recordOf(place);
        record.pay -= pay;
        _seats[_workerOf(place)].paid -= pay;
        _turns[place.application][place.round][record.turn].paid -= pay;
        _openOf(place).earned -= pay;
        pot[place.application] += pay;
    }

    /// @dev Keeps a tally for the verdict. In a full ring it replaces one of an earlier epoch, unless that proves a fault.
    function _note(Account storage own, Place memory place, bytes32 tally) private {
        if (own.isNoted[tally]) return;
        own.isNoted[tally] = true;
        uint256 index = _openOf(place).missed++ % MOST_NOTED;
        if (!_isFault(own.noted[place.round][index])) own.noted[place.round][index] = tally;
    }

    /// @dev The account must have been rolled in that round or since.
    function _openOf(Place memory place) private view returns (Open storage) {
        Account storage own = _accounts[place.application][place.host];
        return own.open[own.round - place.round];
    }

    function _recordOf(Place memory place) private view returns (Record storage) {
        return _records[_workerOf(place)][place.epoch];
    }

    function _workerOf(Place memory place) private pure returns (bytes32) {
        return workerOf(place.application, place.round, place.host, place.seat);
    }

    /// @dev A host's account, after closing the rounds that cannot be attested any more.
    // Every caller holds the guard, so the application can only read while it is called.
    // slither-disable-next-line reentrancy-no-eth
    function _rolled(address application, address host) private returns (Account storage own) {
        own = _accounts[application][host];
        uint32 round = _round(application);
        for (uint32 steps = 0; steps < 2 && own.round + steps < round; ++steps) {
            Open memory closed = own.open[1];
            own.open[1] = own.open[0];
            delete own.open[0];
            own.due += closed.earned;
            if (closed.missed != 0) _judge(application, host, own, closed.missed, own.round + steps - 1);
        }
        own.round = round;
    }

    function _judge(address application, address host, Account storage own, uint256 missed, uint32 round) private {
        if (!_hasFault(own.noted[round], Math.min(missed, MOST_NOTED))) return;
        own.faults = _extended(own.faults, round);
        uint8 most = IApplication(application).settings().mostMisses;
        if (most == 0 || own.faults.length < most) return;
        own.faults.length = 0;
        IApplication(application).sanction(host, 0, true);
    }

    function _hasFault(bytes32[MOST_NOTED] storage noted, uint256 count) private view returns (bool) {
        for (uint256 i = 0; i < count; ++i) {
            if (_isFault(noted[i])) return true;
        }
        return false;
    }

    /// @dev Where most miss a group's workers, the document is at fault and not the host.
    function _isFault(bytes32 key) private view returns (bool) {
        Tally memory tally = _tallies[key];
        return tally.missed != 0 && tally.found >= tally.missed && tally.found * 2 >= tally.size;
    }

    function _extended(Streak memory streak, uint32 round) private pure returns (Streak memory) {
        if (round <= streak.last) return streak;
        return Streak(round <= streak.last + SOON ? streak.length + 1 : 1, round);
    }
}
