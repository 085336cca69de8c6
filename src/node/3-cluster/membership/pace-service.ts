/** Sets the operator's pace in the cluster register, and keeps this node's governor at the pace that is in effect. */
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import type { Governor } from '../../../protocol/background/governor.js'
import {
  decodePace,
  encodePace,
  PACE_ENTRY,
  type PaceInEffect,
  paceAt,
  withPace,
} from '../../../protocol/background/pace-setting.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import type { PaceRequest, PaceSet, Recorded } from '../../1-base/api/administration.js'
import type { Failure } from '../../1-base/api/requests.js'
import type { Service } from '../../1-base/service.js'
import type { RegisterService } from './register-service.js'

interface PaceServiceDeps {
  readonly clock: Pick<Clock, 'wallMs'>
  readonly log: Pick<Log, 'info'>
  readonly membership: Pick<Membership, 'state'>
  readonly governor: Pick<Governor, 'pace'>
  readonly register: Pick<RegisterService, 'get' | 'set'>
}

export class PaceService implements Service {
  readonly #deps: PaceServiceDeps
  #entry: Uint8Array | undefined
  #setting = decodePace(undefined)

  constructor(deps: PaceServiceDeps) {
    this.#deps = deps
  }

  get inEffect(): PaceInEffect {
    const entry = this.#deps.register.get(PACE_ENTRY)
    if (entry !== this.#entry) this.#setting = decodePace(entry)
    this.#entry = entry
    return paceAt(this.#setting, this.#deps.clock.wallMs())
  }

  set({ pace, forMs, deadlineMs }: PaceRequest, done: (outcome: Recorded | Failure) => void): void {
    const { register, clock } = this.#deps
    const setting = withPace(decodePace(register.get(PACE_ENTRY)), pace, clock.wallMs(), forMs)
    register.set(PACE_ENTRY, encodePace(setting), deadlineMs, done)
    this.tick()
  }

  /** The answer to a request. It has the pace in effect now, which a concurrent request may have set. */
  answerTo(recorded: Recorded): PaceSet {
    return { ...recorded, ...this.inEffect }
  }

  tick(): void {
    const { governor, log } = this.#deps
    const { pace } = this.inEffect
    if (pace === governor.pace) return
    governor.pace = pace
    log.info('pace-changed', { pace })
  }
}
