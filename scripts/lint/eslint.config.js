// Used by scripts/lint-scripts, which chooses the files. Patterns are relative to the root of the checkout.
import { resolve } from 'node:path';
import js from '@eslint/js';
import { defineConfig } from 'eslint/config';
import svelte from 'eslint-plugin-svelte';
import globals from 'globals';
import typescript from 'typescript-eslint';

const TYPESCRIPT = ['**/*.{ts,mts,cts,tsx}', '**/*.svelte'];

// The files that are source code rather than tests, as a JSON array.
const sources = new Set(JSON.parse(process.env.SUBLET_LINT_SOURCES ?? '[]').map((path) => resolve(path)));
const isSource = (path) => sources.has(path);

export default defineConfig(
  // A function, because no pattern selects a script without an extension.
  { files: [() => true], extends: [js.configs.recommended], languageOptions: { globals: globals.node } },
  { files: ['console/**', '**/*.svelte'], languageOptions: { globals: globals.browser } },
  { files: TYPESCRIPT, extends: [typescript.configs.recommended] },
  svelte.configs.recommended,
  {
    files: ['**/*.svelte', '**/*.svelte.{ts,js}'],
    languageOptions: { parserOptions: { parser: typescript.parser } },
  },
  {
    files: TYPESCRIPT.map((pattern) => [pattern, isSource]),
    rules: { '@typescript-eslint/explicit-module-boundary-types': 'error' },
  },
  // svelte-check checks the types of a component only if its script is TypeScript.
  { files: [['**/*.svelte', isSource]], rules: { 'svelte/block-lang': ['error', { script: 'ts' }] } },
);
