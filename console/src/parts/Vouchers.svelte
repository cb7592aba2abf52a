<script lang="ts">
  // The vouchers that this account has paid for. A market without their contract refuses the list, and nothing is shown.
  import Ticket from '@lucide/svelte/icons/ticket';

  import { money } from '../launch/funds';
  import { remove } from '../lib/api';
  import { short, time } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { Polled } from '../lib/polled.svelte';
  import { mayTrade } from '../lib/scope';
  import { t } from '../lib/texts';
  import type { VoucherInfo } from '../lib/types';
  import Confirm from '../machine/Confirm.svelte';
  import Badge from '../ui/Badge.svelte';
  import Card from '../ui/Card.svelte';
  import Command from './Command.svelte';

  /** Each voucher is read from the chain. */
  const EVERY_MS = 30_000;
  const texts = t.vouchers;
  const vouchers = new Polled<VoucherInfo[]>('/v1/vouchers', EVERY_MS);

  const termsOf = ({ ended, end, daily_limit, providers, refunded }: VoucherInfo) =>
    [
      !ended && texts.until(time(end)),
      daily_limit && texts.perDay(money(daily_limit)),
      providers.length > 0 ? texts.only(providers.map(short).join(', ')) : texts.anyProvider,
      refunded !== '0' && texts.refunded(money(refunded)),
    ].filter(Boolean);

  async function revoke(account: string) {
    const ended = await remove<VoucherInfo>(`/v1/vouchers/${account}`);
    vouchers.value = vouchers.value?.map((one) => (one.account === account ? ended : one));
    await node.readWallet();
  }
</script>

{#if vouchers.value}
  <Card title={texts.title} hint={texts.hint} icon={Ticket}>
    {#each vouchers.value.toSorted((a, b) => b.end - a.end) as voucher (voucher.account)}
      <div class="row apart" data-test="voucher">
        <div>
          <p>
            <code title={voucher.account}>{short(voucher.account)}</code>
            {texts.leftOf(money(voucher.free), money(voucher.cap))}
            {#if voucher.ended}<Badge text={texts.ended} />{/if}
          </p>
          <small class="soft">{termsOf(voucher).join(' · ')}</small>
        </div>
        {#await mayTrade() then may}
          {#if may && (!voucher.ended || voucher.free !== '0')}
            <Confirm
              kind="small danger"
              action={texts.revoke}
              title={texts.revokeTitle(short(voucher.account))}
              text={texts.revokeText(money(voucher.free))}
              run={() => revoke(voucher.account)}
            />
          {/if}
        {/await}
      </div>
    {/each}
    <p class="soft"><small>{texts.create}</small></p>
    <Command text="sublet voucher create 20 --for 7d --daily-limit 5" />
  </Card>
{/if}
