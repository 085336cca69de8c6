#!/usr/bin/env node
'use strict'

/**
 * The `rotunda` command. It sizes libuv's thread pool and then hands over to src/main.ts, in the bundle.
 *
 * The size is read once, when the pool is first used. Node may read an ES module through the pool, but never a CommonJS
 * entry, so this file is one.
 */

const fs = require('node:fs')
const path = require('node:path')

// npm only warns of an old Node.
const LEAST_NODE = 26
if (Number.parseInt(process.versions.node, 10) < LEAST_NODE) {
  process.stderr.write(
    `Rotunda needs Node.js ${LEAST_NODE} or later, and this is ${process.versions.node}.\n`,
  )
  process.exit(2)
}

/**
 * Without a listener, SIGUSR1 opens Node's debugger, which gives every user of the machine this process's secrets.
 * Log rotation sends that signal to other servers. `--inspect` still opens it.
 */
process.on('SIGUSR1', () => {})

/** Threads for blocking work: RocksDB calls, file I/O and DNS. Reads take eighteen (`readThreads` in src/io/resources.ts). */
const POOL_THREADS = 24

/** False if the pool keeps Node's four threads: a module that ran earlier, such as one of `--import`, may have started it. */
function poolTakesSize() {
  const threads = '/proc/self/task'
  if (process.platform === 'linux' && fs.existsSync(threads)) {
    const before = fs.readdirSync(threads).length
    fs.access(__dirname, () => {})
    return fs.readdirSync(threads).length >= before + POOL_THREADS
  }
  return !/--(import|(experimental-)?loader)\b/.test([...process.execArgv, process.env.NODE_OPTIONS].join())
}

if (process.env.UV_THREADPOOL_SIZE === undefined) {
  // It stays set in any case, for the processes that this one starts.
  process.env.UV_THREADPOOL_SIZE = String(POOL_THREADS)
  process[Symbol.for('rotunda.poolThreads')] = poolTakesSize() ? POOL_THREADS : 4
}

/** A node allocates many small, short-lived buffers. Larger slabs save a measured 5% of a put's CPU time. */
Buffer.poolSize = 64 * 1024

const main = path.join(__dirname, '..', 'dist', 'src', 'bundle', 'main.js')
if (fs.existsSync(main)) {
  import('../dist/src/bundle/main.js')
} else {
  const isInstalled = __dirname.split(path.sep).includes('node_modules')
  const remedy = isInstalled
    ? 'npm took it from its repository and ran no script to build it. Install it with `--ignore-scripts=false`.'
    : 'run `npm run build` first.'
  process.stderr.write(`Rotunda is not compiled yet: ${remedy}\n`)
  process.exitCode = 1
}
