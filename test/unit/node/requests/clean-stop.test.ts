/** A clean stop of an owner, beside writes that other nodes forward to it. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { Failure, Written } from '../../../../src/node/1-base/api/requests.js'
import { PING } from '../../../../src/node/2-local/peers/peers.js'
import { partitionOfKey } from '../../../generated/sim/check/final-check.js'
import { inFullRun } from '../../../support/full-run.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const KEY = 'k'
const WRITE = { bucket: BUCKET, key: Buffer.from(KEY), operation: undefined, returnObject: false }
const PUT = { kind: 'put', value: Buffer.from('v'), attributes: NO_ATTRIBUTES, context: undefined } as const
const CHANGE = { change: { increment: { visits: 1 } }, maxValueBytes: limits.valueBytes, isOrdered: true }

/** `owner` is the key's first owner, and `sender` is no owner. */
function world(oneWayMs: number) {
  const cluster = ScriptedCluster.inSites('abcd', oneWayMs, { partitions: 8 })
  const { owners, members, partitions } = cluster.hosts[0]!.node!.ring()
  const partition = partitionOfKey(Buffer.from(BUCKET).toString('latin1'), KEY, partitions)
  const listed = owners[partition]!.map((index) => members[index]!)
  const owner = cluster.hosts.find(({ name }) => name === listed[0]!.name)!
  const sender = cluster.hosts.find((host) => listed.every(({ name }) => name !== host.name))!
  /** Returns a function that waits for the outcome. */
  const send = (kind: 'put' | 'change') => {
    let outcome: string | undefined
    const done = (answer: Written | Failure) => {
      outcome = answer.status === 'ok' ? 'ok' : `${answer.code}: ${answer.message}`
    }
    const write = { ...WRITE, wallMs: sender.timeMs(), deadlineMs: sender.clock.monotonicMs() + 5_000 }
    sender.process!.enter('request', () => {
      if (kind === 'put') sender.node!.write({ ...write, ...PUT, preferred: listed[0]!.id }, done)
      else sender.node!.changeDocument({ ...write, ...CHANGE }, done)
    })
    return () => {
      cluster.until('answered', () => outcome !== undefined)
      return outcome
    }
  }
  const stop = () => owner.stop(() => {})
  const stopped = (withinMs?: number) => cluster.until('stopped', () => owner.state === 'off', withinMs)
  return { cluster, owner, sender, send, stop, stopped }
}

test('a clean stop leaves no forwarded write in doubt, however far its sender is', (t) => {
  for (const oneWayMs of [...inFullRun(1, 80), 300])
    for (const kind of ['put', 'change'] as const) {
      const { cluster, owner, send, stop, stopped } = world(oneWayMs)
      for (const isOffered of [false, true])
        for (const share of [0, 0.5, 0.9, 1.5]) {
          // A write is offered first to a peer that has been silent for a second.
          cluster.filter((_, from) => isOffered && from === owner)
          cluster.wait(isOffered ? 1_050 : 0)
          cluster.filter()
          stop()
          cluster.wait(share * oneWayMs)
          t.is(send(kind)(), 'ok', JSON.stringify({ oneWayMs, kind, isOffered, share }))
          stopped()
          cluster.start([owner])
          cluster.settle()
        }
    }
})

test('a clean stop waits for a peer that stalls, and not for one that hangs', (t) => {
  const stalling = world(1)
  stalling.sender.pause()
  const outcome = stalling.send('change')
  stalling.stop()
  stalling.cluster.wait(600)
  stalling.sender.resume()
  t.is(outcome(), 'ok')
  stalling.stopped(300)

  const hanging = world(1)
  hanging.sender.pause()
  hanging.stop()
  hanging.stopped(3_000)
})

test('a clean stop is announced to a peer that connects meanwhile', (t) => {
  const { cluster, owner, sender, stop, stopped } = world(1)
  const told = new Set()
  cluster.kill([sender])
  cluster.wait(100)
  cluster.filter(({ type }, from, to) => {
    if (from === owner && type === 'forwardWriteDone') told.add(to)
    return false
  })
  // The stop waits for this one.
  cluster.hosts.find((host) => host !== owner && host !== sender)!.pause()
  stop()
  cluster.start([sender])
  stopped()
  t.true(told.has(sender))
})

test('a clean stop does not take the answer to an earlier ping for its own', (t) => {
  const { cluster, owner, sender, stop, stopped } = world(1)
  const pongs: (() => void)[] = []
  cluster.filter(({ type, id }, from, to, send) => {
    const isHeld = from === sender && to === owner && type === 'pong' && id === PING.roundTrip
    if (isHeld) pongs.push(send)
    return isHeld
  })
  owner.pause()
  cluster.wait(1_100)
  owner.resume()
  cluster.wait(100)
  stop()
  for (const ping of ['after the pause', 'after the notice', 'before the close']) {
    cluster.wait(400)
    t.not(owner.state, 'off', `the ping ${ping} is unanswered`)
    pongs.shift()!()
  }
  stopped(400)
})

test('a node that has left stops without waiting for pings', (t) => {
  const { cluster, owner, sender, stop, stopped } = world(1)
  let ending: string | undefined
  // The simulated host would end at once. A real process stops its node first.
  owner.node!.supervisor.onFatal = ({ kind }) => {
    ending = kind
  }
  cluster.ask(sender, (node, deadlineMs, done) =>
    node.change({ kind: 'leave', member: owner.name, force: false, deadlineMs }, done),
  )
  cluster.until('left', () => ending !== undefined)
  t.is(ending, 'left')
  t.like(cluster.linesOf('must-stop'), [{ level: 'info' }])
  stop()
  stopped(300)
})
