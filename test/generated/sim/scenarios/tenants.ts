import type { ClientWorld } from '../caller.js'
import type { RunUntil } from '../final-phase.js'
import type { SimHost } from '../host.js'
import type { Prng } from '../prng.js'
import { ScenarioScheduler } from './scheduler.js'

const TIMEOUT_MS = 5_000
const SPREAD_MS = 60_000
/** Tenants that come at the same moment. */
const WAVE = 20

interface Tenant {
  readonly bucket: Buffer
  readonly host: SimHost
  readonly process: SimHost['process']
  /** Its time to live after its last step, undefined if that was a drop. */
  readonly ttlMs: number | undefined
  /** `alone`: no second member has confirmed a step. Unset until the last step is answered. */
  ended?: 'confirmed' | 'alone'
}

export class TenantScenario {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #scheduler: ScenarioScheduler
  readonly #tenants: Tenant[] = []

  constructor(deps: ClientWorld, prng: Prng) {
    this.#deps = deps
    this.#prng = prng
    this.#scheduler = new ScenarioScheduler(deps.world.timeline, 'tenants')
  }

  start(): void {
    const { world } = this.#deps
    for (let count = 0; count < world.config.tenants; count += WAVE)
      this.#scheduler.later(world.sometime(this.#prng), () => {
        for (let one = 0; one < WAVE && world.up().length > 0; one++) this.#come(this.#prng.pick(world.up()))
      })
  }

  stop(): void {
    this.#scheduler.stop()
  }

  /** All steps of a tenant go to one process, so that none is concurrent with another. */
  #come(host: SimHost): void {
    const number = this.#tenants.length
    const steps = [number + 1_000, this.#prng.chance(0.85) ? undefined : number + 2_000]
    const tenant: Tenant = {
      bucket: Buffer.from(`tenant${number}`),
      host,
      process: host.process,
      ttlMs: steps[1],
    }
    this.#tenants.push(tenant)
    const step = (at: number, isAlone: boolean): void => {
      const { process, node, clock } = host
      if (process !== tenant.process) return
      const properties = steps[at] === undefined ? undefined : { ttlMs: steps[at] }
      const request = { bucket: tenant.bucket, properties, deadlineMs: clock.monotonicMs() + TIMEOUT_MS }
      process?.enter('bucket', () =>
        node?.setBucket(request, (outcome) => {
          if (outcome.status !== 'ok') return
          const hasWarned = isAlone || outcome.warning !== undefined
          if (at === 0) this.#scheduler.later(this.#prng.between(0, 500), () => step(1, hasWarned))
          else tenant.ended = hasWarned ? 'alone' : 'confirmed'
        }),
      )
    }
    step(0, false)
  }

  /** Every member must show the last step of each tenant, unless that was known only to a node that has failed since. */
  judge(runUntil: RunUntil): void {
    const { world, violations } = this.#deps
    const isKept = ({ ended, host, process }: Tenant) =>
      ended === 'confirmed' ||
      (ended === 'alone' &&
        host.process === process &&
        world.hosts.includes(host) &&
        world.deadHosts.goneSinceMs(host) === undefined)
    const judged = this.#tenants.filter(isKept)
    const fault = (): string | undefined => {
      for (const { name, node } of world.hosts)
        for (const { bucket, ttlMs } of judged) {
          const view = node?.bucket(bucket)
          if (view !== undefined && view.ttlMs !== ttlMs)
            return `${name} has the time to live ${view.ttlMs} for ${bucket}, and not ${ttlMs}`
        }
      return undefined
    }
    if (!runUntil(world.timeline.nowMs + SPREAD_MS, () => fault() === undefined))
      violations.add('properties', fault()!)
  }
}
