// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IERC20 } from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import { SafeERC20 } from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import { ReentrancyGuardTransient } from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import { SafeCast } from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import { IMarket } from "../market/interfaces/IMarket.sol";
import { IFunds } from "./interfaces/IFunds.sol";

/// @title Balances of buyers and validators
abstract contract Funds is IFunds, ReentrancyGuardTransient {
    using SafeCast for uint256;
    using SafeERC20 for IERC20;

    /// @dev One word.
    struct Balance {
        uint128 coins;
        /// When its owner can take it; 0 if it stays.
        uint64 freeAt;
    }

    /// @inheritdoc IFunds
    uint256 public constant RELEASE_DELAY = 1 days;
    /// @dev Whoever brings the votes has one part in so many of what they earn, for the gas.
    uint256 internal constant BRINGERS_PART = 4;

    IMarket internal immutable MARKET;
    IERC20 private immutable TOKEN;

    mapping(address account => Balance) internal _balances;

    constructor(IMarket market) {
        MARKET = market;
        TOKEN = market.token();
    }

    /// @inheritdoc IFunds
    function fund(address account, uint256 coins) external nonReentrant {
        if (msg.sender != account && !MARKET.isOperator(account, msg.sender)) revert NotYours(msg.sender, account);
        uint256 before = TOKEN.balanceOf(address(this));
        TOKEN.safeTransferFrom(msg.sender, address(this), coins);
        // Some tokens keep a part of each transfer.
        uint256 arrived = TOKEN.balanceOf(address(this)) - before;
        uint256 coinsNow = _balances[account].coins;
        coinsNow += arrived;
        _balances[account] = Balance(coinsNow.toUint128(), 0);
        emit Funded(account, arrived);
    }

    /// @inheritdoc IFunds
    function release() external {
        Balance storage balance = _balances[msg.sender];
        // Again, it would begin anew.
        if (balance.freeAt != 0) revert FundsLocked(msg.sender, balance.freeAt);
        uint256 freeAt = block.timestamp + RELEASE_DELAY;
        balance.freeAt = freeAt.toUint64();
        emit Released(msg.sender, freeAt);
    }

    /// @inheritdoc IFunds
    function withdraw() external nonReentrant {
        Balance memory balance = _balances[msg.sender];
        if (balance.freeAt == 0 || block.timestamp < balance.freeAt) revert FundsLocked(msg.sender, balance.freeAt);
        delete _balances[msg.sender];
        TOKEN.safeTransfer(msg.sender, balance.coins);
    }

    /// @inheritdoc IFunds
    function fundsOf(address account) external view returns (uint256 coins, uint256 freeAt) {
        Balance memory balance = _balances[account];
        return (balance.coins, balance.freeAt);
    }

    /// @dev Moves a part of `coins` from `payer` to each of `earners`, of which there may be `parts`: what those that are missing
    /// would have got stays. If there is less, all of it is shared. The sender is one of them: a buyer could leave some out.
    function _share(address payer, address[] memory earners, uint256 coins, uint256 parts)
        internal
        returns (uint256 spent)
    {
        uint256 there = _balances[payer].coins;
        uint256 part = (there < coins ? there : coins) / parts;
        uint256 bringers = part / BRINGERS_PART;
        // Whole parts: what is left over stays with who pays.
        // slither-disable-next-line divide-before-multiply
        spent = part * earners.length;
        _balances[payer].coins = (there - spent).toUint128();
        bool isEarner = false;
        for (uint256 i = 0; i < earners.length; ++i) {
            if (earners[i] == msg.sender) isEarner = true;
            _earn(earners[i], part - bringers);
        }
        if (!isEarner) revert NotYours(msg.sender, earners[0]);
        // slither-disable-next-line divide-before-multiply
        _earn(msg.sender, bringers * earners.length);
    }

    function _earn(address account, uint256 coins) internal {
        Balance storage balance = _balances[account];
        uint256 coinsNow = balance.coins;
        coinsNow += coins;
        balance.coins = coinsNow.toUint128();
    }
}
