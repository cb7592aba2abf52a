// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IApplication } from "../IApplication.sol";

/// @title What an application is called, its settings, and who may change what
abstract contract Core is IApplication {
    /// @dev A view walks over all hosts.
    uint16 internal constant MOST_HOSTS = 2_000;
    /// @dev The hash of an older block is not to be had on every chain.
    uint16 private constant MOST_DRAW_BLOCKS = 200;
    uint32 internal constant LONGEST = 366 days;

    /// @inheritdoc IApplication
    string public name;
    Settings internal _settings;
    Epoch internal _epoch;
    /// @inheritdoc IApplication
    address public governance;
    /// @inheritdoc IApplication
    address public timelock;
    mapping(Module => address) private _managers;

    /// @inheritdoc IApplication
    function settings() external view returns (Settings memory) {
        return _settings;
    }

    /// @inheritdoc IApplication
    function epoch() external view returns (Epoch memory) {
        return _epoch;
    }

    /// @inheritdoc IApplication
    function manager(Module module) public view returns (address) {
        address named = _managers[module];
        return named == address(0) ? timelock : named;
    }

    /// @inheritdoc IApplication
    function change(Settings calldata settings_) external virtual {
        _only(Module.Core);
        _change(settings_);
    }

    function _change(Settings calldata s) internal {
        bool sound = s.seatStake != 0 && s.leastSeats != 0 && s.mostHosts != 0 && s.mostHosts <= MOST_HOSTS
            && s.drawBlocks != 0 && s.drawBlocks <= MOST_DRAW_BLOCKS && s.epochSeconds != 0 && s.epochSeconds <= LONGEST
            && s.leaveSeconds <= LONGEST;
        if (!sound) revert BadSettings();
        _settings = s;
        emit SettingsChanged(s);
    }

    function _entrust(Module module, address manager_) internal {
        _managers[module] = manager_;
        emit ManagerSet(module, manager(module));
    }

    function _only(Module module) internal view {
        address named = manager(module);
        if (msg.sender != named) revert NotManager(module, msg.sender, named);
    }

    /// @dev The round of the last epoch whose members are fixed.
    function _fixedRound() internal view returns (uint32) {
        return _epoch.drawBlock == 0 ? _epoch.round : _epoch.nextRound;
    }

    /// @dev The next epoch whose members are not fixed yet.
    function _nextOpen() internal view returns (uint32) {
        return _epoch.number + (_epoch.drawBlock == 0 ? 1 : 2);
    }
}
