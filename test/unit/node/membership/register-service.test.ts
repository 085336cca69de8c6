/** What a node saves of a register, when it answers, and whom it tells. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { RegisterService } from '../../../../src/node/3-cluster/membership/register-service.js'
import type { ClusterState } from '../../../../src/protocol/membership/state.js'
import type { Message } from '../../../../src/wire/messages.js'
import { World } from '../storage/storage-world.js'

/** Its peers are a, b and one of an older release. It has not read its record yet. */
function node(disk?: World['disk'], clusterId = 'one', durability: 'fsync' | 'os' = 'fsync') {
  const world = new World(disk, { durability })
  world.open()
  const sent: [to: string, message: Message][] = []
  const service = new RegisterService({
    clock: world.timeline.clock,
    guard: world.guard,
    membership: { state: { birth: { clusterId } } as ClusterState },
    peers: { ids: ['a', 'b'] },
    send: (to, message) => sent.push([to, message]),
  })
  const [outcomes, changes]: [string[], string[]] = [[], []]
  service.onChange = (register) =>
    changes.push(
      register
        .map(({ name }) => name)
        .sort()
        .join(''),
    )
  const run = () => world.timeline.run()
  const load = () => {
    service.load()
    run()
  }
  const set = (name: string) =>
    service.set(name, Buffer.from(name), 1_000, (outcome) =>
      outcomes.push(outcome.status === 'ok' ? 'ok' : outcome.code),
    )
  const hear = (message: Message) => service.handlers.registerKnown!('a', message as never)
  const told = () =>
    sent
      .splice(0)
      .map(([to]) => to)
      .join('')
  return { world, service, sent, outcomes, changes, run, load, set, hear, told }
}

function messageWith(...names: string[]): Message {
  const { load, set, sent } = node()
  load()
  for (const name of names) set(name)
  return sent.at(-1)![1]
}

test('an entry is told at once, answered when saved, and read again only in the same cluster', (t) => {
  const { world, service, load, set, run, told, outcomes } = node()
  load()
  set('x')
  t.deepEqual([told(), outcomes, service.isSaved], ['ab', [], false])
  run()
  t.deepEqual([outcomes, service.isSaved], [['ok'], true])
  for (const [clusterId, entries] of [
    ['one', 'x'],
    ['two', ''],
  ]) {
    const restarted = node(world.disk, clusterId)
    restarted.load()
    t.deepEqual(restarted.changes, [entries])
  }
})

test('before its record is read a register takes no entry, and keeps what it hears', (t) => {
  const first = node()
  first.load()
  first.set('x')
  first.run()
  const { world, load, set, hear, run, outcomes, changes } = node(first.world.disk)
  set('z')
  hear(messageWith('y'))
  run()
  t.deepEqual([outcomes, changes], [['NOT_READY'], []])
  load()
  const again = node(world.disk)
  again.load()
  t.deepEqual([changes, again.changes], [['xy'], ['xy']])
})

test('a register answers a peer only if it knows more, and changes only if the peer does', (t) => {
  const { load, hear, told, changes } = node()
  load()
  for (const [names, answered] of [
    ['x', ''],
    ['x', ''],
    ['y', 'a'],
    ['xy', ''],
  ] as const) {
    hear(messageWith(...names))
    t.is(told(), answered)
  }
  t.deepEqual(changes, ['', 'x', 'xy'])
})

test('a register that has entries goes to one member in turn, and to each that connects', (t) => {
  const { service, load, set, told } = node()
  load()
  service.tellAll('a')
  t.is(told(), '')
  set('x')
  told()
  for (const nowMs of [0, 1_999, 2_000, 4_000]) service.tick(nowMs)
  t.is(told(), 'aba')
  for (const peer of ['b', 'joining']) service.peerUp(peer)
  t.is(told(), 'b')
})

test('entries that wait for the disk are bounded, and time out', (t) => {
  const { world, service, load, set, run, outcomes } = node()
  load()
  world.engine.holdBatches = true
  for (let count = 0; count <= limits.registerWrites; count++) set('x')
  run()
  service.waits.expire(999)
  t.deepEqual(outcomes.splice(0), ['OVERLOADED'])
  service.waits.expire(1_000)
  t.deepEqual(outcomes, Array(limits.registerWrites).fill('TIMEOUT'))
})

test('a register is synced also where rows are not', (t) => {
  const { world, load, set, run } = node(undefined, 'one', 'os')
  load()
  set('x')
  run()
  t.regex(world.engine.calls.at(-1)!, /^batch \d+ sync$/)
})
