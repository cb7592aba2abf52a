// What the Market lacks for a payment. Amounts are base units.

import { post } from '../lib/api';
import { decimal } from '../lib/format';
import { node } from '../lib/node.svelte';

/** Deposits are round: a token may have as few as two decimals. */
const CENT = 10n ** 16n;

export const larger = (a: bigint, b: bigint): bigint => (a > b ? a : b);

export const money = (base: bigint | string): string => `${decimal(BigInt(base))} ${node.status?.symbol ?? ''}`;

/** What must be deposited before an amount can be locked. */
export function missingFor(amount: bigint): bigint {
  const wallet = node.wallet;
  if (!wallet || !amount) return 0n;
  const needed = larger(amount, BigInt(wallet.floor)) + BigInt(wallet.reserved ?? 0) - BigInt(wallet.free);
  return needed > 0n ? ((needed + CENT - 1n) / CENT) * CENT : 0n;
}

/** What is deposited for a spending limit, so that renewals need nobody: as much of it as the node's own wallet has. */
export function missingForLimit(limit: bigint): bigint {
  if (!node.wallet || node.wallet.operator || node.voucher) return 0n;
  const [missing, available] = [missingFor(limit + BigInt(node.wallet.floor)), BigInt(node.wallet.wallet)];
  return missing < available ? missing : (available / CENT) * CENT;
}

/** Whether the node can make this deposit. The key of an operator or a voucher moves no tokens. Gas is not needed. */
export const canDeposit = (amount: bigint): boolean =>
  !amount || (!node.wallet?.operator && !node.voucher && amount <= BigInt(node.wallet?.wallet ?? 0));

export async function depositFirst(amount: bigint): Promise<void> {
  if (amount) await post('/v1/wallet/deposit', { amount: String(amount) });
}
