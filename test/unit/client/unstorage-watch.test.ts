import test from 'ava'
import { rotundaDriver } from '../../../src/adapters/caches/unstorage.js'
import { Client } from '../../../src/client/client.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'

const VERSION = { value: Buffer.from('1'), contentType: 'text/plain', writtenAt: '2030-01-01' }

test('the watch of unstorage reports the removals that a restart has skipped', async (t) => {
  let play!: (steps: string) => void
  const node = new LocalTargets(
    () => t.fail('it was sent'),
    (_, send) => {
      play = (steps) => {
        for (const step of steps.split(' '))
          send(
            /^(restart|ready)$/.test(step)
              ? { status: step, cursor: 'c' }
              : { status: 'change', key: step, context: 'c', versions: [VERSION] },
          )
      }
      setImmediate(() => play('restart app:old app:kept ready'))
      return { credit() {}, close() {} }
    },
  )
  await using db = new Client(nodePlatform, node, {})
  const events: string[] = []
  let end!: () => void
  const ended = new Promise<void>((resolve) => (end = resolve))
  await rotundaDriver(db, { base: 'app' }).watch((event, key) =>
    key === 'last' ? end() : events.push(`${event} ${key}`),
  )
  play('app:new restart restart app:kept ready ready app:last')
  await ended
  t.deepEqual(events, ['update new', 'update kept', 'remove old', 'remove new'])
})
