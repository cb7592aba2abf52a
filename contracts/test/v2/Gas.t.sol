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

interface VmCool {
    function cool(address target) external;
}

/// @title What loops over hosts, seats or groups fits a transaction at the largest sizes
/// @dev With cold storage, but not in transactions of their own: 2,000 joins would take half a minute.
contract Hosts2LimitsTest is HostsFixture {
    /// @dev EIP-7825's cap, less the quarter that a node adds to its estimate.
    uint256 private constant MOST_GAS = uint256(2 ** 24) * 4 / 5;

    function assertFits(string memory what, address sender, address target, bytes memory call) private {
        VmCool(address(VM)).cool(address(app));
        VmCool(address(VM)).cool(address(treasury));
        VmCool(address(VM)).cool(address(validators));
        VM.prank(sender);
        (bool ok,) = target.call(call);
        uint256 gas = VM.lastCallGas().gasTotalUsed + 21_000 + 16 * call.length;
        assertTrue(ok && (gas <= MOST_GAS || fromSource()), string.concat(what, ": ", VM.toString(gas)));
    }

    function specifyTheMost() private {
        bytes memory document = new bytes(24_575);
        IApplication.Group[] memory groups = new IApplication.Group[](64);
        for (uint256 i = 0; i < groups.length; ++i) {
            groups[i] = IApplication.Group(bytes32(i), 1, i == 0 ? 172 : 156);
        }
        IApplication.Splice memory splice = IApplication.Splice(0, 0, document);
        bytes memory call = abi.encodeCall(app.specify, (0, splice, keccak256(document), groups, document));
        assertFits("specify", address(this), address(app), call);
    }

    function openNext() private {
        app.closeEpoch();
        pass(2 * EPOCH);
        assertFits("openEpoch", stranger, address(app), abi.encodeCall(app.openEpoch, ("")));
    }

    /// @dev As many findings as a node sends at once, about the last hosts of the list.
    function attestTheMost() private {
        ITreasury.Finding[] memory found = new ITreasury.Finding[](8);
        for (uint256 i = 0; i < found.length; ++i) {
            found[i] = findingNow(nth(1999 - i), 4, true)[0];
            found[i].votes = votes(treasury.workerOf(address(app), 1, nth(1999 - i), 4), found[i].slot, 48, true);
        }
        assertFits("attest", stranger, address(treasury), abi.encodeCall(treasury.attest, (address(app), found)));
        assertEq(treasury.pot(address(app)), POT - found.length * PAY, "all are paid");
    }

    function test_the_most_hosts_and_workers_fit_transactions() public {
        addValidators(97);
        specifyTheMost();
        addHosts(2000, 5);
        fill();
        openNext();
        pass(SLOT);
        attestTheMost();
        // The search for a free place ends with the first host's.
        app.expel(nth(0), 0);
        openNext();
        token.approve(address(app), 100 * SEAT);
        assertFits("join", address(this), address(app), abi.encodeCall(app.join, (100, string(new bytes(256)), 0)));
        IApplication.Report[] memory reports = new IApplication.Report[](100);
        for (uint16 i = 0; i < reports.length; ++i) {
            reports[i] = IApplication.Report(i, keccak256(abi.encode(i)), keccak256("tiny"));
        }
        assertFits("reportIn", address(this), address(app), abi.encodeCall(app.reportIn, (2, "node", reports)));
    }
}
