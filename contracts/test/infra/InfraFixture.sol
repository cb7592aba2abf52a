// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { RLP } from "@openzeppelin/contracts/utils/RLP.sol";

import { Application } from "../../src/infra/Application.sol";
import { Governance } from "../../src/infra/Governance.sol";
import { IApplication } from "../../src/infra/IApplication.sol";
import { Infra } from "../../src/infra/Infra.sol";
import { Treasury } from "../../src/infra/Treasury.sol";
import { MarketFixture } from "../market/MarketFixture.sol";

/// @title An application of two groups, changed by its founder, and hosts with money
abstract contract InfraFixture is MarketFixture {
    uint96 internal constant SEAT = 10 ether;
    uint32 internal constant LASTS = 1 hours;
    uint32 internal constant LEAVE = 1 days;
    address internal constant FOUNDER = address(0xf0);
    uint96 internal constant PAY = 1 ether;
    uint8 internal constant MOST_MISSES = 3;

    Infra internal infra;
    Treasury internal treasury;
    Application internal app;
    Governance internal governance;

    function setUp() public virtual override {
        super.setUp();
        infra = deployInfra();
        app = newApplication(FOUNDER);
        governance = Governance(payable(app.governance()));
    }

    /// @dev The contract `Validators` that the treasury listens to.
    function attesting() internal virtual returns (address) {
        return deployCompanion("Validators", address(market));
    }

    function deployInfra() internal returns (Infra) {
        address of_ = address(market);
        treasury = Treasury(deployWith("Treasury", abi.encode(of_, attesting())));
        address application = deployWith("Application", abi.encode(of_, treasury));
        return Infra(deployWith("Infra", abi.encode(of_, application, deployCompanion("Governance", of_))));
    }

    function newApplication(address manager) internal returns (Application) {
        IApplication.Settings memory settings = IApplication.Settings({
            seatStake: SEAT,
            leastSeats: 1,
            mostHosts: 1000,
            drawBlocks: 4,
            epochSeconds: LASTS,
            leaveSeconds: LEAVE,
            mostMisses: MOST_MISSES,
            pay: PAY
        });
        Governance.Rules memory rules = Governance.Rules({
            votingDelay: 10 minutes,
            votingPeriod: 1 hours,
            executionDelay: 30 minutes,
            grace: 1 days,
            quorumPercent: 40,
            proposalStake: SEAT
        });
        return Application(infra.create("shop", settings, rules, manager));
    }

    function group(bytes32 name, uint32 count, uint32 workers) internal pure returns (IApplication.Group memory) {
        return IApplication.Group(name, count, workers);
    }

    /// @dev Two shards of two workers.
    function shards() internal pure returns (IApplication.Group[] memory groups) {
        groups = new IApplication.Group[](1);
        groups[0] = group("shard", 2, 2);
    }

    function whole(bytes memory document) internal pure returns (IApplication.Splice memory) {
        return IApplication.Splice(0, 0, document);
    }

    function specified(IApplication.Group[] memory groups) internal {
        IApplication.Artifact[] memory artifacts = new IApplication.Artifact[](1);
        artifacts[0] = IApplication.Artifact("node", 0, "image", "tiny");
        VM.prank(FOUNDER);
        app.specify(0, whole("first"), keccak256("first"), groups, abi.encode(artifacts));
    }

    function nth(uint256 number) internal pure returns (address) {
        return address(uint160(0x40000 + number));
    }

    function joined(address account, uint16 seats) internal {
        token.transfer(account, uint256(seats) * SEAT);
        VM.startPrank(account);
        token.approve(address(app), uint256(seats) * SEAT);
        app.join(seats, "", 0);
        VM.stopPrank();
    }

    /// @dev A header as far as the fields that count, of a block that had this randomness.
    function header(uint256 number, bytes32 randao) internal pure returns (bytes memory) {
        bytes[] memory fields = new bytes[](16);
        for (uint256 i = 0; i < fields.length; ++i) {
            fields[i] = RLP.encode(uint256(0));
        }
        fields[8] = RLP.encode(number);
        fields[13] = RLP.encode(randao);
        return RLP.encode(fields);
    }

    function close() internal returns (uint64 drawBlock) {
        app.closeEpoch();
        return app.epoch().drawBlock;
    }

    function open(uint64 drawBlock, bytes32 randao) internal {
        VM.roll(uint256(drawBlock) + 1);
        bytes memory drawn = header(drawBlock, randao);
        VM.setBlockhash(drawBlock, keccak256(drawn));
        app.openEpoch(drawn);
    }

    /// @dev Ends this epoch and begins the next one.
    function nextEpoch(bytes32 randao) internal {
        uint256 end = uint256(app.epoch().startedAt) + LASTS;
        if (block.timestamp < end) VM.warp(end);
        open(close(), randao);
    }

    function workersOf(address account) internal view returns (uint256 count) {
        uint256[] memory workers = infra.allotment(address(app));
        for (uint256 i = 0; i < workers.length; ++i) {
            if (address(uint160(workers[i] >> 96)) == account) ++count;
        }
    }

    function said(address account, uint16 seats) internal {
        IApplication.Report[] memory reports = new IApplication.Report[](seats);
        for (uint16 i = 0; i < seats; ++i) {
            reports[i] = IApplication.Report(i, keccak256(abi.encode(account, i)), "tiny");
        }
        VM.prank(account);
        app.report("node", reports);
    }
}
