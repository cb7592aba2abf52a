// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IApplication } from "../infra/IApplication.sol";
import { Infra } from "../infra/Infra.sol";
import { Lot2 } from "./Lot2.sol";

/// @title Makes applications of the second version, whose lot deals single seats
contract Infra2 is Infra {
    constructor(address market, address application, address governance) Infra(market, application, governance) { }

    /// @inheritdoc Infra
    function allotment(address application) external view override returns (uint256[] memory) {
        IApplication.Epoch memory epoch = IApplication(application).epoch();
        IApplication.Group[] memory groups = IApplication(application).groups(epoch.version);
        return Lot2.deal(IApplication(application).members(), epoch.seed, groups);
    }

    /// @inheritdoc Infra
    function deal(uint256[] memory members, bytes32 seed, IApplication.Group[] memory groups)
        external
        pure
        override
        returns (uint256[] memory)
    {
        return Lot2.deal(members, seed, groups);
    }
}
