// Uses a private market's chain as any other, with viem: node private.js URL HOME. The home's wallet has tokens.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'

import { createPublicClient, createWalletClient, erc20Abi, http } from 'viem'
import { privateKeyToAccount } from 'viem/accounts'

const [url, home] = process.argv.slice(2)
const read = name => readFileSync(`${home}/${name}`, 'utf8').trim()
const { token, chain_id: chainId } = JSON.parse(read('deployment.json'))
const account = privateKeyToAccount(`0x${read('wallet.key').replace('0x', '')}`)
const chain = createPublicClient({ transport: http(url) })
const wallet = createWalletClient({ account, transport: http(url) })
const contract = { address: token, abi: erc20Abi }
const to = '0x000000000000000000000000000000000000dEaD'
const transfer = amount => wallet.writeContract({ ...contract, chain: null, functionName: 'transfer', args: [to, amount] })

assert.equal(await chain.getChainId(), chainId)
const hash = await transfer(7n)
const receipt = await chain.waitForTransactionReceipt({ hash })
assert.equal(receipt.status, 'success')
assert.equal(await chain.readContract({ ...contract, functionName: 'balanceOf', args: [to] }), 7n)
const events = await chain.getContractEvents({ ...contract, eventName: 'Transfer', args: { to }, fromBlock: 0n })
assert.deepEqual(events.map(event => [event.transactionHash, event.args.value]), [[hash, 7n]])
const block = await chain.getBlock({ blockHash: receipt.blockHash, includeTransactions: true })
assert.equal(block.transactions[receipt.transactionIndex].hash, hash)
await assert.rejects(transfer(2n ** 200n), /revert/)
