// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

/// @title The log of the machines to which an application's key holders may release their shares
/// @notice A host records each boot of a confidential worker before it asks for shares. Holders refuse a boot that is not
/// recorded, so the log names every machine that has had a key, and holders need no gas. The contract verifies no report.
interface IKeyReleases {
    /// @notice A host is about to ask for shares.
    /// @param launch The digest of the worker's launch document.
    /// @param shareKey The attested key of this boot, to which the shares are encrypted.
    /// @param time Unix seconds.
    event Recorded(
        address indexed application,
        address indexed host,
        uint16 seat,
        uint32 epoch,
        bytes32 launch,
        bytes32 shareKey,
        uint256 time
    );

    /// @notice The sender has not staked for this seat.
    error SeatNotHeld(address host, uint16 seat);

    /// @notice The Market beside which it was deployed.
    function MARKET() external view returns (address);

    /// @notice Records a boot on one of the sender's seats. Repeating a record changes nothing.
    function record(address application, uint16 seat, bytes32 launch, bytes32 shareKey) external;

    /// @notice Whether a host has recorded this boot.
    function isRecorded(address application, address host, uint16 seat, bytes32 launch, bytes32 shareKey)
        external
        view
        returns (bool);
}
