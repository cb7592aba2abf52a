// Credentials.

import { until } from './network.mjs';
import { go, narrow } from './page.mjs';

const COLLEAGUE = `0x${'c0'.repeat(20)}`;

export const identity = [
  ['a credential is seen, and revoked for good', async ({ page, net, check }) => {
    await net.sublet('credential', 'issue', '--to', COLLEAGUE, '--claim', 'certification=iso27001');
    await go(page, 'Identity');
    const credential = page.getByTestId('credential');
    await credential.getByText('certification=iso27001').waitFor();
    await check(page, 'identity');
    await narrow(page, 'identity', check);
    await credential.getByRole('button', { name: 'Revoke' }).click();
    await until('it is revoked', 20, () => credential.getByText('revoked').isVisible());
    await go(page, 'Overview');
  }],
];
