// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IKeyReleases } from "../../src/confidential/IKeyReleases.sol";
import { HostsFixture } from "../v2/HostsFixture.sol";

abstract contract KeyReleasesFixture is HostsFixture {
    IKeyReleases internal releases;

    function setUp() public override {
        super.setUp();
        releases = IKeyReleases(deployCompanion("KeyReleases", address(market)));
        specify(2, 0);
        addHosts(2, 2);
        deal();
        VM.startPrank(hosts[0]);
    }
}

contract KeyReleasesTest is KeyReleasesFixture {
    function test_a_boot_is_logged_once() public {
        assertEq(releases.MARKET(), address(market), "market");
        VM.expectEmit(true, true, true, true, address(releases));
        emit IKeyReleases.Recorded(address(app), hosts[0], 1, 1, "launch", "key", block.timestamp);
        releases.record(address(app), 1, "launch", "key");
        VM.recordLogs();
        releases.record(address(app), 1, "launch", "key");
        assertEq(VM.getRecordedLogs().length, 0, "events");
    }

    function testFuzz_a_record_stands_for_no_other_boot(bytes32 launch, bytes32 key) public {
        releases.record(address(app), 1, launch, key);
        assertTrue(releases.isRecorded(address(app), hosts[0], 1, launch, key), "itself");
        assertTrue(!releases.isRecorded(address(infra), hosts[0], 1, launch, key), "application");
        assertTrue(!releases.isRecorded(address(app), hosts[1], 1, launch, key), "host");
        assertTrue(!releases.isRecorded(address(app), hosts[0], 0, launch, key), "seat");
        assertTrue(!releases.isRecorded(address(app), hosts[0], 1, ~launch, key), "launch");
        assertTrue(!releases.isRecorded(address(app), hosts[0], 1, launch, ~key), "key");
    }

    function test_only_a_staked_seat_is_recorded() public {
        VM.expectRevert(abi.encodeWithSelector(IKeyReleases.SeatNotHeld.selector, hosts[0], 2));
        releases.record(address(app), 2, "launch", "key");
        VM.stopPrank();
        VM.expectRevert(abi.encodeWithSelector(IKeyReleases.SeatNotHeld.selector, address(this), 0));
        releases.record(address(app), 0, "launch", "key");
    }

    function test_a_host_that_is_leaving_can_still_reboot_its_worker() public {
        app.resign();
        releases.record(address(app), 0, "launch", "key");
        assertTrue(releases.isRecorded(address(app), hosts[0], 0, "launch", "key"), "recorded");
    }
}

/// @dev Writes snapshots/confidential.json under `bin/test --gas`.
contract KeyReleasesGasTest is KeyReleasesFixture {
    function test_gas_of_a_record() public {
        releases.record(address(app), 0, keccak256("launch"), keccak256("key"));
        VM.snapshotGasLastCall("confidential", "record");
    }
}
