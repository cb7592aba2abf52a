<script lang="ts">
  import Rent from './Rent.svelte';
</script>

<Rent />
