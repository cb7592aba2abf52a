<script lang="ts">
  // An address or a lease's id, shortened. Its tooltip is whole.
  import { short } from '../../lib/format';

  let { text }: { text: string } = $props();
</script>

<code class="nowrap" title={text}>{short(text)}</code>
