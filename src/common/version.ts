import { readFileSync } from 'node:fs'

/** This package's version, from the one place that states it. Compiled, this file is dist/src/common/version.js. */
export const VERSION: string = (
  JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8')) as { version: string }
).version
