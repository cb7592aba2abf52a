// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Votes } from "@openzeppelin/contracts/governance/utils/Votes.sol";
import { SafeERC20, IERC20 } from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import { ReentrancyGuardTransient } from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import { SafeCast } from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import { IApplication } from "../IApplication.sol";
import { Core } from "./Core.sol";

/// @title Hosts: their stakes, which are their votes, and the epochs that they are in
/// @dev Who is in an epoch never changes once its joins are closed: entries say from when to when they count, and a place is
/// given to the next host only when no epoch that is fixed needs it. A host whose place was given away has its stake all the
/// same, and gets another place by its next report.
abstract contract Identity is Core, Votes, ReentrancyGuardTransient {
    using SafeCast for uint256;
    using SafeERC20 for IERC20;

    struct Host {
        uint96 stake;
        uint16 seats;
        uint32 place;
        uint64 freeAt;
        uint32 reportedIn;
        bytes32 node;
        bytes32 certificate;
        string did;
    }

    /// @dev More would not be dealt: see Topology.
    uint16 private constant MOST_SEATS = 10_000;
    /// @dev More would make `hosts` dearer than endpoints answer.
    uint256 private constant MOST_DID_BYTES = 256;
    /// @dev A stake waits for the end of the last epoch of its host, but no longer than this: there may be no next one.
    uint256 internal constant LATEST = 30 days;
    /// @dev The last epoch that an entry has room for.
    uint32 private constant FOR_EVER = type(uint24).max;
    address internal constant DEAD = 0x000000000000000000000000000000000000dEaD;

    /// @inheritdoc IApplication
    address public immutable TOKEN;
    /// @inheritdoc IApplication
    address public immutable TREASURY;

    mapping(address => Host) internal _hosts;
    /// @dev host 160 | seats 16 | since 24 | until 24 | silent 32, the highest first: the first epoch that it is in, the first
    /// that it is not in any more, and the first round that it is not in unless it says that it is there.
    uint256[] internal _places;
    /// @dev Where a place was last given away.
    uint256 private _cursor;
    /// @dev Of hosts that have not left.
    uint256 internal _seats;
    mapping(bytes32 => bool) internal _blocked;

    constructor(address token_, address treasury) {
        (TOKEN, TREASURY) = (token_, treasury);
    }

    /// @inheritdoc IApplication
    function join(uint16 seats, string calldata did, bytes32 certificate) external nonReentrant {
        if (seats < _settings.leastSeats || seats > MOST_SEATS) {
            revert SeatsOutOfRange(seats, _settings.leastSeats, MOST_SEATS);
        }
        if (bytes(did).length > MOST_DID_BYTES) revert DocumentTooLong(bytes(did).length, MOST_DID_BYTES);
        if (_hosts[msg.sender].seats != 0) revert AlreadyJoined(msg.sender);
        _refuseBlockedHost(certificate, did);
        uint96 stake = (uint256(seats) * _settings.seatStake).toUint96();
        uint32 place = _place(_pack(msg.sender, seats, _nextOpen(), FOR_EVER, _fixedRound() + 2));
        _hosts[msg.sender] = Host(stake, seats, place, 0, 0, 0, certificate, did);
        _seats += seats;
        _transferVotingUnits(address(0), msg.sender, stake);
        if (delegates(msg.sender) == address(0)) _delegate(msg.sender, msg.sender);
        emit Joined(msg.sender, seats, stake, did);
        _collect(stake);
    }

    /// @inheritdoc IApplication
    function resign() external virtual {
        Host storage own = _present(msg.sender);
        _transferVotingUnits(msg.sender, address(0), own.stake);
        own.freeAt = (block.timestamp + _settings.leaveSeconds).toUint64();
        _seats -= own.seats;
        _end(msg.sender, own.place);
        emit Left(msg.sender, own.freeAt);
    }

    /// @inheritdoc IApplication
    function withdraw() external virtual nonReentrant {
        Host storage own = _hosts[msg.sender];
        if (own.seats == 0) revert NotJoined(msg.sender);
        (uint96 stake, uint64 freeAt, uint256 entry) = (own.stake, own.freeAt, _places[own.place]);
        uint32 until = _until(entry);
        // Only for an epoch that it is in.
        bool isNeeded = _isOf(entry, msg.sender) && _since(entry) < until && until > _epoch.number;
        if (freeAt == 0 || block.timestamp < freeAt || (isNeeded && block.timestamp < freeAt + LATEST)) {
            revert StakeHeld(freeAt, until, _epoch.number);
        }
        delete _hosts[msg.sender];
        emit Withdrawn(msg.sender, stake);
        IERC20(TOKEN).safeTransfer(msg.sender, stake);
    }

    /// @inheritdoc IApplication
    function hosts() external view returns (HostView[] memory all) {
        all = new HostView[](_places.length);
        uint256 count = 0;
        for (uint256 i = 0; i < _places.length; ++i) {
            address account = address(uint160(_places[i] >> 96));
            if (_hosts[account].seats != 0 && _hosts[account].place == i) all[count++] = host(account);
        }
        assembly ("memory-safe") {
            mstore(all, count)
        }
    }

    /// @inheritdoc IApplication
    function host(address account) public view returns (HostView memory view_) {
        Host storage found = _hosts[account];
        if (found.seats == 0) return view_;
        uint256 entry = _places[found.place];
        (view_.host, view_.seats, view_.present) = (account, found.seats, _isOf(entry, account) && _isIn(entry));
        (view_.stake, view_.freeAt) = (found.stake, found.freeAt);
        (view_.reportedIn, view_.node) = (found.reportedIn, found.node);
        (view_.certificate, view_.did) = (found.certificate, found.did);
    }

    /// @inheritdoc IApplication
    function members() public view returns (uint256[] memory all) {
        uint256 length = _places.length;
        all = new uint256[](length);
        uint256 count = 0;
        for (uint256 i = 0; i < length; ++i) {
            uint256 entry = _places[i];
            if (_isIn(entry)) all[count++] = entry;
        }
        assembly ("memory-safe") {
            mstore(all, count)
        }
    }

    /// @dev The clock of votes is the chain's time.
    function clock() public view override returns (uint48) {
        return uint48(block.timestamp);
    }

    // solhint-disable-next-line func-name-mixedcase
    function CLOCK_MODE() public pure override returns (string memory) {
        return "mode=timestamp";
    }

    function _getVotingUnits(address account) internal view override returns (uint256) {
        Host storage found = _hosts[account];
        return found.freeAt == 0 ? found.stake : 0;
    }

    /// @dev A host that is there and has not left.
    function _present(address account) internal view returns (Host storage found) {
        found = _hosts[account];
        if (found.seats == 0 || found.freeAt != 0) revert NotJoined(account);
    }

    /// @dev Lets a host be in the next round too.
    function _renew(Host storage one) internal {
        uint256 entry = _places[one.place];
        (uint32 since, uint32 round, uint32 silent) = (_since(entry), _fixedRound(), _silent(entry));
        if (!_isOf(entry, msg.sender) || _until(entry) != FOR_EVER) {
            // It was left out, and begins anew once it is.
            if (_isOf(entry, msg.sender) && _until(entry) > _epoch.number) revert WaitForEpoch(_until(entry));
            one.place = _place(_pack(msg.sender, one.seats, _nextOpen(), FOR_EVER, round + 2));
            return;
        }
        if (silent > round + 1) return;
        if (silent <= round) {
            // The same; unless it is in this epoch, and the next is being dealt without it.
            if (silent > _epoch.round) revert WaitForEpoch(_nextOpen());
            since = _nextOpen();
        }
        _places[one.place] = _pack(msg.sender, one.seats, since, FOR_EVER, round + 2);
    }

    /// @dev Leaves a host out of every epoch that is not fixed yet, until it reports again.
    function _suspend(address account) internal {
        _end(account, _present(account).place);
        _epoch.stale = true;
        emit Suspended(account);
    }

    /// @dev Blocks a host: it is in no epoch that is not fixed yet. It may leave and take what is left of its stake.
    function _expel(address account, uint96 forfeit) internal {
        Host storage found = _hosts[account];
        if (found.seats == 0) revert NotJoined(account);
        uint96 burned = forfeit < found.stake ? forfeit : found.stake;
        _end(account, found.place);
        _blocked[_key(account)] = true;
        _epoch.stale = true;
        emit Expelled(account, burned);
        if (burned == 0) return;
        if (found.freeAt == 0) _transferVotingUnits(account, address(0), burned);
        found.stake -= burned;
        IERC20(TOKEN).safeTransfer(DEAD, burned);
    }

    /// @dev The caller, by its account and by what it has shown.
    function _refuseBlockedHost(bytes32 certificate, string memory did) internal view {
        _refuseBlocked(_key(msg.sender));
        _refuseBlocked(certificate);
        _refuseBlocked(keccak256(bytes(did)));
    }

    function _refuseBlocked(bytes32 what) internal view {
        if (_blocked[what]) revert IsBlocked(what);
    }

    function _key(address account) internal pure returns (bytes32) {
        return bytes32(uint256(uint160(account)));
    }

    /// @dev A new place as long as there are any; then that of a host which no fixed epoch needs: it has left, or is silent.
    function _place(uint256 entry) private returns (uint32) {
        uint256 length = _places.length;
        if (length < _settings.mostHosts) {
            _places.push(entry);
            // There are not as many places.
            // forge-lint: disable-next-line(unsafe-typecast)
            return uint32(length);
        }
        for (uint256 i = 1; i <= length; ++i) {
            uint256 place = (_cursor + i) % length;
            uint256 old = _places[place];
            if (_until(old) <= _epoch.number || _silent(old) <= _epoch.round) {
                (_places[place], _cursor) = (entry, place);
                // There are not as many places.
                // forge-lint: disable-next-line(unsafe-typecast)
                return uint32(place);
            }
        }
        revert NoRoom(length);
    }

    /// @dev Takes a host out of every epoch that is not fixed yet.
    function _end(address account, uint32 place) internal {
        uint256 entry = _places[place];
        uint32 next = _nextOpen();
        if (!_isOf(entry, account) || _until(entry) <= next) return;
        // A field of the packed word.
        // forge-lint: disable-next-line(unsafe-typecast)
        _places[place] = _pack(account, uint16(entry >> 80), _since(entry), next, _silent(entry));
    }

    function _isOf(uint256 entry, address account) internal pure returns (bool) {
        // A field of the packed word.
        // forge-lint: disable-next-line(unsafe-typecast)
        return address(uint160(entry >> 96)) == account;
    }

    function _isIn(uint256 entry) internal view returns (bool) {
        uint32 number = _epoch.number;
        return _since(entry) <= number && number < _until(entry) && _epoch.round < _silent(entry);
    }

    function _collect(uint96 stake) private {
        uint256 before = IERC20(TOKEN).balanceOf(address(this));
        IERC20(TOKEN).safeTransferFrom(msg.sender, address(this), stake);
        uint256 arrived = IERC20(TOKEN).balanceOf(address(this)) - before;
        if (arrived != stake) revert StakeNotWhole(arrived, stake);
    }

    function _pack(address account, uint16 seats, uint32 since, uint32 until, uint32 silent)
        private
        pure
        returns (uint256)
    {
        uint256 who = (uint256(uint160(account)) << 96) | (uint256(seats) << 80);
        return who | (uint256(since) << 56) | (uint256(until) << 32) | silent;
    }

    function _since(uint256 entry) internal pure returns (uint32) {
        // A field of the packed word.
        // forge-lint: disable-next-line(unsafe-typecast)
        return uint24(entry >> 56);
    }

    function _until(uint256 entry) internal pure returns (uint32) {
        // A field of the packed word.
        // forge-lint: disable-next-line(unsafe-typecast)
        return uint24(entry >> 32);
    }

    function _silent(uint256 entry) private pure returns (uint32) {
        // A field of the packed word.
        // forge-lint: disable-next-line(unsafe-typecast)
        return uint32(entry);
    }
}
