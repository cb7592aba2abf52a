// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Multicall } from "@openzeppelin/contracts/utils/Multicall.sol";
import { SafeCast } from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import { IMarket } from "../market/interfaces/IMarket.sol";
import { IReclaims } from "./interfaces/IReclaims.sol";
import { IVouchers } from "./interfaces/IVouchers.sol";

/// @title Interruptible leases: a provider takes its machine back after a notice, and forfeits nothing
/// @dev No owner, no money. The Market makes any signed call for anyone, so a signed close alone would need no notice. The
/// buyer therefore signs it together with the revocation of an accept in this contract's name, which holds the consent's terms.
/// That revocation fails unless the signer is this contract's operator, and it is that only during `reclaim`.
contract Reclaims is IReclaims {
    /// @inheritdoc IReclaims
    uint32 public constant GRACE = 600;

    IMarket private immutable MARKET;
    IVouchers private immutable VOUCHERS;

    mapping(bytes32 lease => uint64) private _notices;

    constructor(IMarket market, IVouchers vouchers) {
        (MARKET, VOUCHERS) = (market, vouchers);
    }

    /// @inheritdoc IReclaims
    function giveNotice(bytes32 lease) external {
        uint64 givenAt = SafeCast.toUint64(block.timestamp);
        _notices[lease] = givenAt;
        emit NoticeGiven(lease, _ofCaller(lease).provider, givenAt);
    }

    /// @inheritdoc IReclaims
    function reclaim(Consent calldata consent, bytes calldata signature) external {
        IMarket.LeaseView memory lease = _ofCaller(consent.lease);
        if (lease.provider != consent.provider || lease.rate > consent.maxRate) revert OtherTerms(consent.lease);
        uint256 givenAt = _notices[consent.lease];
        if (givenAt == 0) revert NotDue(0, 0);
        uint256 due = givenAt + consent.notice;
        if (block.timestamp < due || block.timestamp > due + GRACE) revert NotDue(due, due + GRACE);
        emit Reclaimed(consent.lease, lease.provider);
        MARKET.setOperator(consent.signer, true);
        // slither-disable-next-line unused-return
        if (VOUCHERS.holderOf(lease.buyer) == address(0)) MARKET.callFor(closing(consent), signature);
        else VOUCHERS.callFor(lease.buyer, closing(consent), signature);
        MARKET.setOperator(consent.signer, false);
    }

    /// @inheritdoc IReclaims
    function noticesOf(bytes32[] calldata leases) external view returns (uint64[] memory times) {
        times = new uint64[](leases.length);
        for (uint256 i = 0; i < leases.length; i++) {
            times[i] = _notices[leases[i]];
        }
    }

    /// @inheritdoc IReclaims
    function closing(Consent calldata consent) public view returns (IMarket.Call memory) {
        // slither-disable-next-line uninitialized-local
        IMarket.Accept memory guard;
        (guard.bid, guard.provider, guard.arbiter) = (consent.lease, address(this), consent.provider);
        (guard.rate, guard.activateWithin) = (consent.maxRate, consent.notice);
        bytes[] memory calls = new bytes[](2);
        calls[0] = abi.encodeCall(IMarket.revokeAccept, (guard));
        calls[1] = abi.encodeCall(IMarket.close, (consent.lease));
        return IMarket.Call(consent.signer, abi.encodeCall(Multicall.multicall, (calls)), type(uint64).max, 0);
    }

    function _ofCaller(bytes32 id) private view returns (IMarket.LeaseView memory lease) {
        lease = MARKET.lease(id);
        bool isProvider = msg.sender == lease.provider || MARKET.isOperator(lease.provider, msg.sender);
        if (lease.state != IMarket.LeaseState.Active || !isProvider) revert NotItsProvider(msg.sender, id);
    }
}
