// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IGovernor } from "@openzeppelin/contracts/governance/IGovernor.sol";
import { Address } from "@openzeppelin/contracts/utils/Address.sol";
import { ECDSA } from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";

import { IApplication } from "../IApplication.sol";
import { Identity } from "./Identity.sol";

/// @title Who may change what, who is kept out, and the committee of m of n
abstract contract Security is Identity {
    bytes32 private constant ACT_TYPEHASH = keccak256("Act(bytes data,uint256 nonce,uint256 validUntil)");
    uint256 private constant MOST_MEMBERS = 32;

    uint8 private _needed;
    uint256 private _nonce;
    address[] private _committee;

    /// @inheritdoc IApplication
    function entrust(Module module, address manager_) external {
        _only(Module.Security);
        // What votes once decide about, no majority of a day gives away: they can take back all the rest.
        if (module == Module.Security && msg.sender == timelock) revert NotManager(module, msg.sender, address(0));
        _entrust(module, manager_);
    }

    /// @inheritdoc IApplication
    function setBlocked(bytes32 what, bool blocked_) external {
        _only(Module.Security);
        // Nothing is no credential: it would keep out everybody who shows none.
        if (what == 0 || what == keccak256("")) revert IsBlocked(what);
        _blocked[what] = blocked_;
        emit BlockedSet(what, blocked_);
    }

    /// @inheritdoc IApplication
    function isBlocked(bytes32 what) external view returns (bool) {
        return _blocked[what];
    }

    /// @inheritdoc IApplication
    function expel(address account, uint96 forfeit) external virtual nonReentrant {
        _only(Module.Security);
        _expel(account, forfeit);
    }

    /// @inheritdoc IApplication
    function sanction(address account, uint96 forfeit, bool isExpelled) external virtual nonReentrant {
        if (msg.sender != TREASURY) revert NotTreasury(msg.sender);
        if (isExpelled) _expel(account, forfeit);
        else _suspend(account);
    }

    /// @inheritdoc IApplication
    function setCommittee(address[] calldata members_, uint8 needed) external {
        _only(Module.Security);
        if (needed == 0 || needed > members_.length || members_.length > MOST_MEMBERS) revert BadCommittee();
        for (uint256 i = 0; i < members_.length; ++i) {
            if (members_[i] <= (i == 0 ? address(0) : members_[i - 1])) revert BadCommittee();
        }
        (_committee, _needed) = (members_, needed);
        emit CommitteeSet(members_, needed);
    }

    /// @inheritdoc IApplication
    function committee() external view returns (address[] memory members_, uint8 needed, uint256 nonce) {
        return (_committee, _needed, _nonce);
    }

    /// @inheritdoc IApplication
    function act(bytes calldata data, uint256 validUntil, bytes[] calldata signatures) external {
        if (block.timestamp > validUntil) revert Expired(validUntil);
        bytes32 digest = _hashTypedDataV4(keccak256(abi.encode(ACT_TYPEHASH, keccak256(data), _nonce++, validUntil)));
        uint256 valid = 0;
        // Both are in ascending order, so one walk finds each signer once.
        for (uint256 member = 0; member < _committee.length && valid < signatures.length; ++member) {
            if (ECDSA.recover(digest, signatures[valid]) == _committee[member]) ++valid;
        }
        if (valid < _needed || _needed == 0) revert TooFewSignatures(valid, _needed);
        // slither-disable-next-line unused-return
        Address.functionCall(address(this), data);
    }

    /// @inheritdoc IApplication
    function veto(bytes calldata proposal) external {
        _only(Module.Security);
        // slither-disable-next-line unused-return
        Address.functionCall(governance, bytes.concat(IGovernor.cancel.selector, proposal));
    }
}
