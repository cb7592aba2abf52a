// What all components of an opened market share.

import { createContext } from 'svelte';

import { route } from '../../lib/route.svelte';
import type { Chain } from './chain';

export const [getChain, setChain] = createContext<Chain>();

/** The address of a page. It keeps the link's network file, so that the page can be reloaded and shared. */
export const linkTo = (path: string): string => `#/${path}${route.query.size ? `?${route.query}` : ''}`;
