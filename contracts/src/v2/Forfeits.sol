// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { SafeERC20, IERC20 } from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";

import { Security } from "../infra/base/Security.sol";
import { IHosts } from "./IHosts.sol";
import { Treasury2 } from "./Treasury2.sol";

/// @title How hosts leave, and what can be taken from their stakes
/// @notice The treasury burns one seat's stake of a host that keeps failing. A manager can put a host out at once, but burn only
/// a tenth of its stake, once, and only if the host does not leave within the notice.
abstract contract Forfeits is Security, IHosts {
    using SafeERC20 for IERC20;

    struct Forfeit {
        uint96 coins;
        /// Nothing is burned of a stake that is free by then, or would have been without a later change of the notice.
        uint64 dueAt;
    }

    /// @dev To hear of a change, and to act on it.
    uint64 private constant TIME_TO_ACT = 1 days;
    uint96 private constant FORFEIT_PART = 10;

    /// @inheritdoc IHosts
    mapping(address host => uint64) public resignedAt;
    /// @notice What a manager wants burned of a host's stake.
    mapping(address host => Forfeit) public forfeits;
    /// @dev Until when resigning voids that.
    mapping(address host => uint256) private _leaveBy;

    event ForfeitAnnounced(address indexed host, uint96 coins, uint64 dueAt);
    event Forfeited(address indexed host, uint96 coins);

    /// @notice Gives up votes at once, the seats at the next epoch whose joins are open, and the stake's lock after a while. Slots
    /// that begin from now on cost the host no stake, and a forfeit is void if the host resigns in time.
    function resign() external override {
        Host storage own = _present(msg.sender);
        _transferVotingUnits(msg.sender, address(0), own.stake);
        resignedAt[msg.sender] = uint64(block.timestamp);
        own.freeAt = resignedAt[msg.sender] + _settings.leaveSeconds;
        if (block.timestamp <= _leaveBy[msg.sender]) delete forfeits[msg.sender];
        _seats -= own.seats;
        _end(msg.sender, own.place);
        emit Left(msg.sender, own.freeAt);
    }

    /// @notice Takes the stake back once it is free, no epoch needs the host and no verdict is open; 30 days later at the latest.
    function withdraw() external override {
        // Outside the lock: the treasury may call sanction.
        _payOut(_call(TREASURY, Treasury2.settle.selector, uint160(address(this)), uint160(msg.sender)) != 0);
    }

    /// @notice Blocks a host, and announces a forfeit of a tenth of its stake at most.
    function expel(address account, uint96 forfeit) external override nonReentrant {
        _only(Module.Security);
        _expel(account, 0);
        Host storage own = _hosts[account];
        if (forfeit == 0 || own.freeAt != 0 || forfeits[account].dueAt != 0) return;
        uint96 most = own.stake / FORFEIT_PART;
        Forfeit memory announced = Forfeit(forfeit < most ? forfeit : most, _afterNotice());
        forfeits[account] = announced;
        unchecked {
            _leaveBy[account] = announced.dueAt - _settings.leaveSeconds;
        }
        emit ForfeitAnnounced(account, announced.coins, announced.dueAt);
    }

    /// @notice The treasury's: leaves a host out of the next epoch, or expels it and burns the stake of one of its seats. It does
    /// nothing for an account that is no host.
    function sanction(address account, uint96, bool isExpelled) external override nonReentrant {
        if (msg.sender != TREASURY) revert NotTreasury(msg.sender);
        Host storage own = _hosts[account];
        if (own.seats == 0) return;
        if (isExpelled) return _expel(account, own.stake / own.seats);
        _end(account, own.place);
        uint256 entry = _places[own.place];
        // No further epoch where the one that is being drawn is without it already.
        if (_isOf(entry, account) && _isIn(entry) && (_epoch.drawBlock == 0 || _until(entry) > _epoch.number + 1)) {
            _epoch.stale = true;
        }
        emit Suspended(account);
    }

    /// @dev When a host that hears of something now has left and can have its stake.
    function _afterNotice() internal view returns (uint64) {
        // Times of 32 bits cannot overflow this.
        unchecked {
            return uint64(block.timestamp) + TIME_TO_ACT + _settings.leaveSeconds + 2 * uint64(_settings.epochSeconds);
        }
    }

    /// @dev Calls a function of the treasury or the validators that takes two words at most, and returns one or none. With the
    /// compiler's own code for each such call, the contract would be too large (EIP-170).
    function _call(address target, bytes4 selector, uint256 first, uint256 second) internal returns (uint256 answer) {
        assembly ("memory-safe") {
            let data := mload(64)
            mstore(data, selector)
            mstore(add(data, 4), first)
            mstore(add(data, 36), second)
            if iszero(call(gas(), target, 0, data, 68, 0, 32)) {
                returndatacopy(data, 0, returndatasize())
                revert(data, returndatasize())
            }
            answer := mload(0)
        }
    }

    function _payOut(bool isVerdictOpen) private nonReentrant {
        Host storage own = _hosts[msg.sender];
        if (own.seats == 0) revert NotJoined(msg.sender);
        (uint96 stake, uint64 freeAt, uint256 entry) = (own.stake, own.freeAt, _places[own.place]);
        uint32 until = _until(entry);
        bool isNeeded = isVerdictOpen || (_isOf(entry, msg.sender) && _since(entry) < until && until > _epoch.number);
        if (freeAt == 0 || block.timestamp < freeAt + (isNeeded ? LATEST : 0)) {
            revert StakeHeld(freeAt, until, _epoch.number);
        }
        Forfeit memory forfeit = forfeits[msg.sender];
        delete forfeits[msg.sender];
        delete _hosts[msg.sender];
        if (forfeit.coins != 0 && freeAt > forfeit.dueAt) {
            uint96 burned = forfeit.coins < stake ? forfeit.coins : stake;
            stake -= burned;
            emit Forfeited(msg.sender, burned);
            IERC20(TOKEN).safeTransfer(DEAD, burned);
        }
        emit Withdrawn(msg.sender, stake);
        IERC20(TOKEN).safeTransfer(msg.sender, stake);
    }
}
