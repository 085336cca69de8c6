/** Makes the public methods of the code that serves requests throw now and then. */
import type { Plant } from './play.js'

/** Below src/. All classes of these modules get bugs. */
const MODULES = [
  ...['write', 'write-sender', 'read', 'read-then-write', 'forward', 'list', 'quorum', 'durable-copy'].map(
    (name) => `protocol/coordinator/${name}`,
  ),
  'protocol/documents/change-machine',
  'protocol/documents/document-write',
  'protocol/updates/round',
  'protocol/updates/unchanged-put',
  'protocol/atomic/round',
  'protocol/atomic/forwarded-request',
  'protocol/replica/replaced-writes',
  'protocol/watch/changed-keys',
  ...[
    'coordinator',
    'write-runner',
    'exact-updates',
    'documents/change-writer',
    'large-write-queue',
    'forwarder',
    'forward-handler',
    'replica-handler',
    'read-replica-selector',
    'spare-owners',
  ].map((name) => `node/5-requests/${name}`),
  ...[
    'atomic/voter',
    'atomic/tickets',
    'watch/key-watcher',
    'watch/prefix-watcher',
    'watch/shared-pages',
    'watch/live-window',
    'watch/window-source',
    'watch/expiry-notices',
    'listing/spare-members',
  ].map((name) => `node/6-features/${name}`),
]

type Methods = Record<string, (...given: unknown[]) => unknown>

const modules = await Promise.all(MODULES.map((name) => import(`../../../src/${name}.js`)))
const methods = modules
  .flatMap((module) => Object.values<{ prototype?: Methods }>(module))
  .flatMap((exported) => (exported.prototype === undefined ? [] : [exported.prototype]))
  .flatMap((prototype) =>
    Object.entries(Object.getOwnPropertyDescriptors(prototype))
      .filter(([name, { value }]) => name !== 'constructor' && typeof value === 'function')
      .map(([name]) => ({ prototype, name, sound: prototype[name]! })),
  )

/** The methods that have thrown so far, as `WriteMachine.step`. */
export const thrown = new Set<string>()

/** A few methods throw, before or after their work. */
export const plantBugs: Plant = (prng) => {
  const chosen = methods.filter(() => prng.chance(0.1))
  for (const { prototype, name, sound } of chosen) {
    const chance = prng.pick([0.05, 0.3, 1])
    const isAfter = prng.chance(0.3)
    prototype[name] = function (this: unknown, ...given) {
      if (!prng.chance(chance)) return sound.apply(this, given)
      if (isAfter) sound.apply(this, given)
      const place = `${prototype.constructor.name}.${name}`
      thrown.add(place)
      throw new TypeError(`planted in ${place}`)
    }
  }
  return () => {
    for (const { prototype, name, sound } of chosen) prototype[name] = sound
  }
}
