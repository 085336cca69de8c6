/** The lasting faults of the test of verdicts, confined to one member, and some that come and go. */
import type { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import { FAULTS } from '../sim/faults.js'
import type { SimHost } from '../sim/host.js'
import type { Prng } from '../sim/prng.js'
import { FLOOR_BYTES, lasting } from '../verdicts/states.js'
import { CLIENTS, type Delay } from './client-network.js'

export interface Patient {
  readonly cluster: ScriptedCluster
  readonly host: SimHost
  readonly healthy: readonly SimHost[]
  readonly prng: Prng
  /** When the fault ends. */
  readonly untilMs: number
  /** Gets the times in which its process stands still. */
  readonly pauses: Delay[]
}

/** May return details for the report. */
type Sickness = (patient: Patient) => unknown
type Links = (patient: Patient) => (readonly [string, string])[]

const addressOf = ({ identity }: SimHost) => identity.peerAddress
const between = (host: SimHost, others: readonly string[]) =>
  others.flatMap((other) => [[addressOf(host), other] as const, [other, addressOf(host)] as const])

const toPeers: Links = ({ cluster, host }) =>
  between(host, cluster.hosts.filter((other) => other !== host).map(addressOf))
const toAll: Links = (patient) => [...toPeers(patient), ...between(patient.host, [CLIENTS])]
const toHealthy: Links = ({ host, healthy }) => between(host, healthy.map(addressOf))
const toOne: Links = (patient) => toHealthy(patient).slice(0, 2)
const oneWay: Links = (patient) => {
  const end = patient.prng.below(2)
  return patient.prng
    .pick([toPeers, toOne])(patient)
    .filter((link) => link[end] === addressOf(patient.host))
}

function cut(links: Links) {
  return (patient: Patient, isCut = true): void => {
    for (const link of links(patient)) patient.cluster.fabric.setCut(...link, isCut)
  }
}

function delay(links: Links, ms: number): Sickness {
  return (patient) => {
    for (const link of links(patient)) patient.cluster.fabric.setClog(...link, ms)
  }
}

function loss(dropChance: number): Sickness {
  return (patient) => {
    const { fabric } = patient.cluster
    for (const link of toAll(patient))
      fabric.link(...link).linkProfile = { ...fabric.sizes.linkProfile, dropChance }
  }
}

function recurring(
  sickMs: number,
  wellMs: number,
  set: (patient: Patient, isSick: boolean) => void,
): Sickness {
  return (patient) => {
    const { cluster, prng, untilMs } = patient
    for (let ms = 0, isSick = true; cluster.timeline.nowMs + ms < untilMs; isSick = !isSick) {
      const fromMs = cluster.timeline.nowMs + ms
      cluster.timeline.after(ms, 'sickness', () => set(patient, isSick))
      ms += (isSick ? sickMs : wellMs) * prng.between(0.8, 1.2)
      if (isSick && set === pause)
        patient.pauses.push({ address: addressOf(patient.host), fromMs, toMs: cluster.timeline.nowMs + ms })
    }
  }
}

const pause = ({ host }: Patient, isSick: boolean) => (isSick ? host.pause() : host.resume())
const leftMs = ({ cluster, untilMs }: Patient) => Math.max(0, untilMs - cluster.timeline.nowMs)

const OF_VERDICTS = FAULTS.map((fault): [string, Sickness] => [
  fault,
  (patient) => {
    const details = lasting(fault)({ ...patient, link: toOne(patient)[0]! }, fault)
    // A sync that has begun cannot be hurried when the fault ends.
    patient.host.disk.slowSyncMs = Math.min(patient.host.disk.slowSyncMs, leftMs(patient))
    return details
  },
])

export const SICKNESSES: Readonly<Record<string, Sickness>> = {
  ...Object.fromEntries(OF_VERDICTS),
  // As the test of verdicts plays these, they could strike the healthy members, or never end.
  blackout: (patient) => {
    cut(toAll)(patient)
    patient.host.crash(true)
  },
  'partition-single': cut(toPeers),
  'partition-halves': cut(toHealthy),
  'partition-bridge': cut(toOne),
  'partition-ring': cut((patient) => toHealthy(patient).slice(2)),
  'partition-one-way': cut(oneWay),
  flapping: recurring(3_000, 3_000, cut(toAll)),
  reset: recurring(200, 300, (patient, isSick) => {
    cut(toOne)(patient, isSick)
    if (!isSick) patient.cluster.fabric.reset(...toOne(patient)[0]!, 'connection reset')
  }),
  pause: recurring(3_000, 3_000, pause),
  'short-pauses': recurring(600, 200, pause),
  'crash-loop': recurring(1_000, 3_000, ({ cluster, host }, isSick) => {
    if (isSick) host.crash(false)
    else if (host.state === 'off') cluster.start([host])
  }),
  starved: ({ host }) => (host.clock.lateMs = 200),
  'loss-5': loss(0.05),
  'loss-30': loss(0.3),
  'delay-100': delay(toAll, 100),
  'delay-400': delay(toAll, 400),
  'peer-delay-100': delay(toPeers, 100),
  'peer-delay-400': delay(toPeers, 400),
  'peer-delay-1500': delay(toPeers, 1_500),
  'nearly-full': ({ host }) => (host.disk.sizeBytes = FLOOR_BYTES),
  'disk-100': ({ host }) => (host.disk.slowMs = 100),
  'disk-900': ({ host }) => (host.disk.slowMs = 900),
  'hung-disk': (patient) => void Object.assign(patient.host.disk, { slowMs: leftMs(patient) }),
  'hung-reads': (patient) => {
    patient.host.disk.holdRead = (tell) => patient.cluster.timeline.after(leftMs(patient), 'sickness', tell)
  },
}

/** Call it before the faults. The function that it returns ends them. */
export function cureOf(patient: Patient): () => void {
  const { cluster, host } = patient
  const { sizeBytes, full, ioErrors, slowMs, slowSyncMs, lateReadMs, holdRead } = host.disk
  const { lateMs } = host.clock
  return () => {
    Object.assign(host.disk, { sizeBytes, full, ioErrors, slowMs, slowSyncMs, lateReadMs, holdRead })
    host.clock.lateMs = lateMs
    host.clock.setRate(1)
    loss(0)(patient)
    cluster.fabric.healAll()
    cluster.filter()
    if (host.state === 'stopping') host.crash(false)
    if (host.state === 'off') cluster.start([host])
    else host.resume()
  }
}
