/** Fuzzes the membership state, as gossiped and stored. */

import { deepStrictEqual } from 'node:assert'
import { WireError } from '../../../../src/formats/bytes.js'
import { decodeRestarts, encodeRestarts } from '../../../../src/node/1-base/records.js'
import { decodePace, encodePace } from '../../../../src/protocol/background/pace-setting.js'
import { decodeProgressRecord, encodeProgressRecord } from '../../../../src/protocol/identity/rollback.js'
import { decodeDiskLosses, encodeDiskLosses } from '../../../../src/protocol/losses/disk-losses.js'
import { decodeLosses, encodeLosses } from '../../../../src/protocol/losses/losses.js'
import {
  decodeDelta,
  decodeSummary,
  encodeDelta,
  encodeSummary,
  rumour,
  summaryOf,
} from '../../../../src/protocol/membership/gossip.js'
import { CLUSTER_REGISTER } from '../../../../src/protocol/membership/register.js'
import { decodeState, encodeState } from '../../../../src/protocol/membership/state-codec.js'
import { decodeTokens, encodeTokens } from '../../../../src/protocol/tokens/tokens.js'
import { MovingCluster } from '../../../support/model/moving-cluster.js'
import { Prng } from '../../sim/prng.js'
import { roundTrip, type Target } from '../target.js'

const { decode: decodeRegister, encode: encodeRegister } = CLUSTER_REGISTER

/** States of small clusters with joins, leaves and partition transfers, each with an earlier state of the same cluster. */
function histories() {
  return Array.from({ length: 12 }, (_, number) => {
    const prng = new Prng(`seed ${number}`)
    const cluster = new MovingCluster(
      1 + (number % 4),
      1 + (number % 3),
      (below) => prng.below(below),
      number % 2 === 0,
    )
    const state = () => cluster.nodes[prng.below(cluster.nodes.length)]!.state
    const before = state()
    for (let step = 0; step < number * 8; step++) cluster.step()
    return { before, after: state() }
  })
}

const states: Target = {
  name: 'states',
  seeds: () => histories().flatMap(({ before, after }) => [encodeState(before), encodeState(after)]),
  run: (bytes) => roundTrip(bytes, decodeState, encodeState, WireError),
  mostBytes: 4096,
}

const news: Target = {
  name: 'news',
  seeds: () => histories().map(({ before, after }) => encodeDelta(rumour(before, after))),
  run: (bytes) => roundTrip(bytes, decodeDelta, encodeDelta, WireError),
  mostBytes: 4096,
}

const summaries: Target = {
  name: 'summaries',
  seeds: () => histories().map(({ after }) => encodeSummary(summaryOf(after))),
  run: (bytes) => roundTrip(bytes, decodeSummary, encodeSummary, WireError),
}

const tokens: Target = {
  name: 'tokens',
  seeds: () => [
    encodeTokens([
      {
        hash: '1'.repeat(64),
        name: 'shop',
        madeMs: 1,
        endsMs: 0,
        revoked: false,
        grants: [{ scope: 'read', prefix: 'é' }],
      },
      { hash: '2'.repeat(64), name: '', madeMs: 0, endsMs: 9, revoked: true, grants: [] },
    ]),
  ],
  run: (bytes) => roundTrip(bytes, decodeTokens, encodeTokens, WireError),
}

const losses: Target = {
  name: 'losses',
  seeds: () => [encodeLosses([{ member: 'a'.repeat(32), partitions: 26, of: 256, acknowledged: false }])],
  run: (bytes) => roundTrip(bytes, decodeLosses, encodeLosses, WireError),
}

const progress: Target = {
  name: 'progress',
  seeds: () => [
    encodeProgressRecord({
      members: new Map([['a'.repeat(32), { since: 1, rounds: 7, boot: 3, commit: 900 }]]),
      starts: [{ boot: 3, commit: 412 }],
    }),
  ],
  run: (bytes) => roundTrip(bytes, decodeProgressRecord, encodeProgressRecord, WireError),
}

const diskLosses: Target = {
  name: 'disk-losses',
  seeds: () => {
    const [by, members] = ['a'.repeat(32), ['b'.repeat(32)]]
    return [
      encodeDiskLosses([
        { by, atMs: 5, cause: 'damage', partitions: [0, 9], of: 16, members, acknowledged: true },
      ]),
    ]
  },
  run: (bytes) => roundTrip(bytes, decodeDiskLosses, encodeDiskLosses, WireError),
}

const restarts: Target = {
  name: 'restarts',
  seeds: () => [
    encodeRestarts([
      { atMs: 1, crashed: true },
      { atMs: 2 ** 40, crashed: false },
    ]),
  ],
  run: (bytes) => roundTrip(bytes, decodeRestarts, encodeRestarts, WireError),
}

const URGENT = encodePace({ lasting: 'gentle', timed: 'urgent', setMs: 2 ** 40, forMs: 7_200_000 })

const register: Target = {
  name: 'register',
  seeds: () => [
    encodeRegister([
      { name: 'later', stamp: 1, value: new Uint8Array(0) },
      { name: 'pace', stamp: 2 ** 40, value: URGENT },
    ]),
  ],
  run: (bytes) => roundTrip(bytes, decodeRegister, encodeRegister, WireError),
}

/** Any bytes are a setting, which its own encoding keeps. */
const pace: Target = {
  name: 'pace',
  seeds: () => [URGENT],
  run(bytes) {
    const setting = decodePace(bytes)
    deepStrictEqual(decodePace(encodePace(setting)), setting)
  },
}

export const MEMBERSHIP: readonly Target[] = [
  states,
  news,
  summaries,
  tokens,
  losses,
  diskLosses,
  progress,
  restarts,
  register,
  pace,
]
