// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IAccess } from "../../src/trust/IAccess.sol";
import { MarketFixture } from "../market/MarketFixture.sol";
import { History } from "./History.sol";

/// @title Three people, two organisations and a council of those three are let in and out, by whoever tries
contract AccessHistoryTest is MarketFixture, History {
    uint256 private constant PEOPLE = 3;
    uint256 private constant COUNCIL = 5;

    IAccess private access;
    bytes32 private lease;
    /// @dev The people, who have 0, 1 and 2 base units of the token; the buyer's organisations; the council.
    address[] private accounts;
    mapping(uint256 account => IAccess.Grant) private grants;
    mapping(uint256 organisation => bool[PEOPLE]) private members;
    mapping(uint256 person => bool[PEOPLE]) private agreedBy;

    function setUp() public override {
        super.setUp();
        access = IAccess(deployCompanion("Access", address(market)));
        lease = activeLease();
        for (uint256 i = 0; i < PEOPLE; ++i) {
            accounts.push(VM.addr(0xc011 + i));
            token.transfer(accounts[i], i);
        }
        VM.startPrank(buyer);
        market.setOperator(operator, true);
        address council = access.createCouncil(accounts, 2);
        accounts.push(access.createOrganisation());
        accounts.push(access.createOrganisation());
        accounts.push(council);
        VM.stopPrank();
    }

    function outcomes() internal pure override returns (bytes memory) {
        return bytes.concat(
            bytes.concat(IAccess.grant.selector, IAccess.revoke.selector, IAccess.NotBuyer.selector),
            bytes.concat(IAccess.NoRoles.selector, IAccess.InThePast.selector, IAccess.HalfACondition.selector),
            bytes.concat(IAccess.setMember.selector, IAccess.NotOwner.selector, IAccess.NothingChanges.selector),
            bytes.concat(IAccess.agree.selector, IAccess.NotSigner.selector)
        );
    }

    function act() internal override {
        uint256 kind = roll(6);
        address sender = [buyer, buyer, operator, provider, accounts[roll(PEOPLE)]][roll(5)];
        if (kind <= 1) grantsTo(roll(accounts.length), sender);
        else if (kind == 2) revokes(roll(accounts.length), sender);
        else if (kind == 3) setsMember(PEOPLE + roll(3), roll(PEOPLE), sender);
        else if (kind == 4) agrees(roll(PEOPLE + 1), roll(PEOPLE));
        else waitUntil(block.timestamp + 1);
    }

    function grantsTo(uint256 account, address sender) private {
        IAccess.Grant memory terms;
        terms.roles = uint8(roll(16));
        if (oneIn(2)) terms.until = uint64(block.timestamp - 1 + roll(6));
        if (oneIn(3)) (terms.token, terms.atLeast) = (oneIn(5) ? address(0) : address(token), roll(3));
        bytes4 wanted = DONE;
        if (!isBuyers(sender)) wanted = IAccess.NotBuyer.selector;
        else if (terms.roles == 0) wanted = IAccess.NoRoles.selector;
        else if (terms.until == block.timestamp - 1) wanted = IAccess.InThePast.selector;
        else if ((terms.token != address(0)) != (terms.atLeast > 0)) wanted = IAccess.HalfACondition.selector;
        bytes memory call = abi.encodeCall(IAccess.grant, (lease, accounts[account], terms));
        if (expect(wanted, sender, address(access), call)) grants[account] = terms;
    }

    function revokes(uint256 account, address sender) private {
        bytes4 wanted = grants[account].roles == 0 ? IAccess.NoRoles.selector : DONE;
        if (!isBuyers(sender) && sender != accounts[account]) wanted = IAccess.NotBuyer.selector;
        bytes memory call = abi.encodeCall(IAccess.revoke, (lease, accounts[account]));
        if (expect(wanted, sender, address(access), call)) delete grants[account];
    }

    function setsMember(uint256 organisation, uint256 person, address sender) private {
        bool isIn = oneIn(2);
        bool may = (isBuyers(sender) && organisation != COUNCIL) || (sender == accounts[person] && !isIn);
        bytes4 wanted = members[organisation][person] == isIn ? IAccess.NothingChanges.selector : DONE;
        bytes memory call = abi.encodeCall(IAccess.setMember, (accounts[organisation], accounts[person], isIn));
        if (!expect(may ? wanted : IAccess.NotOwner.selector, sender, address(access), call)) return;
        members[organisation][person] = isIn;
        if (organisation == COUNCIL) delete agreedBy[person];
    }

    /// @dev The signer after the last one is the buyer, who has made the council and has no say in it.
    function agrees(uint256 signer, uint256 person) private {
        (bool yes, bool isSigner) = (oneIn(2), signer < PEOPLE);
        bytes memory call = abi.encodeCall(IAccess.agree, (accounts[COUNCIL], accounts[person], yes));
        address sender = isSigner ? accounts[signer] : buyer;
        if (!expect(isSigner ? DONE : IAccess.NotSigner.selector, sender, address(access), call)) return;
        bool[PEOPLE] storage by = agreedBy[person];
        by[signer] = yes;
        members[COUNCIL][person] = (by[0] && by[1]) || (by[0] && by[2]) || (by[1] && by[2]);
    }

    function compare() internal view override {
        for (uint256 person = 0; person < PEOPLE; ++person) {
            uint8 roles = 0;
            for (uint256 account = 0; account < accounts.length; ++account) {
                IAccess.Grant storage given = grants[account];
                bool holds = (given.until == 0 || block.timestamp <= given.until) && person >= given.atLeast;
                if (holds && (account == person || members[account][person])) roles |= given.roles;
            }
            assertEq(access.rolesOf(lease, accounts[person]), roles, "roles");
        }
    }

    function isBuyers(address sender) private view returns (bool) {
        return sender == buyer || sender == operator;
    }
}
