// Deploys Across's contracts on a local chain, and stands in for its relayers and for the refunds that its oracle approves.
// It knows only those contracts' own ABIs. ACROSS_CONTRACTS is what scripts/across-contracts prints.
//
//     node across.js deploy '{"rpc": URL, "key": KEY, "token": ADDRESS or null}'
//     node across.js fill|refund '{"origin": END, "destination": END}'       an END is what deploy prints

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'

import { createWalletClient, encodeAbiParameters, encodeFunctionData, getAbiItem, http, keccak256, maxUint256, pad, publicActions, slice, zeroAddress, zeroHash } from 'viem'
import { privateKeyToAccount } from 'viem/accounts'

const FILLED = 2n
const across = name => JSON.parse(readFileSync(`${process.env.ACROSS_CONTRACTS}/${name}.sol/${name}.json`))
const usdc = JSON.parse(readFileSync(new URL('../../contracts/test/payments/FakeUsdc.json', import.meta.url)))
const erc20 = JSON.parse(readFileSync(new URL('../../contracts/abi/CloudToken.json', import.meta.url))).abi
const pool = across('Ethereum_SpokePool')

function connect ({ rpc, key }) {
  const client = createWalletClient({ account: privateKeyToAccount(key), transport: http(rpc), pollingInterval: 50 }).extend(publicActions)
  const mined = async hash => {
    const receipt = await client.waitForTransactionReceipt({ hash: await hash, checkReplacement: false })
    assert.equal(receipt.status, 'success')
    return receipt
  }
  return {
    client,
    deploy: async ({ abi, bytecode }, ...args) => (await mined(client.deployContract({ abi, bytecode, args }))).contractAddress,
    send: (address, abi, functionName, ...args) => mined(client.writeContract({ address, abi, functionName, args }))
  }
}

async function deploy (given) {
  const { client, deploy, send } = connect(given)
  const token = given.token ?? await deploy({ abi: [], bytecode: usdc.bytecode })
  const code = await deploy(pool, pad('0x11', { size: 20 }), 3600, 21600, zeroAddress)
  const start = encodeFunctionData({ abi: pool.abi, functionName: 'initialize', args: [0, client.account.address] })
  const spokePool = await deploy(across('ERC1967Proxy'), code, start)
  const handler = await deploy(across('MulticallHandler'))
  // It wants contracts as Permit2 and Multicall3, which authorizations do not use.
  const periphery = await deploy(across('SpokePoolPeriphery'), handler, handler)
  await send(token, erc20, 'approve', spokePool, maxUint256)
  return { ...given, chain_id: await client.getChainId(), token, spoke_pool: spokePool, periphery, handler }
}

/** The origin's deposits that the destination has not got. */
async function unfilled ({ origin, destination }) {
  const logs = await connect(origin).client.getContractEvents({ address: origin.spoke_pool, abi: pool.abi, eventName: 'FundsDeposited', fromBlock: 0n })
  const read = (functionName, ...args) => connect(destination).client.readContract({ address: destination.spoke_pool, abi: pool.abi, functionName, args })
  const open = []
  for (const { args } of logs) {
    assert.equal(args.destinationChainId, BigInt(destination.chain_id))
    const relay = { ...args, originChainId: BigInt(origin.chain_id) }
    if (await read('fillStatuses', await read('getV3RelayHash', relay)) !== FILLED) open.push(relay)
  }
  return { deposits: logs.length, open }
}

async function fill (ends) {
  const { client, send } = connect(ends.destination)
  const { deposits, open } = await unfilled(ends)
  for (const relay of open) {
    await send(ends.destination.spoke_pool, pool.abi, 'fillRelay', relay, relay.originChainId, pad(client.account.address))
  }
  return { deposits, handled: open.length }
}

/** Pays back the oldest unfilled deposit, through a root bundle with one leaf. */
async function refund (ends) {
  const { origin } = ends
  const { client, send } = connect(origin)
  const { deposits, open } = await unfilled(ends)
  const bundles = await client.getContractEvents({ address: origin.spoke_pool, abi: pool.abi, eventName: 'RelayedRootBundle', fromBlock: 0n })
  const { inputAmount, depositor } = open[bundles.length]
  const leaf = { amountToReturn: 0n, chainId: BigInt(origin.chain_id), refundAmounts: [inputAmount], leafId: 0, l2TokenAddress: origin.token, refundAddresses: [slice(depositor, 12)] }
  const type = getAbiItem({ abi: pool.abi, name: 'executeRelayerRefundLeaf' }).inputs[1]
  await send(origin.spoke_pool, pool.abi, 'relayRootBundle', keccak256(encodeAbiParameters([type], [leaf])), zeroHash)
  await send(origin.spoke_pool, pool.abi, 'executeRelayerRefundLeaf', bundles.length, leaf, [])
  return { deposits, handled: 1 }
}

console.log(JSON.stringify(await { deploy, fill, refund }[process.argv[2]](JSON.parse(process.argv[3]))))
