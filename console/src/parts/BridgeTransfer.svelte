<script lang="ts">
  // A deposit from another chain, or a withdrawal to it: first its quote, then the transfer with that quote's fee.
  import { money } from '../launch/funds';
  import { post } from '../lib/api';
  import { duration } from '../lib/format';
  import { t } from '../lib/texts';
  import type { BridgeQuote } from '../lib/types';
  import Act from './Act.svelte';

  let { way, chain, amount, started }: { way: 'deposit' | 'withdraw'; chain: string; amount?: bigint; started: () => void } = $props();
  const texts = t.money.bridge;
  const request = $derived({ direction: way === 'deposit' ? 'deposit' : 'withdrawal', chain, amount: String(amount) });
  let answer = $state.raw<{ asked: typeof request; quote: BridgeQuote } | undefined>();
  const quote = $derived(answer?.asked === request ? answer.quote : undefined);

  async function ask(): Promise<void> {
    const asked = request;
    answer = { asked, quote: await post<BridgeQuote>('/v1/bridge/quotes', asked) };
  }
  const start = (fee: string): Promise<void> => post('/v1/bridge/transfers', { ...request, fee }).then(started);
</script>

{#if quote}
  <dl class="facts" data-test="bridge-quote">
    <dt>{texts.arrives}</dt>
    <dd>{money(quote.arriving)}</dd>
    <dt>{texts.fees}</dt>
    <dd>{money(String(BigInt(quote.fee) + BigInt(quote.relay_fee)))}</dd>
    <dt>{texts.time}</dt>
    <dd>{texts.times(quote.seconds ? duration(quote.seconds) : '', duration(quote.refund_after))}</dd>
    <dt>{texts.trust}</dt>
    <dd>{quote.trust}</dd>
  </dl>
  <Act kind="primary" run={() => start(quote.fee)}>{texts.send}</Act>
{:else}
  <Act kind="primary" disabled={!amount} run={ask}>{texts.quote}</Act>
{/if}
