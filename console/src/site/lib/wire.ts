// Decodes the envelope of an offer (docs/reference/protocols.md), and refuses what a node would reject for its form.

import { type Address, type Hex, bytesToBigInt, bytesToHex, getAddress, hexToBytes } from 'viem';

export const MAX_ENVELOPE_BYTES = 8_192;
/** `sl`, the kind *order*, version 3, and the variant *offer*. */
const HEADER = '0x736c010300';
const MAX_TRAITS = 32;
const TRAIT = /^(?=.{1,64}$)[a-z0-9._-]+=[!-~]+$/;
/** Seconds. */
const LIMITS = { bond: 86_400, minDuration: 300, maxDuration: 366 * 86_400, activateWithin: 1_800 };
/** By its first byte: the bytes of a long integer, and the smallest value that needs them. */
const LONG_INTEGERS: Record<number, [number, bigint]> = { 251: [2, 251n], 252: [4, 1n << 16n], 253: [8, 1n << 32n] };

export interface Offer {
  provider: Address;
  node: Hex;
  unit: { vcpus: number; memoryMib: number; diskGib: number; gpus: number; diskIops: number; netMbps: number };
  units: number;
  pricePerSecond: bigint;
  bondSeconds: number;
  minDuration: number;
  maxDuration: number;
  activateWithin: number;
  burn: boolean;
  traits: string[];
  series: bigint;
  seq: bigint;
  validUntil: bigint;
}

export interface SignedOffer {
  offer: Offer;
  signature: Hex;
  /** The key that has signed, if the provider has not. */
  operator?: Address;
}

class Malformed extends Error {}

/** bincode 2, in its shortest form only. */
class Reader {
  #rest: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.#rest = bytes;
  }

  get isDone(): boolean {
    return this.#rest.length === 0;
  }

  take(length: number): Uint8Array {
    if (length > this.#rest.length) throw new Malformed();
    const taken = this.#rest.subarray(0, length);
    this.#rest = this.#rest.subarray(length);
    return taken;
  }

  hex(length: number): Hex {
    return bytesToHex(this.take(length));
  }

  u64(): bigint {
    const first = this.take(1)[0]!;
    if (first < 251) return BigInt(first);
    const long = LONG_INTEGERS[first];
    const value = long && bytesToBigInt(this.take(long[0]).toReversed());
    if (!long || !value || value < long[1]) throw new Malformed();
    return value;
  }

  upTo(maximum: number): number {
    const value = this.u64();
    if (value > maximum) throw new Malformed();
    return Number(value);
  }

  u32(): number {
    return this.upTo(2 ** 32 - 1);
  }

  flag(): boolean {
    return this.upTo(1) === 1;
  }
}

function read(from: Reader): SignedOffer {
  const offer: Offer = {
    provider: getAddress(from.hex(20)),
    node: from.hex(32),
    unit: { vcpus: from.u32(), memoryMib: from.u32(), diskGib: from.u32(), gpus: from.u32(), diskIops: from.u32(), netMbps: from.u32() },
    units: from.u32(),
    pricePerSecond: from.u64(),
    bondSeconds: from.upTo(LIMITS.bond),
    minDuration: from.u32(),
    maxDuration: from.upTo(LIMITS.maxDuration),
    activateWithin: from.upTo(LIMITS.activateWithin),
    burn: from.flag(),
    traits: Array.from({ length: from.upTo(MAX_TRAITS) }, () => String.fromCharCode(...from.take(from.u32()))),
    series: from.u64(),
    seq: from.u64(),
    validUntil: from.u64(),
  };
  return { offer, signature: from.hex(65), operator: from.flag() ? getAddress(from.hex(20)) : undefined };
}

function isWellFormed({ provider, node, unit, pricePerSecond, minDuration, maxDuration, activateWithin, traits }: Offer): boolean {
  return (
    [BigInt(provider), BigInt(node), pricePerSecond, activateWithin].every(Boolean) &&
    Object.values(unit).some(Boolean) &&
    minDuration >= LIMITS.minDuration &&
    minDuration <= maxDuration &&
    traits.every((trait, at) => TRAIT.test(trait) && trait > (traits[at - 1] ?? ''))
  );
}

/** The offer in a hexadecimal envelope; nothing if it is anything else. The signature is not checked. */
export function decodeOffer(envelope: string): SignedOffer | undefined {
  if (envelope.length > 2 + 2 * MAX_ENVELOPE_BYTES || !/^0x([0-9a-fA-F]{2})+$/.test(envelope)) return undefined;
  const reader = new Reader(hexToBytes(envelope as Hex));
  try {
    if (reader.hex(5) !== HEADER) return undefined;
    const signed = read(reader);
    return reader.isDone && isWellFormed(signed.offer) ? signed : undefined;
  } catch (error) {
    if (error instanceof Malformed) return undefined;
    throw error;
  }
}
