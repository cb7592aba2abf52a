// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { SafeERC20, IERC20 } from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import { ECDSA } from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";
import { MessageHashUtils } from "@openzeppelin/contracts/utils/cryptography/MessageHashUtils.sol";
import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";

import { IReservations } from "./IReservations.sol";
import { Issues } from "./Issues.sol";

/// @title Trades between holders. They change nothing of what a series holds or owes.
abstract contract Sales is Issues {
    using SafeERC20 for IERC20;

    bytes32 private constant TYPEHASH = keccak256(
        "Sale(address seller,uint64 id,uint16 from,uint16 until,uint32 units,uint96 price,uint64 validUntil,uint64 salt)"
    );

    /// @dev By salt, not by digest: a seller renews a short-lived order without selling its units twice.
    mapping(address seller => mapping(uint64 salt => uint32 units)) private _filled;

    /// @inheritdoc IReservations
    function split(uint256 id, uint16 hour, uint32 units) external nonReentrant {
        // slither-disable-next-line incorrect-equality
        if (hour == _from(id)) revert PieceInvalid(id, hour, _until(id), units);
        _give(msg.sender, _cut(msg.sender, id, hour, _until(id), units, 0), units);
    }

    /// @inheritdoc IReservations
    function fill(Sale calldata sale, bytes calldata signature, uint32 units)
        external
        nonReentrant
        returns (uint256 bought)
    {
        _take(sale, signature, units);
        uint256 current = _hourAt(_of(sale.id), block.timestamp);
        bought = _cut(sale.seller, sale.id, Math.max(sale.from, current), sale.until, units, current);
        uint256 coins = (sale.until - _from(bought)) * units * sale.price;
        emit Bought(msg.sender, sale.seller, bought, units, coins);
        TOKEN.safeTransferFrom(msg.sender, sale.seller, coins);
        _mint(msg.sender, bought, units, "");
    }

    /// @inheritdoc IReservations
    function cancelSale(uint64 salt) external {
        _filled[msg.sender][salt] = type(uint32).max;
        emit SaleCancelled(msg.sender, salt);
    }

    /// @inheritdoc IReservations
    function fillable(Sale calldata sale) external view returns (uint256) {
        uint256 first = Math.max(sale.from, _hourAt(_of(sale.id), block.timestamp));
        bool hasHours = first >= _from(sale.id) && first < sale.until && sale.until <= _until(sale.id);
        if (!hasHours || block.timestamp > sale.validUntil) return 0;
        return Math.min(_left(sale), balanceOf(sale.seller, sale.id));
    }

    /// @inheritdoc IReservations
    function saleDigest(Sale calldata sale) public view returns (bytes32) {
        return MessageHashUtils.toTypedDataHash(MARKET.domainSeparator(), keccak256(abi.encode(TYPEHASH, sale)));
    }

    function _take(Sale calldata sale, bytes calldata signature, uint32 units) private {
        if (block.timestamp > sale.validUntil) revert SaleExpired(sale.validUntil);
        // slither-disable-next-line unused-return
        (address signer,,) = ECDSA.tryRecoverCalldata(saleDigest(sale), signature);
        if (signer != sale.seller || signer == address(0)) revert SaleSignatureInvalid(signer, sale.seller);
        if (units > _left(sale)) revert SoldOut(_left(sale));
        _filled[sale.seller][sale.salt] += units;
    }

    function _left(Sale calldata sale) private view returns (uint256) {
        return Math.saturatingSub(sale.units, _filled[sale.seller][sale.salt]);
    }
}
