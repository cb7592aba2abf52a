// Lets Node.js import the console's TypeScript modules, whose imports have no extensions. `npm test` loads it first.

import { existsSync } from 'node:fs';
import { registerHooks } from 'node:module';

registerHooks({
  resolve(specifier, context, next) {
    const endings = specifier.startsWith('.') ? ['.ts', '/index.ts'] : [];
    const found = endings.map((ending) => new URL(specifier + ending, context.parentURL)).find(existsSync);
    return next(found?.href ?? specifier, context);
  },
});
