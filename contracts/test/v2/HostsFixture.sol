// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Governance } from "../../src/infra/Governance.sol";
import { IApplication } from "../../src/infra/IApplication.sol";
import { ITreasury } from "../../src/infra/ITreasury.sol";
import { Application2 } from "../../src/v2/Application2.sol";
import { Infra2 } from "../../src/v2/Infra2.sol";
import { Treasury2 } from "../../src/v2/Treasury2.sol";
import { ValidatorsFixture } from "./ValidatorsFixture.sol";

/// @title An application of the second version that this test manages, and three validators
abstract contract HostsFixture is ValidatorsFixture {
    uint96 internal constant SEAT = 10 ether;
    uint96 internal constant PAY = 1 ether;
    uint32 internal constant LASTS = 1 hours;
    uint32 internal constant SLOT = LASTS / 8;
    uint32 internal constant LEAVE = 1 days;
    uint256 internal constant POT = 500 ether;

    Infra2 internal infra;
    Treasury2 internal treasury;
    Application2 internal app;
    address[] internal hosts;

    function setUp() public virtual override {
        super.setUp();
        treasury = Treasury2(deployWith("Treasury2", abi.encode(market, validators)));
        address application = deployWith("Application2", abi.encode(market, treasury));
        infra = Infra2(
            deployWith("Infra2", abi.encode(market, application, deployCompanion("Governance", address(market))))
        );
        addValidators(3);
        app = Application2(
            infra.create("shop", usual(), Governance.Rules(600, 3600, 1800, 1 days, 40, SEAT), address(this))
        );
    }

    function usual() internal pure returns (IApplication.Settings memory) {
        return IApplication.Settings(SEAT, 1, 2000, 0, LASTS, LEAVE, 3, PAY);
    }

    function nth(uint256 number) internal pure returns (address) {
        return address(uint160(0x40000 + number));
    }

    /// @dev One group of so many workers, and a second one unless it has none.
    function specify(uint32 workers, uint32 others) internal {
        IApplication.Group[] memory groups = new IApplication.Group[](others == 0 ? 1 : 2);
        groups[0] = IApplication.Group("web", 1, workers);
        if (others != 0) groups[1] = IApplication.Group("db", 1, others);
        app.specify(app.version(), IApplication.Splice(0, 0, ""), keccak256(""), groups, "");
    }

    function addHosts(uint256 count, uint16 seats) internal {
        for (uint256 i = 0; i < count; ++i) {
            hosts.push(nth(hosts.length));
            join(hosts[hosts.length - 1], seats);
        }
    }

    function join(address host, uint16 seats) internal {
        token.transfer(host, uint256(seats) * SEAT);
        VM.startPrank(host);
        token.approve(address(app), uint256(seats) * SEAT);
        app.join(seats, "", 0);
        VM.stopPrank();
    }

    function fill() internal {
        token.approve(address(treasury), POT);
        treasury.fund(address(app), POT);
    }

    /// @dev Closes the joins, opens the next epoch, lets its first slot begin, and has all hosts report that may.
    function deal() internal {
        app.closeEpoch();
        pass(2 * EPOCH);
        app.openEpoch("");
        VM.warp((block.timestamp / SLOT + 1) * SLOT);
        uint32 number = app.epoch().number;
        for (uint256 i = 0; i < hosts.length; ++i) {
            VM.prank(hosts[i]);
            try app.reportIn(number, "node", new IApplication.Report[](0)) { } catch { }
        }
    }

    function nextRound() internal {
        pass(LASTS);
        deal();
    }

    function finding(address host, uint16 seat, uint32 round, uint64 slot, bool up)
        internal
        view
        returns (ITreasury.Finding[] memory all)
    {
        all = new ITreasury.Finding[](1);
        bytes32 id = treasury.workerOf(address(app), round, host, seat);
        all[0] = ITreasury.Finding(host, seat, round, slot, votes(id, slot, 3, up));
    }

    function findingNow(address host, uint16 seat, bool up) internal view returns (ITreasury.Finding[] memory) {
        return finding(host, seat, app.epoch().round, uint64(block.timestamp / SLOT * SLOT), up);
    }

    function attest(address host, uint16 seat, bool up) internal {
        treasury.attest(address(app), findingNow(host, seat, up));
    }

    /// @dev All workers are found, but those of a host and those of the groups from `broken` on.
    function attestAll(address dead, uint256 broken) internal {
        uint256[] memory workers = infra.allotment(address(app));
        for (uint256 i = 0; i < workers.length; ++i) {
            address host = address(uint160(workers[i] >> 96));
            attest(host, uint16(workers[i] >> 80), host != dead && uint16(workers[i] >> 64) < broken);
        }
    }

    function refuse(ITreasury.Finding[] memory findings, bytes memory reason) internal {
        VM.expectRevert(reason);
        treasury.attest(address(app), findings);
    }

    function isDealt(address host, uint16 seat) internal view returns (bool) {
        uint256[] memory workers = infra.allotment(address(app));
        for (uint256 i = 0; i < workers.length; ++i) {
            if (workers[i] >> 80 == (uint256(uint160(host)) << 16) | seat) return true;
        }
        return false;
    }

    function settledStake(address host) internal returns (uint256) {
        treasury.settle(address(app), host);
        return app.host(host).stake;
    }

    function earnedBy(address host) internal view returns (uint256) {
        (uint256 due, uint256 pending,) = treasury.account(address(app), host);
        return due + pending;
    }
}
