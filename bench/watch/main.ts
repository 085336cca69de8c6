/** `npm run bench:watch`: what watches cost, and how fast they are. `--help` lists the parts and options. */
import { rmSync } from 'node:fs'
import { freshDirectory } from '../disk.js'
import { measureCost } from './cost.js'
import { measureLatency } from './latency.js'
import { measureMany } from './many.js'
import { type Options, parseOptions, usage } from './options.js'

const PARTS = {
  cost: measureCost,
  latency: measureLatency,
  keys: (options: Options) => measureMany('keys', options),
  bucket: (options: Options) => measureMany('bucket', options),
}

function optionsOf(args: readonly string[]): Options {
  try {
    const given = parseOptions(args)
    return { ...given, root: freshDirectory(given.directory) }
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${usage}`)
    process.exit(2)
  }
}

const args = process.argv.slice(2)
if (args.includes('--help')) console.log(usage)
else {
  const options = optionsOf(args)
  const { rounds, seconds, valueBytes } = options
  console.log(`Values of ${valueBytes} bytes. Medians of ${rounds} × ${seconds} s, ± half of their range.`)
  try {
    for (const part of options.parts) await PARTS[part](options)
  } finally {
    rmSync(options.root, { recursive: true, force: true })
  }
}
