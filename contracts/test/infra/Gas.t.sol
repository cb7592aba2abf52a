// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IApplication } from "../../src/infra/IApplication.sol";
import { InfraFixture } from "./InfraFixture.sol";

/// @dev Writes snapshots/infra.json under `bin/test --gas`.
contract InfraGasTest is InfraFixture {
    bytes private none;

    function test_gas_of_an_application() public {
        app = newApplication(FOUNDER);
        VM.snapshotGasLastCall("infra", "create");
        bytes memory document = new bytes(5_400);
        for (uint256 i = 0; i < document.length; ++i) {
            document[i] = bytes1(uint8(97 + i % 26));
        }
        VM.prank(FOUNDER);
        app.specify(0, whole(document), keccak256(document), shards(), none);
        VM.snapshotGasLastCall("infra", "import 5,400 bytes");
        document[9] = "#";
        VM.prank(FOUNDER);
        app.specify(1, IApplication.Splice(9, 1, "#"), keccak256(document), shards(), none);
        VM.snapshotGasLastCall("infra", "change one byte of 5,400");
        for (uint256 i = 1; i <= 4; ++i) {
            joined(nth(i), 1);
        }
        token.transfer(nth(5), SEAT);
        VM.prank(nth(5));
        token.approve(address(app), SEAT);
        VM.prank(nth(5));
        app.join(1, "", 0);
        VM.snapshotGasLastCall("infra", "join");
        app.closeEpoch();
        VM.snapshotGasLastCall("infra", "close an epoch");
        uint64 drawBlock = app.epoch().drawBlock;
        open(drawBlock, "a");
        VM.snapshotGasLastCall("infra", "open an epoch");
        said(nth(1), 1);
        VM.snapshotGasLastCall("infra", "report one worker, the first time");
        nextEpoch("b");
        said(nth(1), 1);
        VM.snapshotGasLastCall("infra", "report one worker, later");
    }

    function test_gas_of_what_managers_and_hosts_change() public {
        joined(nth(1), 1);
        VM.startPrank(FOUNDER);
        IApplication.Settings memory settings = app.settings();
        ++settings.pay;
        app.change(settings);
        VM.snapshotGasLastCall("infra", "change the settings");
        app.publish(new bytes(400));
        VM.snapshotGasLastCall("infra", "publish 400 bytes of artifacts");
        app.setBlocked("a certificate", true);
        VM.snapshotGasLastCall("infra", "block");
        app.expel(nth(1), SEAT / 2);
        VM.snapshotGasLastCall("infra", "expel");
        address[] memory members = new address[](3);
        (members[0], members[1], members[2]) = (nth(1), nth(2), nth(3));
        app.setCommittee(members, 2);
        VM.snapshotGasLastCall("infra", "name a committee of three");
        app.entrust(IApplication.Module.Core, address(app));
        VM.snapshotGasLastCall("infra", "entrust");
        VM.startPrank(nth(1));
        app.resign();
        VM.snapshotGasLastCall("infra", "leave");
        VM.warp(block.timestamp + LEAVE);
        app.withdraw();
        VM.snapshotGasLastCall("infra", "withdraw");
    }

    function test_gas_of_a_vote() public {
        joined(nth(1), 1);
        VM.prank(FOUNDER);
        app.entrust(IApplication.Module.Security, address(0));
        (address[] memory targets, uint256[] memory values) = (new address[](1), new uint256[](1));
        bytes[] memory calls = new bytes[](1);
        (targets[0], calls[0]) = (address(app), abi.encodeCall(app.setBlocked, ("a certificate", true)));
        VM.warp(START + 1 minutes);
        VM.startPrank(nth(1));
        uint256 id = governance.propose(targets, values, calls, "why");
        VM.snapshotGasLastCall("infra", "propose to block");
        VM.warp(START + 20 minutes);
        governance.castVote(id, 1);
        VM.snapshotGasLastCall("infra", "vote");
        VM.warp(START + 2 hours);
        governance.queue(targets, values, calls, keccak256("why"));
        VM.snapshotGasLastCall("infra", "queue a proposal");
        VM.warp(START + 3 hours);
        governance.execute(targets, values, calls, keccak256("why"));
        VM.snapshotGasLastCall("infra", "execute a proposal to block");
    }
}
