// Signatures of a node's identity: an ed25519 key, which its peer id contains.

import { ed25519 } from '@noble/curves/ed25519.js';
import { base58, hex } from '@scure/base';

/** An identity multihash of libp2p's `PublicKey { type: Ed25519, data }`, up to the key's 32 bytes. */
const PEER_ID_PREFIX = '002408011220';

function keyOf(peerId: string): Uint8Array<ArrayBuffer> | undefined {
  if (!/^[1-9A-HJ-NP-Za-km-z]{52}$/.test(peerId)) return undefined;
  const bytes = base58.decode(peerId);
  return bytes.length === 38 && hex.encode(bytes).startsWith(PEER_ID_PREFIX) ? Uint8Array.from(bytes.subarray(6)) : undefined;
}

/** Whether `signature`, in hexadecimal, is that peer's over the message. */
export async function isSignedBy(peerId: string, message: Uint8Array<ArrayBuffer>, signature: string): Promise<boolean> {
  const key = keyOf(peerId);
  if (!key || !/^[0-9a-f]{128}$/i.test(signature)) return false;
  const bytes = Uint8Array.from(hex.decode(signature));
  // A page that is served over plain HTTP has no WebCrypto, and older browsers have it without Ed25519.
  const native = await globalThis.crypto.subtle?.importKey('raw', key, 'Ed25519', false, ['verify']).catch(() => undefined);
  return native ? crypto.subtle.verify('Ed25519', native, bytes, message) : ed25519.verify(bytes, message, key, { zip215: false });
}
