import type { Component } from 'svelte';

/** An icon of Lucide, imported from `@lucide/svelte/icons/NAME` so that the bundle has no others. */
export type Icon = Component;
