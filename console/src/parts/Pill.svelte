<script lang="ts">
  // A state in a word.
  import Badge from '../ui/Badge.svelte';

  let { text, kind = '' }: { text: string; kind?: '' | 'good' | 'warn' | 'bad' } = $props();
</script>

<Badge {text} {kind} dot />
