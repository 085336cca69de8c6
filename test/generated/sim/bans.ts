/**
 * While a simulation runs, real time, randomness, timers and sockets throw. A node that bypassed its ports would make
 * seeds irreproducible.
 */
import { createRequire, syncBuiltinESMExports } from 'node:module'

const require = createRequire(import.meta.url)

type Holder = Record<string, unknown>

const GLOBALS = [
  'setTimeout',
  'setInterval',
  'setImmediate',
  'clearTimeout',
  'clearInterval',
  'clearImmediate',
  'queueMicrotask',
  'fetch',
  'WebSocket',
  'crypto',
  'performance',
] as const

const MODULES: Readonly<Record<string, readonly string[]>> = {
  'node:crypto': ['randomBytes', 'randomFill', 'randomFillSync', 'randomInt', 'randomUUID', 'webcrypto'],
  'node:timers': ['setTimeout', 'setInterval', 'setImmediate'],
  'node:perf_hooks': ['performance'],
  'node:fs': [
    'openSync',
    'open',
    'readFileSync',
    'readFile',
    'writeFileSync',
    'writeFile',
    'statfs',
    'statfsSync',
  ],
  'node:net': ['connect', 'createConnection', 'createServer'],
  'node:http': ['request', 'get', 'createServer'],
  'node:os': ['hostname', 'freemem', 'loadavg', 'cpus', 'uptime'],
}

function forbid(
  holder: Holder,
  name: string,
  shown: string,
  undo: (() => void)[],
  value = thrower(shown),
): void {
  const held = Object.getOwnPropertyDescriptor(holder, name)
  if (held?.configurable !== true) return
  Object.defineProperty(holder, name, { configurable: true, value })
  undo.push(() => Object.defineProperty(holder, name, held))
}

/** Stands for the banned thing: calling it, constructing it or looking into it throws. */
function thrower(shown: string): unknown {
  // Not an arrow function, so that `new` reaches it too.
  function refuse(): never {
    throw new Error(`${shown} was used during a simulation: everything outside goes through a port`)
  }
  return new Proxy(refuse, { get: refuse, apply: refuse, construct: refuse, has: refuse })
}

/** Parsing and formatting a given time read no clock. The expiry in an update of a document needs both. */
function dateWithoutClock(): unknown {
  const refuse = thrower('Date') as () => never
  return new Proxy(Date, {
    apply: () => refuse(),
    construct: (real, given) => (given.length === 1 ? new real(given[0]) : refuse()),
    get: (real, name) => (name === 'parse' ? real.parse : refuse()),
  })
}

/** Puts the bans in place; the returned function takes them away again. */
export function ban(): () => void {
  const undo: (() => void)[] = []
  for (const name of GLOBALS) forbid(globalThis as unknown as Holder, name, name, undo)
  forbid(globalThis as unknown as Holder, 'Date', 'Date', undo, dateWithoutClock())
  forbid(Math as unknown as Holder, 'random', 'Math.random', undo)
  forbid(process as unknown as Holder, 'nextTick', 'process.nextTick', undo)
  forbid(process as unknown as Holder, 'hrtime', 'process.hrtime', undo)
  forbid(Promise.prototype as unknown as Holder, 'then', 'Promise.then', undo)
  for (const [module, names] of Object.entries(MODULES)) {
    const holder = require(module) as Holder
    for (const name of names) forbid(holder, name, `${module} ${name}`, undo)
  }
  syncBuiltinESMExports()
  return () => {
    for (const restore of undo.reverse()) restore()
    syncBuiltinESMExports()
  }
}
