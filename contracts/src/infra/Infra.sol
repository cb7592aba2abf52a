// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { TimelockController } from "@openzeppelin/contracts/governance/TimelockController.sol";
import { Clones } from "@openzeppelin/contracts/proxy/Clones.sol";

import { Application } from "./Application.sol";
import { Governance } from "./Governance.sol";
import { IApplication } from "./IApplication.sol";
import { Lot } from "./libraries/Lot.sol";

/// @title Makes applications
/// @notice Each gets contracts of its own: its infrastructure, its votes and the timelock between them. Nobody has a key to
/// them but those whom the application names.
contract Infra {
    address public immutable MARKET;
    /// @notice What applications and their votes are proxies of.
    address public immutable APPLICATION;
    address public immutable GOVERNANCE;

    address[] private _applications;
    /// @notice Whether it was made here: code at any other address may be anything.
    mapping(address application => bool) public isApplication;

    event Created(address indexed application, address indexed by, string name);

    constructor(address market, address application, address governance) {
        (MARKET, APPLICATION, GOVERNANCE) = (market, application, governance);
    }

    /// @param manager Who changes all of it until it entrusts modules to others; zero for governance from the start.
    function create(
        string calldata name,
        IApplication.Settings calldata settings,
        Governance.Rules calldata rules,
        address manager
    ) external returns (address application) {
        application = Clones.clone(APPLICATION);
        address governance = Clones.clone(GOVERNANCE);
        address[] memory voters = new address[](1);
        voters[0] = governance;
        TimelockController timelock = new TimelockController(rules.executionDelay, voters, voters, address(0));
        isApplication[application] = true;
        _applications.push(application);
        emit Created(application, msg.sender, name);
        Governance(payable(governance)).initialize(application, rules, timelock);
        Application(application).initialize(name, settings, governance, address(timelock), manager);
    }

    /// @notice Who runs which worker of an application: host 160 bits | its seat 16 | group in the specification 16 | which of
    /// those groups 32 | worker in it 32, the highest first. In the order of the deal: the first workers of all groups, then
    /// the second ones.
    function allotment(address application) external view virtual returns (uint256[] memory) {
        IApplication.Epoch memory epoch = IApplication(application).epoch();
        IApplication.Group[] memory groups = IApplication(application).groups(epoch.version);
        return Lot.deal(IApplication(application).members(), epoch.seed, groups);
    }

    /// @notice The same rule for any hosts, seed and groups.
    function deal(uint256[] memory members, bytes32 seed, IApplication.Group[] memory groups)
        external
        pure
        virtual
        returns (uint256[] memory)
    {
        return Lot.deal(members, seed, groups);
    }

    /// @notice All that were made here, the oldest first.
    function applications() external view returns (address[] memory) {
        return _applications;
    }
}
