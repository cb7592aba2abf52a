// The console without a node: a static site that reads the chain itself. vite.site.config.ts builds it.

import { mount } from 'svelte';

import '../app.css';
import Site from './Site.svelte';

const target = document.getElementById('app');
if (target) mount(Site, { target });
