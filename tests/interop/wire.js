// The encoding of messages between peers, as docs/reference/protocols.md describes it.

import { concat, hexToBytes, bytesToHex, numberToBytes } from 'viem'

const VERSION = 4
const KINDS = { order: 1, request: 2, answer: 3, manifest: 4 }

// The EIP-712 types, to the letter.
const TYPE_STRINGS = [
  'Resources(uint32 vcpus,uint32 memoryMib,uint32 diskGib,uint32 gpus,uint32 diskIops,uint32 netMbps)',
  'Offer(address provider,bytes32 node,Resources unit,uint32 units,uint64 pricePerSecond,uint32 bondSeconds,uint32 minDuration,uint32 maxDuration,uint32 activateWithin,bool burn,string[] traits,uint64 series,uint64 seq,uint64 validUntil)',
  'Spec(Resources unit,uint32 units,string[] traits,bytes32 manifest)',
  'Bid(address buyer,address settler,address provider,address arbiter,bytes32 spec,bytes32 node,uint64 maxRate,uint128 minBond,uint64 minPoints,uint32 duration,uint32 maxActivateWithin,uint64 validUntil,uint32 epoch,uint64 salt)',
  'Accept(bytes32 bid,bytes32 offer,address provider,address arbiter,bytes32 node,uint64 rate,uint32 bondSeconds,uint32 activateWithin,uint32 maxDuration,bool burn,uint64 settleBy)'
]

export const types = Object.fromEntries(TYPE_STRINGS.map(text => {
  const [name, fields] = text.slice(0, -1).split('(')
  return [name, fields.split(',').map(field => {
    const [type, name] = field.split(' ')
    return { name, type }
  })]
}))

// What goes over the wire beside them.
const signed = order => [
  { name: 'order', type: order }, { name: 'signature', type: 'bytes65' }, { name: 'operator', type: 'address?' }
]
const structs = {
  ...types,
  Manifest: [
    { name: 'salt', type: 'bytes32' }, { name: 'image', type: 'string' },
    { name: 'keys', type: 'string[]' }, { name: 'diskOf', type: 'bytes32?' },
    { name: 'hostname', type: 'string?' }, { name: 'userData', type: 'string?' }, { name: 'ports', type: 'uint16[]' },
    { name: 'env', type: 'Variable[]' }, { name: 'files', type: 'File[]' }
  ],
  Variable: [{ name: 'name', type: 'string' }, { name: 'value', type: 'string' }],
  File: [{ name: 'path', type: 'string' }, { name: 'mode', type: 'uint16' }, { name: 'content', type: 'bytes' }],
  Snapshot: [{ name: 'name', type: 'string' }, { name: 'takenAt', type: 'uint64' }],
  SignedOffer: signed('Offer'),
  SignedBid: signed('Bid'),
  SignedAccept: signed('Accept')
}

// By their numbers.
const messages = {
  order: [['offer', 'SignedOffer'], ['bid', 'SignedBid', 'Spec']],
  request: [
    ['ask', 'SignedBid', 'Spec', 'bytes32', 'bytes'], ['access', 'bytes32'],
    ['quote', 'bytes32', 'SignedOffer', 'uint64'], ['console', 'bytes32'],
    // What is wanted: 0 start, 1 stop, 2 reboot.
    ['power', 'bytes32', 'uint8'],
    ['snapshots', 'bytes32'], ['takeSnapshot', 'bytes32', 'string'], ['restoreSnapshot', 'bytes32', 'string'],
    ['deleteSnapshot', 'bytes32', 'string']
  ],
  answer: [
    ['accept', 'SignedAccept'], ['declined', 'string', 'string'], ['pending', 'string'],
    ['ready', 'string', 'string', 'uint16', 'string'], ['gone', 'string'], ['noted'], ['console', 'string[]'],
    ['snapshots', 'Snapshot[]']
  ]
}

// VERSION is a manifest's; that of the others changes on its own.
const OTHERS_VERSION = 3
const header = kind =>
  Uint8Array.of(...new TextEncoder().encode('sl'), KINDS[kind], kind === 'manifest' ? VERSION : OTHERS_VERSION)

/** An envelope: `encode('request', 'access', lease)`. */
export function encode (kind, name, ...values) {
  const number = messages[kind].findIndex(message => message[0] === name)
  const fields = messages[kind][number].slice(1)
  return concat([header(kind), integer(number), ...fields.map((type, index) => write(type, values[index]))])
}

/** The envelope of a manifest: the bytes that are hashed and sent. */
export const encodeManifest = manifest => concat([header('manifest'), write('Manifest', manifest)])

/** `[name, ...values]`. */
export function decode (kind, bytes) {
  const reader = new Reader(bytes)
  if (bytesToHex(reader.take(4)) !== bytesToHex(header(kind))) throw new Error(`not an envelope of ${kind}`)
  const [name, ...fields] = messages[kind][Number(reader.integer())]
  const values = fields.map(type => reader.read(type))
  if (reader.rest.length > 0) throw new Error(`${reader.rest.length} bytes follow the message`)
  return [name, ...values]
}

function write (type, value) {
  if (type.endsWith('[]')) {
    return concat([integer(value.length), ...value.map(item => write(type.slice(0, -2), item))])
  }
  if (type.endsWith('?')) return value == null ? integer(0) : concat([integer(1), write(type.slice(0, -1), value)])
  if (structs[type]) return concat(structs[type].map(field => write(field.type, value[field.name])))
  if (type.startsWith('uint')) return integer(value)
  if (type === 'bool') return integer(value ? 1 : 0)
  if (type === 'string') return write('bytes', new TextEncoder().encode(value))
  if (type === 'bytes') return concat([integer(value.length), value])
  return hexToBytes(value)
}

function integer (value) {
  const number = BigInt(value)
  if (number < 251n) return Uint8Array.of(Number(number))
  const [tag, size] = number < 1n << 16n ? [251, 2] : number < 1n << 32n ? [252, 4] : number < 1n << 64n ? [253, 8] : [254, 16]
  return Uint8Array.of(tag, ...numberToBytes(number, { size }).reverse())
}

class Reader {
  constructor (bytes) {
    this.rest = bytes
  }

  take (length) {
    if (this.rest.length < length) throw new Error('the message ends too soon')
    const taken = this.rest.slice(0, length)
    this.rest = this.rest.slice(length)
    return taken
  }

  integer () {
    const [first] = this.take(1)
    if (first < 251) return BigInt(first)
    return BigInt(bytesToHex(this.take(2 ** (first - 250)).reverse()))
  }

  read (type) {
    if (type.endsWith('[]')) return Array.from({ length: Number(this.integer()) }, () => this.read(type.slice(0, -2)))
    if (type.endsWith('?')) return this.integer() === 0n ? null : this.read(type.slice(0, -1))
    if (structs[type]) return Object.fromEntries(structs[type].map(({ name, type }) => [name, this.read(type)]))
    if (type === 'uint64' || type === 'uint128') return this.integer()
    if (type.startsWith('uint')) return Number(this.integer())
    if (type === 'bool') return this.integer() === 1n
    if (type === 'string') return new TextDecoder().decode(this.read('bytes'))
    if (type === 'bytes') return this.take(Number(this.integer()))
    return bytesToHex(this.take(type === 'address' ? 20 : Number(type.slice('bytes'.length))))
  }
}
