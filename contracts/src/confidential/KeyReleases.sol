// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IApplication } from "../infra/IApplication.sol";
import { IKeyReleases } from "./IKeyReleases.sol";

/// @title Records of key releases
/// @dev No owner and no money. Records are kept by application, so a contract that only poses as one affects no other.
contract KeyReleases is IKeyReleases {
    /// @inheritdoc IKeyReleases
    address public immutable MARKET;

    mapping(bytes32 id => bool) private _recorded;

    constructor(address market) {
        MARKET = market;
    }

    /// @inheritdoc IKeyReleases
    function record(address application, uint16 seat, bytes32 launch, bytes32 shareKey) external {
        if (seat >= IApplication(application).host(msg.sender).seats) revert SeatNotHeld(msg.sender, seat);
        bytes32 id = keccak256(abi.encode(application, msg.sender, seat, launch, shareKey));
        if (_recorded[id]) return;
        _recorded[id] = true;
        uint32 epoch = IApplication(application).epoch().number;
        emit Recorded(application, msg.sender, seat, epoch, launch, shareKey, block.timestamp);
    }

    /// @inheritdoc IKeyReleases
    function isRecorded(address application, address host, uint16 seat, bytes32 launch, bytes32 shareKey)
        external
        view
        returns (bool)
    {
        return _recorded[keccak256(abi.encode(application, host, seat, launch, shareKey))];
    }
}
