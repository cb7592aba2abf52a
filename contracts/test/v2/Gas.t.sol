// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IApplication } from "../../src/infra/IApplication.sol";
import { ITreasury } from "../../src/infra/ITreasury.sol";
import { ISla } from "../../src/trust/interfaces/ISla.sol";
import { HostsFixture } from "./HostsFixture.sol";
import { Sla2Fixture } from "./Sla2.t.sol";

/// @dev These write snapshots/second.json under `bin/test --gas`.
contract Sla2GasTest is Sla2Fixture {
    function test_gas_of_validators_and_a_credit() public {
        addValidators(84);
        allReveal();
        pass(EPOCH);
        reveal(validators.revealers(block.timestamp / EPOCH)[0]);
        VM.snapshotGasLastCall("second", "reveal, the first of an epoch");
        bytes32 id = watched(3600);
        ISla.Finding[] memory found = outage(id);
        found[0].votes = votes(id, found[0].slot, 48, false);
        sla.credit(id, found);
        VM.snapshotGasLastCall("second", "credit a slot by 48 of 71");
        token.transfer(buyer, 1 ether);
        VM.startPrank(buyer);
        token.approve(address(sla), 1 ether);
        sla.fund(buyer, 1 ether);
        VM.stopPrank();
        found[0].votes = votes(id, found[0].slot, 71, false);
        VM.prank(seated(id, found[0].slot, 71, 0));
        sla.pay(id, found[0]);
        VM.snapshotGasLastCall("second", "pay 71 votes, each for the first time");
    }
}

contract Hosts2GasTest is HostsFixture {
    function test_gas_of_a_thousand_hosts() public {
        addValidators(97);
        specify(5000, 0);
        addHosts(1000, 5);
        fill();
        for (uint256 i = 0; i < 2; ++i) {
            app.closeEpoch();
            pass(2 * EPOCH);
            app.openEpoch("");
            VM.snapshotGasLastCall("second", i == 0 ? "open an epoch of 1,000 hosts" : "open another of the same hosts");
            specify(5000, 0);
        }
        infra.allotment(address(app));
        VM.snapshotGasLastCall("second", "view the allotment of 5,000 workers");
        pass(SLOT);
        ITreasury.Finding[] memory found = findingNow(nth(999), 0, true);
        found[0].votes = votes(treasury.workerOf(address(app), 1, nth(999), 0), found[0].slot, 48, true);
        treasury.attest(address(app), found);
        VM.snapshotGasLastCall("second", "attest a worker of 1,000 hosts by 48 of 71");
        VM.prank(nth(0));
        app.reportIn(2, "node", new IApplication.Report[](1));
        VM.snapshotGasLastCall("second", "report one worker, the first time");
    }

    function test_gas_of_ten_hosts() public {
        specify(10, 0);
        addHosts(10, 1);
        app.closeEpoch();
        VM.snapshotGasLastCall("second", "close an epoch");
        pass(2 * EPOCH);
        app.openEpoch("");
        VM.snapshotGasLastCall("second", "open an epoch of 10 hosts");
    }
}
