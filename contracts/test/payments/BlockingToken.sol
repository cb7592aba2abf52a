// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { ERC20 } from "@openzeppelin/contracts/token/ERC20/ERC20.sol";

/// @title A token of six decimals that can be paused, and can block accounts, as USDC can
contract BlockingToken is ERC20("Blocking", "BLK") {
    error Refused();

    bool public isPaused;
    mapping(address account => bool) public isBlocked;

    constructor() {
        _mint(msg.sender, 1_000_000e6);
    }

    function setPaused(bool yes) external {
        isPaused = yes;
    }

    function setBlocked(address account, bool yes) external {
        isBlocked[account] = yes;
    }

    function decimals() public pure override returns (uint8) {
        return 6;
    }

    function _update(address from, address to, uint256 amount) internal override {
        if (isPaused || isBlocked[from] || isBlocked[to]) revert Refused();
        super._update(from, to, amount);
    }
}
