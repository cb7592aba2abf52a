// Builds the console without a node as one index.html. With its script and styles inline, it works from any path and from
// file://, and its policy can allow them by hash: on a path gateway, 'self' would allow every script on IPFS.

import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';

import { svelte } from '@sveltejs/vite-plugin-svelte';
import { type Plugin, defineConfig } from 'vite';

const hashOf = (text: string) => `'sha256-${createHash('sha256').update(text).digest('base64')}'`;

function page(script: string, style: string): string {
  if (/<\/script|<!--[^]*<script/i.test(script) || /<\/style/i.test(style)) throw new Error('the bundle has text that would end its element');
  const icon = readFileSync(new URL('public/icon.svg', import.meta.url)).toString('base64');
  // The servers are known only once a network file is read, so src/site/lib/http.ts keeps to them.
  const policy = `default-src 'none'; script-src ${hashOf(script)}; style-src ${hashOf(style)}; img-src data:; connect-src http: https:; base-uri 'none'; form-action 'none'`;
  return `<!doctype html>
<html lang="en">
  <head>
    <meta charset="utf-8" />
    <meta http-equiv="Content-Security-Policy" content="${policy}" />
    <meta name="referrer" content="no-referrer" />
    <meta name="viewport" content="width=device-width, initial-scale=1" />
    <meta name="color-scheme" content="light dark" />
    <link rel="icon" href="data:image/svg+xml;base64,${icon}" />
    <title>Sublet</title>
    <style>${style}</style>
  </head>
  <body>
    <noscript>The console needs JavaScript.</noscript>
    <div id="app"></div>
    <script>${script}</script>
  </body>
</html>
`;
}

const onePage: Plugin = {
  name: 'one-page',
  enforce: 'post',
  generateBundle(_, bundle) {
    const { 'site.js': script, 'site.css': style, ...others } = bundle;
    if (script?.type !== 'chunk' || style?.type !== 'asset' || Object.keys(others).length) {
      throw new Error(`the site must be one script and one style sheet, not ${Object.keys(bundle).join(', ')}`);
    }
    delete bundle['site.js'];
    delete bundle['site.css'];
    this.emitFile({ type: 'asset', fileName: 'index.html', source: page(script.code, Buffer.from(style.source).toString()) });
  },
};

export default defineConfig({
  plugins: [svelte(), onePage],
  publicDir: false,
  // Only Vite's helper for dynamic imports reads it, and the site has none.
  define: { 'import.meta': '{}' },
  build: {
    outDir: '../build/console-site',
    emptyOutDir: true,
    target: 'es2022',
    // The first browsers with light-dark(), which the minifier would otherwise rewrite.
    cssTarget: ['chrome123', 'firefox120', 'safari17.5'],
    cssCodeSplit: false,
    modulePreload: false,
    rolldownOptions: {
      input: 'src/site/main.ts',
      // lib/wallet.ts imports the node's state for functions that the site does not use.
      treeshake: { moduleSideEffects: [{ test: /lib\/node\.svelte/, sideEffects: false }] },
      output: { format: 'iife', entryFileNames: 'site.js', assetFileNames: 'site[extname]' },
    },
  },
});
