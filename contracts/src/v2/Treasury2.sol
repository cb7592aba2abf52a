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
/// counts towards a burn only once its round is final, and only if the others have run that group's workers.
/// @dev An application may lie: it can harm nobody but its own hosts, as money only ever goes from its pot to them.
contract Treasury2 is Deals, ReentrancyGuardTransient {
    using SafeCast for uint256;
    using SafeERC20 for IERC20;

    /// @dev Rounds that follow each other soon.
    struct Streak {
        uint32 length;
        uint32 last;
    }

    /// @dev What a round that can still be attested holds for a host.
    struct Open {
        uint128 earned;
        /// The tally of a worker that it has missed; zero for none.
        bytes32 missed;
    }

    struct Account {
        uint128 due;
        uint32 round;
        /// Rounds with a miss, and those of them that were its own fault.
        Streak misses;
        Streak faults;
        /// `round`, and the one before it.
        Open[2] open;
    }

    /// @dev The workers of one group of the specification, in one version and round.
    struct Tally {
        uint32 found;
        uint32 missed;
        uint32 size;
    }

    struct Record {
        ITreasury.Standing standing;
        uint96 pay;
        bytes32 tally;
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
    mapping(bytes32 worker => Record) private _records;
    mapping(bytes32 => Tally) private _tallies;

    /// @notice The finding at `index` of a batch was passed over; `reason` is an error as a call would revert with it.
    event Refused(address indexed application, uint256 index, bytes reason);

    /// @notice The slot is not one of an epoch of that round; or the worker was missed in a slot that the next epoch has cut short.
    error NoSuchSlot(uint64 slot);
    /// @notice The seat had no worker in that epoch.
    error NotDealt(address host, uint16 seat);

    constructor(address market, address validators) {
        (TOKEN, VALIDATORS) = (IMarket(market).token(), Validators2(validators));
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
                _tallies[tally].size = size;
                _take(application, findings[i], tally, isExcused);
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
        bool isMissed = own.open[0].missed != 0 || own.open[1].missed != 0;
        uint8 most = IApplication(application).settings().mostMisses;
        return isMissed && most != 0 && own.misses.length >= most;
    }

    /// @notice Reverts unless a finding holds.
    /// @return tally Where it is counted.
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
        (tally, size) = _tallyOf(application, deal, f);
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

    /// @notice What was attested of a worker in a round.
    function standing(address application, uint32 round, address host, uint16 seat)
        external
        view
        returns (ITreasury.Standing)
    {
        return _records[workerOf(application, round, host, seat)].standing;
    }

    /// @notice What validators attest it by, in the place of a lease.
    function workerOf(address application, uint32 round, address host, uint16 seat) public pure returns (bytes32) {
        return keccak256(abi.encode(application, round, host, seat));
    }

    function _round(address application) private view returns (uint32) {
        Deal[] storage deals = _deals[application];
        return deals.length == 0 ? 0 : deals[deals.length - 1].round;
    }

    function _tallyOf(address application, Deal memory deal, ITreasury.Finding calldata f)
        private
        view
        returns (bytes32 tally, uint32 size)
    {
        uint256 turn = _turnOf(deal, f.host, f.seat);
        if (turn >= deal.workers) revert NotDealt(f.host, f.seat);
        IApplication.Group[] memory groups = IApplication(application).groups(deal.version);
        uint256 group = Lot2.groupAt(turn, groups);
        tally = keccak256(abi.encode(application, deal.round, deal.version, group));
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

    function _take(address application, ITreasury.Finding calldata f, bytes32 tally, bool isExcused) private {
        Account storage own = _rolled(application, f.host);
        Open storage open = own.open[own.round - f.round];
        Record storage record = _records[workerOf(application, f.round, f.host, f.seat)];
        if (f.votes[0].up) {
            if (record.standing == ITreasury.Standing.Unknown) _pay(application, f, open, record, tally);
            return;
        }
        if (record.standing == ITreasury.Standing.Missing) return;
        uint96 pay = record.pay;
        if (record.standing == ITreasury.Standing.Found) --_tallies[record.tally].found;
        ++_tallies[tally].missed;
        open.earned -= pay;
        pot[application] += pay;
        (record.standing, record.pay) = (ITreasury.Standing.Missing, 0);
        if (!isExcused) {
            if (open.missed == 0) open.missed = tally;
            _extend(own.misses, f.round);
        }
        emit ITreasury.Missed(application, f.host, f.seat, f.round, pay, own.misses.length);
        IApplication(application).sanction(f.host, 0, false);
    }

    function _pay(
        address application,
        ITreasury.Finding calldata f,
        Open storage open,
        Record storage record,
        bytes32 tally
    ) private {
        uint96 pay = Math.min(pot[application], IApplication(application).settings().pay).toUint96();
        pot[application] -= pay;
        open.earned += pay;
        ++_tallies[tally].found;
        (record.standing, record.pay, record.tally) = (ITreasury.Standing.Found, pay, tally);
        emit ITreasury.Found(application, f.host, f.seat, f.round, pay);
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

    function _judge(address application, address host, Account storage own, bytes32 missed, uint32 round) private {
        Tally memory tally = _tallies[missed];
        // Where most miss a group's workers, the document is at fault.
        if (tally.found < tally.missed || tally.found * 2 < tally.size) return;
        _extend(own.faults, round);
        uint8 most = IApplication(application).settings().mostMisses;
        if (most == 0 || own.faults.length < most) return;
        own.faults.length = 0;
        IApplication(application).sanction(host, 0, true);
    }

    function _extend(Streak storage streak, uint32 round) private {
        if (round <= streak.last) return;
        streak.length = round <= streak.last + SOON ? streak.length + 1 : 1;
        streak.last = round;
    }
}
