<script lang="ts">
  import { t } from '../lib/texts';

  /** A shell by SSH, or else the serial console. */
  let { lease, serial = false }: { lease: string; serial?: boolean } = $props();
  let place: HTMLElement;

  $effect(() => {
    let end: (() => void) | undefined;
    let gone = false;
    // Read here, so that the effect runs again for another machine.
    const wanted = serial ? `${lease}/serial` : lease;
    void import('../lib/terminal').then(({ open }) => {
      if (!gone) end = open(place, wanted);
    });
    return () => {
      gone = true;
      end?.();
    };
  });
</script>

<div class="terminal" bind:this={place} role="group" aria-label={serial ? t.machine.serial : t.machine.terminal}></div>

<style>
  .terminal {
    height: 24rem;
    padding: 0.6rem;
    border: 1px solid var(--line);
    border-radius: var(--radius);
    background: #11151b;
    font-family: var(--mono);
    overflow: hidden;
  }
</style>
