// The console's pages. A new one is a component in this folder, a line here, and its name under `pages` in lib/texts/shell.ts; its
// address is #/NAME, and what stands behind another / is `route.id`.

import type { Component } from 'svelte';

import Application from './Application.svelte';
import Applications from './Applications.svelte';
import Bills from './Bills.svelte';
import Containers from './Containers.svelte';
import Deploy from './Deploy.svelte';
import Deployment from './Deployment.svelte';
import Deployments from './Deployments.svelte';
import Functions from './Functions.svelte';
import Identity from './Identity.svelte';
import Jobs from './Jobs.svelte';
import Launch from './Launch.svelte';
import Machine from './Machine.svelte';
import Market from './Market.svelte';
import Network from './Network.svelte';
import Overview from './Overview.svelte';
import Provider from './Provider.svelte';
import Rent from './Rent.svelte';
import Usage from './Usage.svelte';
import Volumes from './Volumes.svelte';

interface Page {
  show: Component;
  /** Whether the menu leads there. */
  menu: boolean;
  /** The page of the menu that it belongs to. */
  under?: string;
}

export const pages = {
  overview: { show: Overview, menu: true },
  market: { show: Market, menu: true },
  launch: { show: Launch, menu: false },
  rent: { show: Rent, menu: true },
  machine: { show: Machine, menu: false },
  containers: { show: Containers, menu: true },
  jobs: { show: Jobs, menu: true },
  functions: { show: Functions, menu: true },
  volumes: { show: Volumes, menu: true },
  deployments: { show: Deployments, menu: true },
  deployment: { show: Deployment, menu: false, under: 'deployments' },
  deploy: { show: Deploy, menu: false, under: 'deployments' },
  applications: { show: Applications, menu: true },
  application: { show: Application, menu: false, under: 'applications' },
  bills: { show: Bills, menu: true },
  usage: { show: Usage, menu: false },
  provider: { show: Provider, menu: true },
  identity: { show: Identity, menu: true },
  network: { show: Network, menu: true },
} satisfies Record<string, Page>;

export type PageName = keyof typeof pages;

/** What the menu shows as the place where somebody is. */
export const placeOf = (name: PageName): string => (pages[name] as Page).under ?? name;

export const menu = (Object.keys(pages) as PageName[]).filter((name) => pages[name].menu);
