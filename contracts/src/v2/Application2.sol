// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { EIP712 } from "@openzeppelin/contracts/utils/cryptography/EIP712.sol";
import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";

import { ITreasury } from "../infra/ITreasury.sol";
import { Identity } from "../infra/base/Identity.sol";
import { Topology } from "../infra/base/Topology.sol";
import { Lot } from "../infra/libraries/Lot.sol";
import { IMarket } from "../market/interfaces/IMarket.sol";
import { Beacon } from "./Beacon.sol";
import { LONGEST_DRAW } from "./Deals.sol";
import { Forfeits } from "./Forfeits.sol";
import { Treasury2 } from "./Treasury2.sol";
import { Validators2 } from "./Validators2.sol";

/// @title The infrastructure of one application, second version
/// @notice As `IApplication`, but new settings wait until every host could have left, the validators' random number deals the
/// seats, and reports name their epoch. `Epoch.drawBlock` is the validators' epoch whose number is waited for, and
/// `Settings.drawBlocks` has no effect. A round lasts `Settings.epochSeconds`, however many epochs begin early in it.
contract Application2 is Forfeits, Topology {
    uint256 private constant MOST_NAME_BYTES = 64;

    Validators2 private immutable VALIDATORS;

    Settings private _announced;
    uint64 private _announcedFor;
    /// @dev From when the round's time counts: from its first epoch, or from the end of the last round's time if that is later.
    uint256 private _roundFrom;
    // Written by reference, which slither does not see.
    // slither-disable-next-line uninitialized-state
    mapping(address account => mapping(uint16 seat => Worker)) private _workers;

    /// @notice The settings that `announced` gives come into force with the first round that begins from `dueAt` on.
    event SettingsAnnounced(uint64 dueAt);

    /// @notice A report counts only in the epoch that it names.
    error OtherEpoch(uint32 named, uint32 current);
    /// @notice The validators' number of that epoch of theirs is not complete yet.
    error NotRevealed(uint64 epoch);

    constructor(address market, address treasury)
        EIP712("Sublet Infra", "1")
        Identity(address(IMarket(market).token()), treasury)
    {
        VALIDATORS = Treasury2(treasury).VALIDATORS();
        // Nobody makes this one an application.
        governance = address(this);
    }

    /// @dev As `Application.initialize`.
    function initialize(
        string calldata name_,
        Settings calldata settings_,
        address governance_,
        address timelock_,
        address manager_
    ) external {
        if (governance != address(0)) revert AlreadyInitialized();
        if (bytes(name_).length == 0 || bytes(name_).length > MOST_NAME_BYTES) revert BadSettings();
        (name, governance, timelock) = (name_, governance_, timelock_);
        _announce(settings_, 0);
        _enforce();
        for (uint8 i = 0; i <= uint8(type(Module).max); ++i) {
            _entrust(Module(i), manager_);
        }
        _epoch.startedAt = uint64(block.timestamp);
    }

    /// @notice Announces settings, in the place of any that were announced before. They hold at once only while nobody has ever
    /// staked and the pot is empty.
    function change(Settings calldata settings_) external override {
        _only(Module.Core);
        _announce(settings_, _afterNotice());
        if (_places.length == 0 && _call(TREASURY, ITreasury.pot.selector, uint160(address(this)), 0) == 0) _enforce();
    }

    /// @notice The settings that wait, and from when on they may hold; 0 if none wait.
    function announced() external view returns (Settings memory settings_, uint64 dueAt) {
        return (_announced, _announcedFor);
    }

    /// @notice As `IApplication.closeEpoch`, and also at the end of the round. The number of the validators' next epoch deals the
    /// seats: nobody knows it yet.
    function closeEpoch() external {
        if (_epoch.drawBlock != 0) revert NotDue(0);
        uint32 number = _epoch.number;
        // The first begins as soon as all workers have a seat.
        bool isEarly = number == 0 ? _seats >= Lot.workersOf(groups(version)) : _epoch.stale;
        // Times and counts of epochs stay far below their types' limits.
        // forge-lint: disable-start(unsafe-typecast)
        unchecked {
            uint256 lasts = _settings.epochSeconds;
            uint256 roundEnd = _roundFrom + lasts;
            uint256 end = _epoch.startedAt + lasts;
            if (number != 0) end = Math.min(end, roundEnd);
            if (version == 0 || (block.timestamp < end && !isEarly)) revert NotDue(uint64(end));
            // The round decides who is in the next epoch, so it is fixed before the seed can be known. An epoch whose draw can
            // reach the round's end begins the next one, provided that hosts have had half of this one to report.
            bool isLast = block.timestamp + Math.min(LONGEST_DRAW, lasts / 2) >= roundEnd;
            _epoch.nextRound = _epoch.round + (isLast ? 1 : 0);
            _epoch.drawBlock = uint64(_call(address(VALIDATORS), Beacon.nextDraw.selector, 0, 0));
            _epoch.nextVersion = version;
            _epoch.stale = false;
            emit EpochClosed(number + 1, _epoch.drawBlock);
        }
        // forge-lint: disable-end(unsafe-typecast)
    }

    /// @notice Begins the next epoch, whoever calls. The argument is not read. The treasury refuses until validators have had one
    /// slot to probe the workers of this epoch.
    function openEpoch(bytes calldata) external {
        uint64 drawn = _epoch.drawBlock;
        if (drawn == 0) revert NotDrawing();
        uint256 random = _call(address(VALIDATORS), Beacon.seeds.selector, drawn, 0);
        if (random == 0) revert NotRevealed(drawn);
        if (_epoch.nextRound != _epoch.round) {
            // A round that begins early lasts longer by as much, so that rounds come no faster than their time.
            _roundFrom = Math.max(block.timestamp, _roundFrom + _settings.epochSeconds);
            if (_announcedFor != 0 && block.timestamp >= _announcedFor) _enforce();
        }
        uint32 number = _epoch.number + 1;
        (_epoch.number, _epoch.version, _epoch.round) = (number, _epoch.nextVersion, _epoch.nextRound);
        (_epoch.nextVersion, _epoch.nextRound, _epoch.drawBlock) = (0, 0, 0);
        _epoch.startedAt = uint64(block.timestamp);
        _epoch.seed = keccak256(abi.encode(random, address(this), number));
        emit EpochOpened(number, _epoch.version, _epoch.seed);
        _call(TREASURY, Treasury2.opened.selector, 0, 0);
    }

    /// @notice Always refused: see `reportIn`.
    function report(bytes32, Report[] calldata) external view {
        revert OtherEpoch(0, _epoch.number);
    }

    /// @notice As `IApplication.report`, for the epoch `number` and no other.
    function reportIn(uint32 number, bytes32 node, Report[] calldata reports) external {
        if (number != _epoch.number) revert OtherEpoch(number, _epoch.number);
        Host storage own = _present(msg.sender);
        _refuseBlockedHost(own.certificate, own.did);
        for (uint256 i = 0; i < reports.length; ++i) {
            Report calldata said = reports[i];
            if (said.seat >= own.seats) revert SeatsOutOfRange(said.seat, 0, own.seats - 1);
            _refuseBlocked(said.addressHash);
            Worker storage known = _workers[msg.sender][said.seat];
            bool goesOn = known.addressHash == said.addressHash && known.epoch + 1 >= number && known.aliveSince != 0;
            if (!goesOn) known.aliveSince = uint64(block.timestamp);
            (known.addressHash, known.measurement, known.epoch) = (said.addressHash, said.measurement, number);
        }
        (own.reportedIn, own.node) = (number, node);
        _renew(own);
        emit Reported(msg.sender, number, reports.length);
    }

    /// @notice What a host has said of the worker on one of its seats.
    function worker(address account, uint16 seat) external view returns (Worker memory) {
        return _workers[account][seat];
    }

    function _announce(Settings calldata s, uint64 dueAt) private {
        bool hasRoom = s.seatStake != 0 && s.leastSeats != 0 && s.mostHosts != 0 && s.mostHosts <= MOST_HOSTS;
        if (!hasRoom || s.epochSeconds == 0 || s.epochSeconds > LONGEST || s.leaveSeconds > LONGEST) {
            revert BadSettings();
        }
        (_announced, _announcedFor) = (s, dueAt);
        emit SettingsAnnounced(dueAt);
    }

    function _enforce() private {
        // Settings take two words. Copied field by field, the contract would be too large (EIP-170).
        assembly ("memory-safe") {
            sstore(_settings.slot, sload(_announced.slot))
            sstore(add(_settings.slot, 1), sload(add(_announced.slot, 1)))
        }
        _announcedFor = 0;
        Settings memory enforced = _settings;
        emit SettingsChanged(enforced);
    }
}
