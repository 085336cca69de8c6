/** Jobs read hundreds of single keys at once. On a disk that answers nothing, a get still has a lookup of its own. */
import test from 'ava'
import { Replica } from '../../../../src/node/2-local/replica/replica.js'
import { UnseenRanges } from '../../../../src/node/2-local/replica/tombstones.js'
import { Trees } from '../../../../src/protocol/anti-entropy/trees.js'
import { ActorSource } from '../../../../src/protocol/replica/actor-source.js'
import { objectOf } from '../../../support/model/objects.js'
import { rowKeyOf, World } from '../storage/storage-world.js'

const THREADS = 18
const TARGET = 'a'.repeat(32)
const UNAWAITED = { conversation: 0, peer: '', messageId: 0, object: objectOf('v') } as const
const MERGE = { kind: 'merge', ...UNAWAITED } as const
const quiet = () => {}

type Read = (replica: Replica, rowKey: Uint8Array) => void

const JOBS: Record<string, Read> = {
  'durable merges': (replica, rowKey) => replica.submit(rowKey, { ...MERGE, durable: true }),
  'merges of an exchange': (replica, rowKey) => replica.submit(rowKey, { ...MERGE, isOfJob: true }),
  drops: (replica, rowKey) => replica.submit(rowKey, { kind: 'drop', digest: new Uint8Array(16), ticket: 1 }),
  'reads of hints': (replica, rowKey) => replica.hints.read(rowKey, quiet),
  'releases of hints': (replica, rowKey) =>
    replica.hints.submit(rowKey, { kind: 'release', conversation: 0, target: TARGET, number: 1 }),
}

const CALLS: Record<string, Read> = {
  get: (replica, rowKey) => replica.read(rowKey, quiet),
  write: (replica, rowKey) => replica.submit(rowKey, MERGE),
  'get of a hint': (replica, rowKey) => replica.hints.readObject(rowKey, quiet),
  'write of a hint': (replica, rowKey) =>
    replica.hints.submit(rowKey, { kind: 'keep', ...UNAWAITED, targets: [TARGET] }),
}

for (const [name, job] of Object.entries(JOBS))
  test(`${name} take half of the threads, and hold up no get or write`, (t) => {
    const world = new World()
    const { guard, timeline, engine } = world
    Object.assign(engine, { readThreads: THREADS })
    world.open()
    const log = { debug: quiet, info: quiet, warn: quiet, error: quiet }
    const caps = { hintBytes: 1 << 20, unusedEntries: 16, tombstoneBytes: 1 << 20 }
    const deps = { guard, log, scheduler: timeline.scheduler, unseen: new UnseenRanges(true), ...caps }
    const listener = { keyEffect: quiet, hintEffect: quiet, wake: quiet }
    const actors = new ActorSource('00'.repeat(8), 1)
    const replica = new Replica(deps, actors, true, new Trees(4, true), listener)
    // The first lookups expect large rows.
    for (let key = 0; key < 100; key++) world.readNow(`absent ${key}`)
    engine.holdReads = true
    const lookupsOf = (read: () => void) => {
      engine.calls.length = 0
      read()
      timeline.run()
      return engine.calls
    }

    const ofJob = lookupsOf(() => {
      for (let key = 0; key < 256; key++) job(replica, rowKeyOf(`row ${key}`))
    })
    t.is(ofJob.length, THREADS / 2)
    for (const [kind, call] of Object.entries(CALLS))
      t.deepEqual(
        lookupsOf(() => call(replica, rowKeyOf(kind))),
        ['getMany 1'],
        kind,
      )
  })
