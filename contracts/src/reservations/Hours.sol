// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { ERC1155 } from "@openzeppelin/contracts/token/ERC1155/ERC1155.sol";
import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";
import { EnumerableSet } from "@openzeppelin/contracts/utils/structs/EnumerableSet.sol";

import { IReservations } from "./IReservations.sol";

/// @title Tokens for ranges of hours: their ids, their division, and who holds which
abstract contract Hours is IReservations, ERC1155 {
    using EnumerableSet for EnumerableSet.UintSet;

    /// @dev The ids of which an account has any. With them a node needs no logs, and a restored one misses nothing.
    mapping(address account => EnumerableSet.UintSet) internal _held;

    /// @inheritdoc IReservations
    mapping(address account => uint256) public firstBlockOf;

    constructor() ERC1155("") { }

    /// @dev Burns the hours `from..until` of `units` tokens, and leaves the owner the others that are not over. No receiver is
    /// called for those: an owner must not be able to block a sale that it has signed.
    /// @param current the current hour, or 0 before the series' start
    /// @return piece the id of the hours that were taken
    function _cut(address owner, uint256 id, uint256 from, uint256 until, uint256 units, uint256 current)
        internal
        returns (uint256 piece)
    {
        (uint256 first, uint256 end) = (_from(id), _until(id));
        if (units == 0 || from < first || until > end || from >= until) revert PieceInvalid(id, from, until, units);
        _burn(owner, id, units);
        if (Math.max(first, current) < from) _give(owner, _range(id, first, from), units);
        if (until < end) _give(owner, _range(id, until, end), units);
        return _range(id, from, until);
    }

    /// @dev Mints without calling the receiver.
    function _give(address to, uint256 id, uint256 units) internal {
        (uint256[] memory ids, uint256[] memory values) = (new uint256[](1), new uint256[](1));
        (ids[0], values[0]) = (id, units);
        _update(address(0), to, ids, values);
    }

    function _update(address from, address to, uint256[] memory ids, uint256[] memory values) internal override {
        super._update(from, to, ids, values);
        if (to != address(0)) _note(to);
        for (uint256 i = 0; i < ids.length; i++) {
            // slither-disable-start unused-return
            if (from != address(0) && balanceOf(from, ids[i]) == 0) _held[from].remove(ids[i]);
            if (to != address(0) && values[i] != 0) _held[to].add(ids[i]);
            // slither-disable-end unused-return
        }
    }

    function _note(address account) internal {
        // slither-disable-next-line incorrect-equality
        if (firstBlockOf[account] == 0) firstBlockOf[account] = block.number;
    }

    function _range(uint256 id, uint256 from, uint256 until) internal pure returns (uint256) {
        return (id >> 32 << 32) | (from << 16) | until;
    }

    function _from(uint256 id) internal pure returns (uint256) {
        return (id >> 16) & 0xffff;
    }

    function _until(uint256 id) internal pure returns (uint256) {
        return id & 0xffff;
    }

    /// @dev How many of `total` items a page has.
    function _page(uint256 total, uint256 skip, uint256 count) internal pure returns (uint256) {
        return Math.min(count, Math.saturatingSub(total, skip));
    }
}
