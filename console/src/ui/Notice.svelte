<script lang="ts">
  // A message with an icon. Its children are the buttons that resolve it.
  import CircleAlert from '@lucide/svelte/icons/circle-alert';
  import CircleCheck from '@lucide/svelte/icons/circle-check';
  import Info from '@lucide/svelte/icons/info';
  import TriangleAlert from '@lucide/svelte/icons/triangle-alert';
  import type { Snippet } from 'svelte';

  import Message from './Message.svelte';

  const icons = { warn: TriangleAlert, bad: CircleAlert, good: CircleCheck, info: Info };

  let { text, kind = 'warn', alert = false, children }: {
    text: string;
    kind?: keyof typeof icons;
    /** Whether screen readers announce it at once. */
    alert?: boolean;
    children?: Snippet;
  } = $props();
  const Glyph = $derived(icons[kind]);
</script>

<div class="notice {kind}" role={alert ? 'alert' : undefined}>
  <Glyph />
  <p><Message {text} /></p>
  {@render children?.()}
</div>
