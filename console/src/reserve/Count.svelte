<script lang="ts">
  // A field for a whole number from 1 to a maximum.
  import { isCount } from '../lib/reservations';
  import { t } from '../lib/texts';

  let { label, maximum, value = $bindable() }: { label: string; maximum: number; value: number } = $props();
</script>

<label>
  {label}
  <input type="number" min="1" max={maximum} aria-invalid={!isCount(value, maximum)} bind:value />
  <small>{t.reservations.upTo(maximum)}</small>
</label>
