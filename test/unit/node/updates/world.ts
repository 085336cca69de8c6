/** A scripted cluster with one key, and the steps of its updates. */
import { md5Hex } from '../../../../src/common/encoding/md5.js'
import { writtenOf } from '../../../../src/common/errors.js'
import { limits } from '../../../../src/common/limits.js'
import type { Failure, Found, QuorumChoice, Written } from '../../../../src/node/1-base/api/requests.js'
import type { NodeOptions } from '../../../../src/node/1-base/options.js'
import type { Change, JsonObject } from '../../../../src/protocol/documents/change.js'
import { versionsOf } from '../../../../src/server/values.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

export const KEY = { bucket: BUCKET, key: Buffer.from('k') }
export const KINDS = ['document', 'plain'] as const
type Kind = (typeof KINDS)[number]
type How = {
  name?: string
  run?: string
  ttlMs?: number
  ageMs?: number
  isRepeat?: boolean
  w?: QuorumChoice
  read?: Found
  withinMs?: number
}

export const said = (outcome: Written | Failure) =>
  outcome.status === 'ok'
    ? 'ok'
    : outcome.numbers?.counted === 0
      ? 'none counted'
      : `${outcome.code}, written: ${writtenOf(outcome)}`

/** Without anti-entropy, so that a copy stays where a test has left it. */
export function world(
  kind: Kind,
  size = 3,
  first: JsonObject | null = { n: 0 },
  options: Partial<NodeOptions> = {},
) {
  const cluster = ScriptedCluster.formed(size, { exchangeEveryMs: 3_600_000, ...options })
  cluster.wait(10_000)
  const timed = (host: SimHost) => ({
    ...KEY,
    wallMs: host.timeMs(),
    returnObject: false,
    operation: undefined,
  })
  const get = (host: SimHost, r: QuorumChoice) =>
    cluster.ask<Found>(host, (node, deadlineMs, done) => node.get({ ...KEY, r, deadlineMs }, done)) as Found
  const change = (host: SimHost, change: Change, more = {}) =>
    cluster.ask<Written>(host, (node, deadlineMs, done) =>
      node.changeDocument(
        { ...timed(host), change, maxValueBytes: limits.valueBytes, deadlineMs, ...more },
        done,
      ),
    )
  const put = (host: SimHost, json: unknown, more = {}) => {
    const value = Buffer.from(JSON.stringify(json))
    const fields = {
      kind: 'put',
      value,
      attributes: NO_ATTRIBUTES,
      context: undefined,
      preferred: '',
    } as const
    return cluster.ask<Written>(host, (node, deadlineMs, done) =>
      node.write({ ...timed(host), ...fields, deadlineMs, ...more }, done),
    )
  }
  const update = (host: SimHost, to: JsonObject, how: How = {}) => {
    const { live, context } = versionsOf((how.read ?? get(host, 1)).object)
    const { name, w, isRepeat, withinMs = 5_000 } = how
    const more = {
      w,
      operationDigest: how.run && Buffer.from(how.run),
      expiryMs: how.ttlMs && host.timeMs() + how.ttlMs,
      operation: name && Buffer.from(name),
      deadlineMs: host.clock.monotonicMs() + withinMs,
    }
    if (kind === 'plain')
      return said(
        put(host, to, {
          ...more,
          context,
          ifUnchanged: true,
          ageMs: isRepeat ? (how.ageMs ?? 1) : undefined,
        }),
      )
    const value = Buffer.from(live[0]?.value ?? '')
    const edit = { from: JSON.parse(`${value}` || '{}'), to, seen: live[0]?.seen, digest: md5Hex(value) }
    return said(
      change(
        host,
        { update: JSON.parse(JSON.stringify(edit)) },
        { ...more, ageMs: isRepeat ? (how.ageMs ?? 1) : undefined },
      ),
    )
  }
  if (first !== null) update(cluster.hosts[0]!, first, { w: 'all' })
  const owners = cluster.hosts.filter(({ disk }) => disk.keys().some((key) => key.startsWith('d')))
  const [a, b, c] = (first === null ? cluster.hosts : owners) as [SimHost, SimHost, SimHost]
  const others = cluster.hosts.filter((host) => ![a, b, c].includes(host))
  const values = (object: Uint8Array | undefined) =>
    versionsOf(object).live.map(({ value }) => JSON.parse(`${Buffer.from(value)}`))
  /** Only `a` stores the update, and is then cut off. */
  const failAtA = (to: JsonObject, how: How = {}) => {
    const read = get(a, 1)
    cluster.filter(({ type }, from) => type === 'replicaWrite' && from === a)
    const outcome = update(a, to, { read, isRepeat: true, withinMs: 500, ...how })
    cluster.cut([a], [b, c, ...others])
    cluster.wait(5_000)
    cluster.filter()
    return outcome
  }
  const heal = () => {
    cluster.cut([a], [b, c, ...others], false)
    cluster.wait(15_000)
    return values(get(b, 'all').object)
  }
  return { cluster, a, b, c, others, get, put, change, update, values, failAtA, heal }
}

export const IN_DOUBT = 'TIMEOUT, written: maybe'
export const STALE = 'STALE_READ, written: no'
