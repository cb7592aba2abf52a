// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IApplication } from "../IApplication.sol";
import { Security } from "./Security.sol";

/// @title Workers as they are, by their hosts' word
/// @dev What validators find of them is the treasury's.
abstract contract Templates is Security {
    mapping(address account => mapping(uint16 seat => Worker)) private _workers;

    /// @inheritdoc IApplication
    function report(bytes32 node, Report[] calldata reports) external {
        Host storage own = _present(msg.sender);
        _refuseBlockedHost(own.certificate, own.did);
        uint32 number = _epoch.number;
        for (uint256 i = 0; i < reports.length; ++i) {
            Report calldata said = reports[i];
            if (said.seat >= own.seats) revert SeatsOutOfRange(said.seat, 0, own.seats - 1);
            _refuseBlocked(said.addressHash);
            Worker storage known = _workers[msg.sender][said.seat];
            bool goesOn = known.addressHash == said.addressHash && known.epoch + 1 >= number && known.aliveSince != 0;
            uint64 since = goesOn ? known.aliveSince : uint64(block.timestamp);
            _workers[msg.sender][said.seat] = Worker(said.addressHash, said.measurement, since, number);
        }
        own.reportedIn = number;
        if (own.node != node) own.node = node;
        _renew(own);
        emit Reported(msg.sender, number, reports.length);
    }

    /// @inheritdoc IApplication
    function worker(address account, uint16 seat) external view returns (Worker memory) {
        return _workers[account][seat];
    }
}
