// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Base, FuzzSelector } from "../market/Base.sol";

/// @title Random calls of a contract, beside a reference that is written to be plain
/// @dev The reference says beforehand whether a call goes through or which error it meets, and afterwards what the views show.
abstract contract History is Base {
    /// @dev In place of an error.
    bytes4 internal constant DONE = 0;

    uint256 private dice;
    uint256 private clock;
    /// @dev Functions that went through, and errors that were met.
    mapping(bytes4 => bool) private seen;

    error Unexpected(bytes4 call, bytes4 wanted, bool ok, bytes answer);
    error NeverSeen(bytes4 outcome);

    /// @dev One call, on the contract and on the reference.
    function act() internal virtual;

    /// @dev The views are those of the reference, and each token is somebody's.
    function compare() internal view virtual;

    /// @dev The selectors of the functions and errors that a long history must have, packed.
    function outcomes() internal pure virtual returns (bytes memory);

    function step(uint256 seed) public {
        // Forge likes small numbers, and repeats them.
        dice = uint256(keccak256(abi.encode(dice, seed)));
        waitUntil(clock);
        act();
        clock = block.timestamp;
    }

    function invariant_the_contract_does_what_its_reference_does() public {
        waitUntil(clock);
        compare();
    }

    /// @dev The same each time: none of the checks is an empty one.
    function test_a_long_history_has_every_outcome() public {
        for (uint256 i = 0; i < 1500; ++i) {
            this.step(i);
            this.invariant_the_contract_does_what_its_reference_does();
        }
        bytes memory all = outcomes();
        for (uint256 i = 0; i < all.length; i += 4) {
            bytes4 outcome = bytes4(bytes.concat(all[i], all[i + 1], all[i + 2], all[i + 3]));
            if (!seen[outcome]) revert NeverSeen(outcome);
        }
    }

    function targetContracts() external view returns (address[] memory targets) {
        targets = new address[](1);
        targets[0] = address(this);
    }

    function targetSelectors() external view returns (FuzzSelector[] memory targets) {
        targets = new FuzzSelector[](1);
        targets[0] = FuzzSelector(address(this), new bytes4[](1));
        targets[0].selectors[0] = this.step.selector;
    }

    /// @dev A number below `sides`.
    function roll(uint256 sides) internal returns (uint256) {
        dice = uint256(keccak256(abi.encode(dice)));
        return dice % sides;
    }

    function oneIn(uint256 times) internal returns (bool) {
        return roll(times) == 0;
    }

    function waitUntil(uint256 moment) internal {
        if (moment > block.timestamp) VM.warp(moment);
    }

    /// @dev Until a deadline, or the second before or after it.
    function waitAround(uint256 deadline) internal {
        if (deadline != 0) waitUntil(deadline - 1 + roll(3));
    }

    /// @dev Makes a call, which must end as `wanted`. True if it went through.
    function expect(bytes4 wanted, address sender, address target, bytes memory call) internal returns (bool) {
        VM.prank(sender);
        (bool ok, bytes memory answer) = target.call(call);
        if (ok != (wanted == DONE) || (!ok && bytes4(answer) != wanted)) {
            revert Unexpected(bytes4(call), wanted, ok, answer);
        }
        seen[ok ? bytes4(call) : wanted] = true;
        return ok;
    }
}
