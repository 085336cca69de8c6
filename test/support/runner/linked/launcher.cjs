'use strict'

/** Runs the script that link.mjs has put beside a copy of this file. Without a valid code cache it is only slower. */
const fs = require('node:fs')
const path = require('node:path')
const { Script } = require('node:vm')

const filename = path.join(__dirname, 'script.js')
/** Other commands would spend more time on reading a node's cache than it saves them. */
const cache = path.join(__dirname, /^(start|core)$/.test(process.argv[2]) ? 'node.cache' : 'command.cache')

const script = new Script(fs.readFileSync(filename, 'latin1'), {
  filename,
  cachedData: fs.existsSync(cache) ? fs.readFileSync(cache) : undefined,
})

if (process.env.WRITE_CODE_CACHE === '1')
  process.on('exit', () => {
    // V8 rejects a cache that was made with other flags, and releases up to 0.7.0 change this one as they run.
    if (process.execArgv.length === 0) require('node:v8').setFlagsFromString('--heap-growing-percent=0')
    fs.writeFileSync(cache, script.createCachedData())
  })

script.runInThisContext()(require, require, (name) => import(name))
