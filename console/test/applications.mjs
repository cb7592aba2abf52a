// Applications whose infrastructure is specified on chain.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { until } from './network.mjs';
import { go, narrow } from './page.mjs';

const document = (workers) => `tosca_definitions_version: tosca_simple_yaml_1_3
metadata: { template_name: shop }
topology_template:
  node_templates:
    hosts: { type: sublet.nodes.Operator }
    node: { type: sublet.nodes.Worker, properties: { traits: [ tee=sev-snp ] }, requirements: [ operated_by: hosts ] }
    web: { type: sublet.nodes.Group, properties: { workers: ${workers} }, requirements: [ composed_of: node ] }
`;

export const applications = [
  ['an application on chain is shown, and its hosts vote on a change', async ({ net, page, check }) => {
    await go(page, 'Applications');
    await page.getByText('No application yet').waitFor();
    await check(page, 'no application');
    const file = join(net.dir, 'shop.yaml');
    writeFileSync(file, document(1));
    await net.sublet('faucet', '--amount', '5');
    const rules = ['--voting-delay', '1s', '--voting-period', '10m', '--execution-delay', '1m'];
    const { application } = JSON.parse(await net.sublet('-o', 'json', 'infra', 'create', file, ...rules));
    await net.sublet('infra', 'join', application, '--seats', '2');
    writeFileSync(file, document(2));
    // The stake has votes from the next block on.
    await until('a proposal', 20, () => net.sublet('infra', 'propose', application, file, '--why', 'more visitors'));
    await page.getByTestId('application').getByRole('link', { name: 'shop' }).click({ timeout: 20_000 });
    const proposal = page.getByTestId('proposal').filter({ hasText: 'more visitors' });
    await proposal.getByRole('button', { name: 'For', exact: true }).click({ timeout: 20_000 });
    await proposal.getByText('2 CTK for, 0 CTK against').waitFor({ timeout: 20_000 });
    await page.getByTestId('host').getByText('you').waitFor();
    await page.getByTestId('confidential-group').getByText('it is not sealed').waitFor();
    await check(page, 'application');
    await narrow(page, 'application', check);
    await go(page, 'Overview');
  }],
];
