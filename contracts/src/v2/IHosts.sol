// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

/// @title What the second Treasury asks of an application beyond `IApplication`
interface IHosts {
    /// @notice When a host has last resigned; 0 if it never has.
    function resignedAt(address host) external view returns (uint64);
}
