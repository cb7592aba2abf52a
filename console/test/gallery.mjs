// Pictures of pages for review by eye.

import { join } from 'node:path';

import { DESKTOP, PHONE } from './page.mjs';

/** Saves a page in both themes and at both widths. */
export async function gallery(page, name, folder) {
  const own = page.viewportSize();
  const file = name.replace(/\W+/g, '-');
  // A dialog is laid out in the window, not in the page.
  const fullPage = (await page.locator('dialog[open]').count()) === 0;
  for (const size of [PHONE, DESKTOP]) {
    await page.setViewportSize(size);
    await page.evaluate(() => scrollTo(0, 0));
    for (const colorScheme of ['dark', 'light']) {
      await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' });
      await page.screenshot({ path: join(folder, `${file}.${size.width}.${colorScheme}.png`), fullPage });
    }
  }
  await page.setViewportSize(own);
}
