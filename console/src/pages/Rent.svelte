<script lang="ts">
  import MachineForm from '../launch/MachineForm.svelte';
</script>

<MachineForm />
