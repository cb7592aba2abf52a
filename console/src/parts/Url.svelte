<script lang="ts">
  // A URL that a provider has named. Only http(s) becomes a link; anything else stays text.
  let { url }: { url: string } = $props();
</script>

{#if /^https?:\/\//.test(url)}
  <a href={url} target="_blank" rel="noopener noreferrer">{url}</a>
{:else}
  <code>{url}</code>
{/if}

<style>
  a,
  code {
    overflow-wrap: anywhere;
  }
</style>
