// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { History } from "../trust/History.sol";

/// @title A history whose outcomes are an adversary's moves and the honest parties' duties
abstract contract UptimeHistory is History {
    /// @dev Records that one of the outcomes has happened. A call to an account without code always goes through.
    function note(bytes4 outcome) internal {
        expect(DONE, address(this), address(0xface), bytes.concat(outcome));
    }
}
