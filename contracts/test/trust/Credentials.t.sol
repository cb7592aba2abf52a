// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Credentials } from "../../src/trust/Credentials.sol";
import { ICredentials } from "../../src/trust/ICredentials.sol";
import { Vm } from "../market/Base.sol";
import { MarketFixture } from "../market/MarketFixture.sol";

/// @dev The released contract beside a Market.
abstract contract CredentialsFixture is MarketFixture {
    function deployCredentials() internal returns (Credentials) {
        if (fromSource()) return new Credentials(address(market));
        return Credentials(deployCompanion("Credentials", address(market)));
    }

    /// @dev Bytes that repeat nothing.
    function noise(uint256 length, uint256 seed) internal pure returns (bytes memory list) {
        list = new bytes(length);
        for (uint256 from = 0; from < length; from += 32) {
            bytes32 word = keccak256(abi.encode(seed, from));
            // Whole words, for which there is room: byte by byte, ten thousand lists take ten minutes.
            assembly ("memory-safe") {
                mstore(add(add(list, 32), from), word)
            }
        }
    }
}

contract CredentialsTest is CredentialsFixture {
    address private constant ISSUER = address(0xa11);
    address private constant OTHER = address(0xb0b);

    Credentials private credentials;

    function setUp() public override {
        super.setUp();
        credentials = deployCredentials();
    }

    function test_a_list_is_read_as_it_was_published(uint256 length, uint256 seed) public {
        bytes memory list = noise(bound(length, 1, credentials.MAX_LIST()), seed);
        VM.prank(ISSUER);
        credentials.publish(list);
        assertEq(keccak256(credentials.statusList(ISSUER)), keccak256(list), "list");
        assertEq(credentials.MARKET(), address(market), "market");
    }

    /// @dev The reference is one variable for each issuer.
    function test_an_issuer_has_its_newest_list_and_nobody_elses(uint256[8] calldata steps) public {
        bytes[2] memory newest;
        address[2] memory issuers = [ISSUER, OTHER];
        for (uint256 i = 0; i < steps.length; ++i) {
            uint256 who = steps[i] % 2;
            newest[who] = noise(1 + (steps[i] >> 1) % 300, steps[i]);
            VM.prank(issuers[who]);
            credentials.publish(newest[who]);
            for (uint256 each = 0; each < 2; ++each) {
                assertEq(keccak256(credentials.statusList(issuers[each])), keccak256(newest[each]), "newest");
            }
        }
    }

    function test_who_has_published_nothing_has_revoked_nothing() public view {
        assertEq(credentials.statusList(ISSUER).length, 0, "length");
    }

    function test_a_new_list_is_announced_with_its_hash() public {
        bytes memory list = noise(40, 7);
        VM.recordLogs();
        VM.prank(ISSUER);
        credentials.publish(list);
        Vm.Log[] memory logs = VM.getRecordedLogs();
        assertEq(logs.length, 1, "events");
        assertEq(logs[0].topics[0], ICredentials.Published.selector, "event");
        assertEq(logs[0].topics[1], bytes32(uint256(uint160(ISSUER))), "issuer");
        assertEq(abi.decode(logs[0].data, (bytes32)), keccak256(list), "hash");
    }

    function test_lists_have_a_length_within_bounds() public {
        uint256 most = credentials.MAX_LIST();
        VM.expectRevert(abi.encodeWithSelector(ICredentials.EmptyList.selector));
        credentials.publish("");
        VM.expectRevert(abi.encodeWithSelector(ICredentials.ListTooLong.selector, most + 1, most));
        credentials.publish(new bytes(most + 1));
    }

    /// @dev The bytes of a list cost 200 gas each: a transaction that brings less changes nothing.
    function test_a_list_that_is_not_paid_for_replaces_none() public {
        credentials.publish("old");
        (bool done,) =
            address(credentials).call{ gas: 1_000_000 }(abi.encodeCall(credentials.publish, (noise(10_000, 1))));
        assertTrue(!done, "too little gas");
        assertEq(keccak256(credentials.statusList(address(this))), keccak256("old"), "list");
    }

    /// @dev A list that begins with SELFDESTRUCT stays where it is.
    function test_a_list_is_never_run() public {
        bytes memory list = hex"33ff";
        VM.recordLogs();
        VM.prank(ISSUER);
        credentials.publish(list);
        // The contract's first creation, by its address and nonce 1.
        bytes32 hash = keccak256(abi.encodePacked(hex"d694", address(credentials), hex"01"));
        address stored = address(uint160(uint256(hash)));
        assertEq(stored.code.length, list.length + 1, "code");
        (bool ok, bytes memory said) = stored.call("");
        assertTrue(ok && said.length == 0, "it stops at once");
        assertEq(keccak256(credentials.statusList(ISSUER)), keccak256(list), "list");
    }
}

/// @dev Writes snapshots/credentials.json under `bin/test --gas`.
contract CredentialsGasTest is CredentialsFixture {
    /// @dev What the first revocation of an issuer may cost at most: a list of 131,072 bits, one of them set, has some 60
    /// bytes.
    uint256 private constant MOST_FIRST = 100_000;

    function test_gas_of_revocations() public {
        Credentials credentials = deployCredentials();
        credentials.publish(noise(60, 1));
        uint256 first = VM.snapshotGasLastCall("credentials", "publish the first revocation");
        assertTrue(first <= MOST_FIRST, "a revocation costs too much");
        credentials.publish(noise(300, 2));
        VM.snapshotGasLastCall("credentials", "publish 100 revocations");
        credentials.publish(noise(1_500, 3));
        VM.snapshotGasLastCall("credentials", "publish 1,000 revocations");
    }
}
