// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IAccess } from "../../src/trust/IAccess.sol";
import { Vm } from "../market/Base.sol";
import { MarketFixture } from "../market/MarketFixture.sol";

/// @dev A running lease, and a colleague of its buyer.
abstract contract AccessFixture is MarketFixture {
    uint8 internal constant VIEW = 1;
    uint8 internal constant SSH = 2;
    uint8 internal constant PAY = 8;

    IAccess internal access;
    bytes32 internal lease;
    address internal colleague = address(0xc011);
    address internal boss = address(0xb055);

    function setUp() public virtual override {
        super.setUp();
        access = IAccess(deployCompanion("Access", address(market)));
        lease = activeLease();
    }

    function roles(uint8 mask) internal pure returns (IAccess.Grant memory) {
        return IAccess.Grant({ roles: mask, until: 0, token: address(0), atLeast: 0 });
    }

    function grant(address account, IAccess.Grant memory terms) internal {
        VM.prank(buyer);
        access.grant(lease, account, terms);
    }

    function refuseGrant(address sender, IAccess.Grant memory terms, bytes memory data) internal {
        VM.prank(sender);
        VM.expectRevert(data);
        access.grant(lease, colleague, terms);
    }

    function organisation() internal returns (address made) {
        VM.prank(boss);
        made = access.createOrganisation();
    }

    function setMember(address team, address member, bool isMember) internal {
        VM.prank(boss);
        access.setMember(team, member, isMember);
    }
}

