/** Starts AVA in Bun or Deno. Both lack the call with which it ends a run, and no coverage is taken here. */
import v8 from 'node:v8'

v8.takeCoverage = () => {}
await import('../../../../node_modules/ava/entrypoints/cli.js')
