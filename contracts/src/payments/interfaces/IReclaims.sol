// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IMarket } from "../../market/interfaces/IMarket.sol";

/// @title Interruptible leases: a provider takes its machine back after a notice, and forfeits nothing
/// @notice The buyer signs the lease's close in advance. That signature works only through this contract, which sends it once
/// the provider's notice has run out.
/// @dev Times are Unix seconds of chain time.
interface IReclaims {
    /// @notice What a buyer agrees to before its lease is opened.
    struct Consent {
        /// The lease's id.
        bytes32 lease;
        /// The key that signs: the buyer's, its operator's, or a voucher holder's. A buyer that revokes the operator
        /// voids the consent.
        address signer;
        /// The consent holds only if this provider gets the lease,
        address provider;
        /// at this rate or less, in base units per second.
        uint64 maxRate;
        /// Seconds from the notice until the lease may be closed.
        uint32 notice;
    }

    /// @notice The provider of `lease` has given notice at `givenAt`.
    event NoticeGiven(bytes32 indexed lease, address indexed provider, uint64 givenAt);

    /// @notice `lease` was closed after its notice.
    event Reclaimed(bytes32 indexed lease, address indexed provider);

    /// @notice The lease is not active, or the caller is neither its provider nor an operator of it.
    error NotItsProvider(address caller, bytes32 lease);

    /// @notice The consent is for another provider or a lower rate.
    error OtherTerms(bytes32 lease);

    /// @notice The lease can be reclaimed only from `earliest` to `latest`; both are zero without a notice.
    error NotDue(uint256 earliest, uint256 latest);

    /// @notice Seconds after its end for which a notice can be used. A notice given long ago must not end a lease by surprise.
    function GRACE() external view returns (uint32);

    /// @notice Gives notice, in place of any earlier one. Caller: the provider of an active lease.
    function giveNotice(bytes32 lease) external;

    /// @notice Closes a lease in its buyer's name, within GRACE after its notice has run out. Caller: the provider.
    /// As every close does, it bills the Market's own notice period ahead.
    /// @param signature of the consent's signer over the Market's digest of closing(consent)
    function reclaim(Consent calldata consent, bytes calldata signature) external;

    /// @notice The call of the Market that a buyer signs to consent.
    function closing(Consent calldata consent) external view returns (IMarket.Call memory);

    /// @notice When the last notice of each lease was given; zero for none.
    function noticesOf(bytes32[] calldata leases) external view returns (uint64[] memory);
}