contract AccessTest is AccessFixture {
    function test_what_was_granted_can_be_read() public {
        IAccess.Grant memory terms = roles(SSH | VIEW);
        terms.until = START + 1 days;
        grant(colleague, terms);
        assertEq(access.grantOf(lease, colleague).until, START + 1 days, "until");
        assertEq(access.rolesOf(lease, colleague), SSH | VIEW, "roles");
        assertEq(access.rolesOf(lease, stranger), 0, "another account");
        assertEq(address(access.market()), address(market), "market");
    }

    function test_a_grant_gives_its_roles_and_no_others_until_it_is_revoked() public {
        assertTrue(!access.may(lease, colleague, SSH), "before");
        grant(colleague, roles(SSH | VIEW));
        assertTrue(access.may(lease, colleague, SSH) && access.may(lease, colleague, SSH | VIEW), "granted");
        assertTrue(!access.may(lease, colleague, PAY) && !access.may(lease, colleague, SSH | PAY), "another role");
        assertTrue(!access.may(lease, colleague, 0), "nothing is no role");
        assertTrue(!access.may(lease, stranger, SSH), "another account");
        assertTrue(!access.may(keccak256("other"), colleague, SSH), "another lease");
        grant(colleague, roles(VIEW));
        assertTrue(!access.may(lease, colleague, SSH), "a new grant replaces the old one");
        VM.prank(buyer);
        access.revoke(lease, colleague);
        assertTrue(!access.may(lease, colleague, VIEW), "revoked");
    }

    function test_only_the_buyers_side_grants_and_revokes() public {
        address[3] memory others = [stranger, provider, colleague];
        for (uint256 i = 0; i < others.length; ++i) {
            refuseGrant(others[i], roles(SSH), abi.encodeWithSelector(IAccess.NotBuyer.selector, others[i], buyer));
        }
        grant(colleague, roles(SSH));
        VM.prank(provider);
        VM.expectRevert(abi.encodeWithSelector(IAccess.NotBuyer.selector, provider, buyer));
        access.revoke(lease, colleague);
        // Operators count as they do in the Market, and as long.
        VM.prank(buyer);
        market.setOperator(operator, true);
        VM.prank(operator);
        access.revoke(lease, colleague);
        VM.prank(buyer);
        market.setOperator(operator, false);
        refuseGrant(operator, roles(SSH), abi.encodeWithSelector(IAccess.NotBuyer.selector, operator, buyer));
    }

    function test_nobody_grants_on_a_lease_that_is_none() public {
        VM.expectRevert(abi.encodeWithSelector(IAccess.NotBuyer.selector, address(this), address(0)));
        access.grant(keccak256("none"), address(this), roles(SSH));
    }

    /// @dev Each would be a line in the buyer's audit log.
    function test_nobody_gives_back_or_leaves_what_he_never_had() public {
        address team = organisation();
        VM.startPrank(stranger);
        VM.expectRevert(abi.encodeWithSelector(IAccess.NoRoles.selector));
        access.revoke(lease, stranger);
        VM.expectRevert(abi.encodeWithSelector(IAccess.NothingChanges.selector, stranger, false));
        access.setMember(team, stranger, false);
        VM.stopPrank();
    }

    function test_whoever_has_a_grant_can_give_it_back() public {
        grant(colleague, roles(SSH));
        VM.prank(colleague);
        access.revoke(lease, colleague);
        assertTrue(!access.may(lease, colleague, SSH), "given back");
    }

    function test_a_grant_ends_at_its_time_and_with_its_lease() public {
        IAccess.Grant memory hour = roles(SSH);
        hour.until = START + 100;
        grant(colleague, hour);
        grant(boss, roles(SSH));
        VM.warp(START + 100);
        assertTrue(access.may(lease, colleague, SSH), "in its last second");
        VM.warp(START + 101);
        assertTrue(!access.may(lease, colleague, SSH), "after it");
        refuseGrant(buyer, hour, abi.encodeWithSelector(IAccess.InThePast.selector, hour.until, START + 101));
        assertTrue(access.may(lease, boss, SSH), "the other has no end");
        VM.prank(buyer);
        market.close(lease);
        assertTrue(!access.may(lease, boss, SSH), "but that of the lease");
        refuseGrant(buyer, roles(SSH), abi.encodeWithSelector(IAccess.LeaseOver.selector, lease));
    }

    function test_a_grant_can_hold_only_for_those_who_have_a_token() public {
        IAccess.Grant memory holders = roles(SSH);
        (holders.token, holders.atLeast) = (address(token), 5 ether);
        grant(colleague, holders);
        assertTrue(!access.may(lease, colleague, SSH), "without it");
        token.transfer(colleague, 5 ether);
        assertTrue(access.may(lease, colleague, SSH), "with it");
        VM.prank(colleague);
        token.transfer(stranger, 1);
        assertTrue(!access.may(lease, colleague, SSH), "with too little");
        holders.atLeast = 0;
        refuseGrant(buyer, holders, abi.encodeWithSelector(IAccess.HalfACondition.selector, address(token), 0));
        (holders.token, holders.atLeast) = (address(0), 1);
        refuseGrant(buyer, holders, abi.encodeWithSelector(IAccess.HalfACondition.selector, address(0), 1));
        refuseGrant(buyer, roles(0), abi.encodeWithSelector(IAccess.NoRoles.selector));
    }

    function test_a_token_that_does_not_say_lets_nobody_in_and_stops_no_other_grant() public {
        address team = organisation();
        setMember(team, colleague, true);
        grant(team, roles(VIEW));
        address[4] memory tokens =
            [address(0xdead), address(new RevertingToken()), address(new SpendingToken()), address(new ShortToken())];
        for (uint256 i = 0; i < tokens.length; ++i) {
            IAccess.Grant memory terms = roles(SSH);
            (terms.token, terms.atLeast) = (tokens[i], 1);
            grant(colleague, terms);
            assertTrue(!access.may(lease, colleague, SSH), "by a token that does not say");
            assertTrue(access.may(lease, colleague, VIEW), "by another grant");
        }
    }

    function test_what_an_organisation_may_its_members_may() public {
        address team = organisation();
        assertEq(access.ownerOf(team), boss, "owner");
        grant(team, roles(SSH));
        assertTrue(!access.may(lease, colleague, SSH), "before he is a member");
        setMember(team, colleague, true);
        assertTrue(access.isMember(team, colleague) && access.may(lease, colleague, SSH), "a member");
        grant(colleague, roles(VIEW));
        assertTrue(access.may(lease, colleague, SSH | VIEW), "his own roles and the organisation's");
        VM.prank(buyer);
        access.revoke(lease, team);
        assertTrue(!access.may(lease, colleague, SSH) && access.may(lease, colleague, VIEW), "his own are left");
        grant(team, roles(SSH));
        setMember(team, colleague, false);
        assertTrue(!access.may(lease, colleague, SSH), "no member any more");
    }

    function test_only_the_owners_side_takes_members_in_and_a_member_can_leave() public {
        address team = organisation();
        bytes memory notOwner = abi.encodeWithSelector(IAccess.NotOwner.selector, colleague, boss);
        VM.prank(colleague);
        VM.expectRevert(notOwner);
        access.setMember(team, colleague, true);
        setMember(team, colleague, true);
        setMember(team, stranger, true);
        VM.prank(colleague);
        VM.expectRevert(notOwner);
        access.setMember(team, stranger, false);
        VM.prank(colleague);
        access.setMember(team, colleague, false);
        assertTrue(!access.isMember(team, colleague) && access.isMember(team, stranger), "he left, the other not");
        // What is no organisation has no members.
        VM.prank(colleague);
        VM.expectRevert(abi.encodeWithSelector(IAccess.NotOwner.selector, colleague, address(0)));
        access.setMember(boss, colleague, true);
        VM.prank(boss);
        market.setOperator(operator, true);
        VM.prank(operator);
        access.setMember(team, colleague, true);
        assertTrue(access.isMember(team, colleague), "by an operator");
    }

    function test_two_of_three_signers_let_somebody_in_and_each_of_them_out_again() public {
        address team = council(2);
        grant(team, roles(SSH));
        agree(SIGNER, team, true);
        agree(SIGNER, team, true);
        assertTrue(!access.may(lease, colleague, SSH), "one of them, twice");
        agree(SIGNER + 2, team, true);
        assertTrue(access.may(lease, colleague, SSH), "two of them");
        agree(SIGNER + 1, team, true);
        agree(SIGNER, team, false);
        assertTrue(access.may(lease, colleague, SSH), "two are left");
        agree(SIGNER + 1, team, false);
        assertTrue(!access.may(lease, colleague, SSH) && !access.isMember(team, colleague), "one is too few");
        agree(SIGNER + 1, team, true);
        VM.prank(colleague);
        access.setMember(team, colleague, false);
        agree(SIGNER, team, true);
        assertTrue(!access.isMember(team, colleague), "who has left is agreed to anew");
    }

    function test_nobody_but_its_signers_decides_on_a_council() public {
        address team = council(1);
        address[3] memory others = [boss, colleague, team];
        for (uint256 i = 0; i < others.length; ++i) {
            VM.prank(others[i]);
            VM.expectRevert(abi.encodeWithSelector(IAccess.NotSigner.selector, others[i], team));
            access.agree(team, colleague, true);
        }
        VM.prank(boss);
        VM.expectRevert(abi.encodeWithSelector(IAccess.NotOwner.selector, boss, team));
        access.setMember(team, colleague, true);
        (address[] memory signers, uint8 needed) = access.signersOf(team);
        assertTrue(signers.length == 3 && signers[2] == address(SIGNER + 2) && needed == 1, "as it was made");
        refuseCouncil(3, 0);
        refuseCouncil(3, 4);
        refuseCouncil(17, 1);
        (, needed) = access.signersOf(access.createCouncil(new address[](16), 16));
        assertEq(needed, 16, "the largest");
    }

    uint160 private constant SIGNER = 0x516e;

    function council(uint8 needed) private returns (address made) {
        address[] memory signers = new address[](3);
        for (uint160 i = 0; i < 3; ++i) {
            signers[i] = address(SIGNER + i);
        }
        VM.prank(boss);
        made = access.createCouncil(signers, needed);
    }

    function refuseCouncil(uint256 signers, uint8 needed) private {
        VM.expectRevert(abi.encodeWithSelector(IAccess.CouncilOutOfRange.selector, signers, needed));
        access.createCouncil(new address[](signers), needed);
    }

    function agree(uint160 signer, address team, bool agrees) private {
        VM.prank(address(signer));
        access.agree(team, colleague, agrees);
    }

    function test_a_lease_has_room_for_eight_organisations() public {
        address first = organisation();
        grant(first, roles(SSH));
        for (uint256 i = 1; i < 8; ++i) {
            grant(organisation(), roles(SSH));
        }
        grant(first, roles(VIEW));
        address ninth = organisation();
        VM.prank(buyer);
        VM.expectRevert(abi.encodeWithSelector(IAccess.TooManyOrganisations.selector, 8));
        access.grant(lease, ninth, roles(SSH));
        VM.prank(buyer);
        access.revoke(lease, first);
        setMember(ninth, colleague, true);
        grant(ninth, roles(SSH));
        assertTrue(access.may(lease, colleague, SSH), "there is room again");
    }

    function test_events_name_who_did_it() public {
        VM.recordLogs();
        grant(colleague, roles(SSH));
        VM.prank(colleague);
        access.revoke(lease, colleague);
        Vm.Log[] memory logs = VM.getRecordedLogs();
        assertEq(logs[0].topics[0], IAccess.Granted.selector, "granted");
        assertEq(logs[0].topics[3], bytes32(uint256(uint160(buyer))), "by the buyer");
        assertEq(logs[1].topics[0], IAccess.Revoked.selector, "revoked");
        assertEq(logs[1].topics[3], bytes32(uint256(uint160(colleague))), "by himself");
    }

    /// @dev Against a plain model: whatever strangers try, only what the buyer has said last counts.
    function testFuzz_what_the_buyer_said_last_counts(uint8[24] calldata steps) public {
        uint8[3] memory model;
        address[3] memory accounts = [colleague, boss, stranger];
        for (uint256 i = 0; i < steps.length; ++i) {
            (uint256 who, uint8 mask) = (steps[i] % 3, (steps[i] >> 2) & 15);
            if (steps[i] >> 6 == 3) {
                VM.prank(accounts[who]);
                try access.grant(lease, accounts[who], roles(15)) {
                    assertTrue(false, "a stranger has granted");
                } catch { }
            } else if (mask == 0) {
                VM.prank(buyer);
                if (model[who] == 0) VM.expectRevert(abi.encodeWithSelector(IAccess.NoRoles.selector));
                access.revoke(lease, accounts[who]);
                model[who] = 0;
            } else {
                grant(accounts[who], roles(mask));
                model[who] = mask;
            }
            for (uint8 role = 1; role < 16; ++role) {
                bool expected = role & ~model[who] == 0;
                assertTrue(access.may(lease, accounts[who], role) == expected, "as the model has it");
            }
        }
    }
}

contract RevertingToken {
    function balanceOf(address) external pure returns (uint256) {
        revert("no");
    }
}

/// @dev Never ends.
contract SpendingToken {
    function balanceOf(address) external view returns (uint256 sum) {
        while (gasleft() > 0) sum += 1;
    }
}

contract ShortToken {
    fallback() external {
        assembly {
            mstore(0, not(0))
            return(0, 31)
        }
    }
}

/// @dev Writes snapshots/access.json under `bin/test --gas`.
contract AccessGasTest is AccessFixture {
    /// @dev What it may cost at most to let somebody in, and to shut him out.
    uint256 private constant MOST_GRANT = 90_000;
    uint256 private constant MOST_REVOKE = 55_000;

    function test_gas_of_letting_somebody_in_and_out() public {
        grant(colleague, roles(SSH));
        assertTrue(VM.snapshotGasLastCall("access", "grant") <= MOST_GRANT, "a grant costs too much");
        VM.prank(buyer);
        access.revoke(lease, colleague);
        assertTrue(VM.snapshotGasLastCall("access", "revoke") <= MOST_REVOKE, "a revocation costs too much");
    }
}
