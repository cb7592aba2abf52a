// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { BlockHeader } from "@openzeppelin/contracts/utils/BlockHeader.sol";
import { Blockhash } from "@openzeppelin/contracts/utils/Blockhash.sol";
import { Memory } from "@openzeppelin/contracts/utils/Memory.sol";

import { IApplication } from "../IApplication.sol";
import { Lot } from "../libraries/Lot.sol";
import { Identity } from "./Identity.sol";
import { Topology } from "./Topology.sol";

/// @title Epochs, and the randomness by which their seats are dealt
/// @dev Stored are a seed and a few numbers, however many workers there are. The seed is the randomness of one block that was
/// named before anybody could know it: nobody gains by calling later or again. A proposer can only give up its block (and
/// its reward) for one other outcome; docs/workloads/applications.md says what that is worth.
abstract contract Mapper is Identity, Topology {
    /// @inheritdoc IApplication
    function closeEpoch() external {
        if (_epoch.drawBlock == 0) {
            uint64 end = _epoch.startedAt + _settings.epochSeconds;
            uint32 number = _epoch.number;
            // The first begins as soon as all workers have a seat.
            bool isEarly = number == 0 ? _seats >= Lot.workersOf(groups(version)) : _epoch.stale;
            if (version == 0 || (block.timestamp < end && !isEarly)) revert NotDue(end);
            _epoch.nextRound = _epoch.round + (number == 0 || block.timestamp >= end ? 1 : 0);
        } else if (block.number <= _epoch.drawBlock || Blockhash.blockHash(_epoch.drawBlock) != 0) {
            // Only a block that nobody can show any more is drawn again.
            revert NotDue(0);
        }
        _epoch.drawBlock = uint64(block.number + _settings.drawBlocks);
        _epoch.nextVersion = version;
        _epoch.stale = false;
        emit EpochClosed(_epoch.number + 1, _epoch.drawBlock);
    }

    /// @inheritdoc IApplication
    function openEpoch(bytes calldata header) external {
        uint64 drawn = _epoch.drawBlock;
        if (drawn == 0) revert NotDrawing();
        Memory.Slice[] memory fields = BlockHeader.parseHeader(header);
        bool isDrawn = BlockHeader.getNumber(fields) == drawn;
        if (!isDrawn || !BlockHeader.verifyBlockHeader(fields, keccak256(header))) revert WrongHeader(drawn);
        uint32 number = _epoch.number + 1;
        bytes32 seed = keccak256(abi.encode(BlockHeader.getPrevRandao(fields), address(this), number));
        _epoch = Epoch({
            number: number,
            version: _epoch.nextVersion,
            nextVersion: 0,
            round: _epoch.nextRound,
            nextRound: 0,
            startedAt: uint64(block.timestamp),
            drawBlock: 0,
            stale: _epoch.stale,
            seed: seed
        });
        emit EpochOpened(number, _epoch.version, seed);
    }
}
