// Deposits and withdraws for a wallet without gas, written from docs/reference/protocols.md with viem alone.
//
//     node gasless.js '{"rpc": URL, "deployment": DEPLOYMENT, "owner": KEY, "relayer": KEY}'

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'

import { createWalletClient, encodeFunctionData, hashTypedData, http, parseSignature, publicActions } from 'viem'
import { privateKeyToAccount } from 'viem/accounts'

import { domainOf } from './market.js'

const given = JSON.parse(process.argv[2])
const { deployment } = given
const [owner, relayer] = [given.owner, given.relayer].map(key => privateKeyToAccount(key))
const client = createWalletClient({ account: relayer, transport: http(given.rpc), pollingInterval: 100 }).extend(publicActions)
const abi = name => JSON.parse(readFileSync(new URL(`../../contracts/abi/${name}.json`, import.meta.url))).abi
const deposits = { address: deployment.companions.deposits, abi: abi('Deposits') }
const market = { address: deployment.market, abi: abi('Market') }
const tokenDomain = { name: 'USD Coin', version: '2', chainId: deployment.chain_id, verifyingContract: deployment.token }
const COIN = 10n ** 6n
const UNIT = 10n ** 12n
const fee = COIN / 100n
const validUntil = (await client.getBlock()).timestamp + 600n

/** Typed data of one struct, whose fields are written as in its type string. */
function typed (domain, primaryType, fields, message) {
  const members = fields.split(',').map(field => field.split(' ')).map(([type, name]) => ({ type, name }))
  return { domain, primaryType, types: { [primaryType]: members }, message }
}

async function forToken (data) {
  const { v, r, s } = parseSignature(await owner.signTypedData(data))
  return { v: Number(v), r, s }
}

/** Sends a call, after checking that its `altered` arguments are refused, and checks that it cannot be sent again. */
async function sendOnce (call, altered) {
  await assert.rejects(client.simulateContract({ ...call, args: altered }), /revert/)
  const hash = await client.writeContract({ ...call, chain: null })
  assert.equal((await client.waitForTransactionReceipt({ hash })).status, 'success')
  await assert.rejects(client.simulateContract(call), /WasMade/)
}

function deposit (salt) {
  const order = { owner: owner.address, amount: 2n * COIN, relayer: relayer.address, fee, validUntil, salt }
  const fields = 'address owner,uint256 amount,address relayer,uint256 fee,uint64 validUntil,uint64 salt'
  const greedy = { ...order, amount: COIN, fee: COIN + fee }
  return { order, greedy, data: typed(domainOf(deployment), 'Deposit', fields, order), value: order.amount + fee }
}

async function byAuthorization () {
  const { order, greedy, data, value } = deposit(1n)
  const fields = 'address from,address to,uint256 value,uint256 validAfter,uint256 validBefore,bytes32 nonce'
  const message = { from: owner.address, to: deposits.address, value, validAfter: 0n, validBefore: validUntil + 1n, nonce: hashTypedData(data) }
  const signed = await forToken(typed(tokenDomain, 'ReceiveWithAuthorization', fields, message))
  await sendOnce({ ...deposits, functionName: 'depositWithAuthorization', args: [order, signed] }, [greedy, signed])
}

async function byPermit () {
  const { order, greedy, data, value } = deposit(2n)
  const fields = 'address owner,address spender,uint256 value,uint256 nonce,uint256 deadline'
  const message = { owner: owner.address, spender: deposits.address, value, nonce: 0n, deadline: validUntil }
  const signed = [await owner.signTypedData(data), await forToken(typed(tokenDomain, 'Permit', fields, message))]
  await sendOnce({ ...deposits, functionName: 'depositWithPermit', args: [order, ...signed] }, [greedy, ...signed])
}

async function withdraw () {
  const pay = (to, coins) => encodeFunctionData({ ...market, functionName: 'withdrawTo', args: [to, coins * UNIT] })
  const callTo = to => {
    const data = encodeFunctionData({ ...market, functionName: 'multicall', args: [[pay(to, COIN), pay(relayer.address, fee)]] })
    return { from: owner.address, data, validUntil, salt: 3n }
  }
  const fields = 'address from,bytes data,uint64 validUntil,uint64 salt'
  const signature = await owner.signTypedData(typed(domainOf(deployment), 'Call', fields, callTo(owner.address)))
  await sendOnce({ ...market, functionName: 'callFor', args: [callTo(owner.address), signature] }, [callTo(relayer.address), signature])
}

await byAuthorization()
await byPermit()
await withdraw()
