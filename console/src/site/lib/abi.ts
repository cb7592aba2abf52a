// What the site uses of the contracts. A unit test compares it with contracts/abi.

import { parseAbi } from 'viem';

export const marketAbi = parseAbi([
  'struct AccountView { uint96 free; uint32 epoch; uint64 points; }',
  'struct LeaseView { uint8 state; uint8 reason; address buyer; address provider; uint64 rate; uint32 maxEnd; uint32 paidUntil; uint32 fundedUntil; uint24 bondSeconds; bool burn; uint32 activateBy; uint32 duration; uint32 maxDuration; address arbiter; }',
  'function accounts(address[] makers) view returns (AccountView[] views)',
  'function leases(bytes32[] ids) view returns (LeaseView[] views)',
  'function isOperator(address maker, address key) view returns (bool)',
  'function domainSeparator() view returns (bytes32)',
  'function token() view returns (address)',
  'function unit() view returns (uint256)',
  'function multicall(bytes[] data) returns (bytes[] results)',
  'function deposit(uint256 amount)',
  'function withdraw(uint256 amount)',
  'function topUp(bytes32 id, uint32 secs)',
  'function close(bytes32 id)',
  'function abort(bytes32 id)',
  'function finish(bytes32 id)',
  'event LeaseOpened(bytes32 indexed id, address indexed buyer, address indexed provider, bytes32 offer, bytes32 buyerNode, bytes32 providerNode, uint64 rate, uint32 duration, uint32 maxDuration, uint32 bondSeconds, uint32 activateBy, bool burn)',
  'error InsufficientFree(address maker, uint256 free, uint256 needed)',
  'error WrongState(bytes32 id, uint8 state, uint8 needed)',
  'error NotBuyer(address caller, address buyer)',
  'error LeaseOver(uint32 fundedUntil, uint256 nowSeconds)',
  'error TopUpTooLong(uint256 fundedUntil, uint32 maxEnd)',
  'error AbortEarly(uint32 activateBy, uint256 nowSeconds)',
  'error FinishEarly(uint256 earliest, uint256 nowSeconds)',
]);

export const tokenAbi = parseAbi([
  'function balanceOf(address account) view returns (uint256)',
  'function allowance(address owner, address spender) view returns (uint256)',
  'function approve(address spender, uint256 value) returns (bool)',
]);

/** `LeaseState` and `EndReason` of IMarket.sol, by their numbers. */
export const STATES = ['none', 'opened', 'active', 'ended'] as const;
export const REASONS = ['none', 'cancelled', 'aborted', 'closed', 'rejected', 'provider_closed', 'finished'] as const;

/** The EIP-712 types of docs/reference/protocols.md. */
export const orderTypes = {
  EIP712Domain: [
    { name: 'name', type: 'string' },
    { name: 'version', type: 'string' },
    { name: 'chainId', type: 'uint256' },
    { name: 'verifyingContract', type: 'address' },
    { name: 'salt', type: 'bytes32' },
  ],
  Resources: [
    { name: 'vcpus', type: 'uint32' },
    { name: 'memoryMib', type: 'uint32' },
    { name: 'diskGib', type: 'uint32' },
    { name: 'gpus', type: 'uint32' },
    { name: 'diskIops', type: 'uint32' },
    { name: 'netMbps', type: 'uint32' },
  ],
  Offer: [
    { name: 'provider', type: 'address' },
    { name: 'node', type: 'bytes32' },
    { name: 'unit', type: 'Resources' },
    { name: 'units', type: 'uint32' },
    { name: 'pricePerSecond', type: 'uint64' },
    { name: 'bondSeconds', type: 'uint32' },
    { name: 'minDuration', type: 'uint32' },
    { name: 'maxDuration', type: 'uint32' },
    { name: 'activateWithin', type: 'uint32' },
    { name: 'burn', type: 'bool' },
    { name: 'traits', type: 'string[]' },
    { name: 'series', type: 'uint64' },
    { name: 'seq', type: 'uint64' },
    { name: 'validUntil', type: 'uint64' },
  ],
} as const;
