<script lang="ts">
  // A message of the node, which writes for a terminal: `commands` become code, and UTC times local ones.
  import { time } from '../lib/format';

  let { text }: { text: string } = $props();
  // Both are narrow, so that a path or a name in a message stays as it is.
  const COMMAND = /`(sublet [^`]+)`/;
  const UTC_TIME = /(?<= )\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ/g;
  const local = (utc: string): string => (Number.isNaN(Date.parse(utc)) ? utc : time(Date.parse(utc) / 1000));
</script>

{#each text.split(COMMAND) as part, at (at)}{#if at % 2}<code>{part}</code>{:else}{part.replace(UTC_TIME, local)}{/if}{/each}
