// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IValidators } from "../../src/trust/interfaces/IValidators.sol";
import { Validators2 } from "../../src/v2/Validators2.sol";
import { MarketFixture } from "../market/MarketFixture.sol";

/// @title Validators of the second version, with their keys and chains of hashes
abstract contract ValidatorsFixture is MarketFixture {
    uint256 internal constant FIRST_KEY = 0xa77e57;
    uint256 internal constant EPOCH = 600;
    uint256 internal constant STAKE = 100 ether;
    uint256 internal constant LINKS = 40;

    address internal firstValidators;
    Validators2 internal validators;
    mapping(address validator => uint256) internal keyOf;
    mapping(address validator => uint256) private revealed;
    uint256 private joins;

    function setUp() public virtual override {
        super.setUp();
        firstValidators = deployCompanion("Validators", address(market));
        validators = Validators2(deployWith("Validators2", abi.encode(market, firstValidators)));
    }

    function pass(uint256 secs) internal {
        VM.warp(block.timestamp + secs);
    }

    function validator(uint256 number) internal pure returns (address) {
        return VM.addr(FIRST_KEY + number);
    }

    function link(address account, uint256 hashes) internal pure returns (bytes32 hash) {
        hash = keccak256(abi.encode(account));
        for (uint256 i = 0; i < hashes; ++i) {
            hash = keccak256(abi.encode(hash));
        }
    }

    function nextLink(address account) internal view returns (bytes32) {
        return link(account, LINKS - 1 - revealed[account]);
    }

    /// @dev So many more, who are drawn from now on.
    function addValidators(uint256 count) internal {
        for (uint256 i = 0; i < count; ++i) {
            address account = validator(joins);
            keyOf[account] = FIRST_KEY + joins++;
            token.transfer(account, validators.stake());
            VM.startPrank(account);
            token.approve(address(validators), validators.stake());
            validators.join(link(account, LINKS));
            VM.stopPrank();
        }
        pass(3 * EPOCH);
    }

    function reveal(address account) internal {
        (bool isDue, uint256 epoch) = validators.duty(account);
        if (!isDue) return;
        bytes32 next = nextLink(account);
        ++revealed[account];
        VM.prank(account);
        validators.reveal(epoch, next);
    }

    function allReveal() internal {
        address[] memory drawn = validators.revealers(block.timestamp / EPOCH);
        for (uint256 i = 0; i < drawn.length; ++i) {
            reveal(drawn[i]);
        }
    }

    function stakeOf(address account) internal view returns (uint256 coins) {
        (coins,) = validators.stakeOf(account);
    }

    /// @dev Who has a seat, as the manual says it.
    function seated(bytes32 id, uint64 slot, uint8 committee, uint8 seat) internal view returns (address) {
        address[] memory row = validators.validators(slot / EPOCH);
        if (row.length <= committee) return row[seat];
        return row[uint256(keccak256(abi.encode(validators.seeds(slot / EPOCH - 1), id, slot, seat))) % row.length];
    }

    function vote(address account, uint8 seat, bytes32 id, uint64 slot, bool up)
        internal
        view
        returns (IValidators.Vote memory)
    {
        (uint8 v, bytes32 r, bytes32 s) =
            VM.sign(keyOf[account], validators.digest(IValidators.Attestation(id, slot, up, 0)));
        return IValidators.Vote(seat, up, 0, r, bytes32(uint256(s) | (uint256(v - 27) << 255)));
    }

    /// @dev The first `count` seats of a committee of 71 say the same.
    function votes(bytes32 id, uint64 slot, uint8 count, bool up)
        internal
        view
        returns (IValidators.Vote[] memory all)
    {
        all = new IValidators.Vote[](count);
        for (uint8 seat = 0; seat < count; ++seat) {
            all[seat] = vote(seated(id, slot, 71, seat), seat, id, slot, up);
        }
    }

    function slash(address account) internal {
        IValidators.Attestation memory up = IValidators.Attestation("any", 0, true, 0);
        IValidators.Attestation memory down = IValidators.Attestation("any", 0, false, 0);
        uint256 key = keyOf[account];
        validators.slash(up, sign(key, validators.digest(up)), down, sign(key, validators.digest(down)));
    }
}
