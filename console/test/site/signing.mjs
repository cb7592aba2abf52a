// Signs network files and offers with keys of the test's own, as anybody can.

import { generateKeyPairSync, sign } from 'node:crypto';

import { base58 } from '@scure/base';
import { concat, numberToBytes, stringToHex, toHex } from 'viem';

/** The EIP-712 types, copied from docs/reference/protocols.md. */
const TYPES = [
  'Resources(uint32 vcpus,uint32 memoryMib,uint32 diskGib,uint32 gpus,uint32 diskIops,uint32 netMbps)',
  'Offer(address provider,bytes32 node,Resources unit,uint32 units,uint64 pricePerSecond,uint32 bondSeconds,uint32 minDuration,uint32 maxDuration,uint32 activateWithin,bool burn,string[] traits,uint64 series,uint64 seq,uint64 validUntil)',
  'Bid(address buyer,address settler,address provider,address arbiter,bytes32 spec,bytes32 node,uint64 maxRate,uint128 minBond,uint64 minPoints,uint32 duration,uint32 maxActivateWithin,uint64 validUntil,uint32 epoch,uint64 salt)',
  'Accept(bytes32 bid,bytes32 offer,address provider,address arbiter,bytes32 node,uint64 rate,uint32 bondSeconds,uint32 activateWithin,uint32 maxDuration,bool burn,uint64 settleBy)',
];
export const types = Object.fromEntries(
  TYPES.map((text) => text.slice(0, -1).split('(')).map(([struct, fields]) => [
    struct,
    fields.split(',').map((field) => ({ type: field.split(' ')[0], name: field.split(' ')[1] })),
  ]),
);

export const domainOf = ({ chain_id: chainId, market, salt }) => ({ name: 'Sublet', version: '1', chainId, verifyingContract: market, salt });

/** The text of a network file, signed by a new publisher. */
export function signedFile(network) {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  const key = Buffer.from(publicKey.export({ format: 'jwk' }).x, 'base64url');
  const publisher = base58.encode(Buffer.concat([Buffer.from('002408011220', 'hex'), key]));
  const signature = sign(null, Buffer.from(`sublet network 1\0${JSON.stringify(network)}`), privateKey).toString('hex');
  return JSON.stringify({ network, publisher, signature }, null, 2);
}

function integer(value) {
  const number = BigInt(value);
  if (number < 251n) return toHex(number, { size: 1 });
  const at = [2, 4, 8].findIndex((size) => number < 1n << BigInt(8 * size));
  return concat([toHex(251 + at), toHex(numberToBytes(number, { size: 2 << at }).reverse())]);
}

function bincode(type, value) {
  if (types[type]) return concat(types[type].map((field) => bincode(field.type, value[field.name])));
  if (type === 'string[]') return concat([integer(value.length), ...value.flatMap((text) => [integer(Buffer.byteLength(text)), stringToHex(text)])]);
  return type.startsWith('uint') || type === 'bool' ? integer(value) : value.toLowerCase();
}

/** The envelope of an offer that `key` signs. `fields` replace the defaults; with `asOperator`, it names the key as an operator. */
export async function envelope(key, domain, fields, asOperator = false) {
  const offer = {
    provider: key.address,
    node: `0x${'11'.repeat(32)}`,
    unit: { vcpus: 2, memoryMib: 4096, diskGib: 40, gpus: 0, diskIops: 0, netMbps: 0 },
    units: 3,
    pricePerSecond: 10n ** 15n,
    bondSeconds: 0,
    minDuration: 300,
    maxDuration: 86_400,
    activateWithin: 300,
    burn: false,
    traits: ['image=tiny'],
    series: 1n,
    seq: 1n,
    ...fields,
  };
  const signature = await key.signTypedData({ domain, types, primaryType: 'Offer', message: offer });
  return concat(['0x736c010300', bincode('Offer', offer), signature, asOperator ? concat(['0x01', key.address.toLowerCase()]) : '0x00']);
}
