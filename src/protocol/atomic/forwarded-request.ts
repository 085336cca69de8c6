/**
 * Decides what becomes of an atomic request that this node has forwarded to an owner. A write with a ticket may be in
 * doubt: its owner has failed, or is overdue. Then an *inquiry* asks the key whether it was applied (receipts.ts), and
 * it is sent again if not. An overdue owner may only be slow, so it is still listened to. The first certain answer counts.
 */
import type { Failure } from '../../common/errors.js'
import type { Unreached } from '../coordinator/forward.js'

/** An owner's refusal of a ticket. Only the forwarder sees it. */
export const FENCED: Failure = { status: 'error', code: 'REPEAT_TOO_LATE', begun: false }

/** All but `wait` and `inquire` end the machine, and free its ticket. */
export type NextStep<Done> =
  | { readonly kind: 'wait' | 'inquire' | 'run-here' | 'forward-without-ticket' }
  | { readonly kind: 'answer'; readonly outcome: Done | Failure }
  /** `failure`: the first attempt may have been applied, so this stands for any failure of the second. */
  | { readonly kind: 'send-again'; readonly failure?: Failure }

const WAIT = { kind: 'wait' } as const

export class ForwardedRequest<Done extends { readonly status: 'ok'; readonly result: string }> {
  readonly #request: { readonly hasTicket: boolean; readonly isLock: boolean; readonly deadlineMs: number }
  /** What is under way: the forward, an inquiry after its failure, or both. */
  #state: 'forward' | 'inquiry' | 'both' | 'ended' = 'forward'
  /** How the forward has failed, while an inquiry is under way. */
  #failure: Failure | Unreached | undefined

  constructor(request: { hasTicket: boolean; isLock: boolean; deadlineMs: number }) {
    this.#request = request
  }

  /** `give-up`: the forward is to treat its owner as silent. A lock's step may be made twice, so its first answer is not needed. */
  overdue(mayBeApplied: boolean): 'give-up' | 'inquire' | 'wait' {
    const { hasTicket, isLock } = this.#request
    if (!mayBeApplied || (hasTicket && isLock)) return 'give-up'
    if (hasTicket) this.#state = 'both'
    return hasTicket ? 'inquire' : 'wait'
  }

  forwardEnded(outcome: Done | Failure | Unreached, nowMs: number): NextStep<Done> {
    if (this.#state === 'ended') return WAIT
    if (outcome.status === 'ok') return this.#end({ kind: 'answer', outcome })
    this.#failure = outcome
    if (this.#state === 'both') return WAIT
    if (outcome.status === 'unreached' || isCutOff(outcome)) return this.#end({ kind: 'run-here' })
    const { hasTicket, deadlineMs } = this.#request
    if (hasTicket && outcome.code === FENCED.code) return this.#end({ kind: 'forward-without-ticket' })
    if (!hasTicket || !isInDoubt(outcome) || nowMs >= deadlineMs)
      return this.#end({ kind: 'answer', outcome })
    this.#state = 'inquiry'
    return { kind: 'inquire' }
  }

  /** The result `read` means that the write was not applied, and never will be. */
  inquiryEnded(outcome: Done | Failure, nowMs: number): NextStep<Done> {
    if (this.#state === 'ended') return WAIT
    if (outcome.status === 'ok')
      return this.#end(outcome.result === 'read' ? { kind: 'send-again' } : { kind: 'answer', outcome })
    if (this.#state === 'both') {
      this.#state = 'forward'
      return this.#failure === undefined ? WAIT : this.forwardEnded(this.#failure, nowMs)
    }
    const [failure, { isLock, deadlineMs }] = [this.#failure as Failure, this.#request]
    // The result of a lock's step is often too large for a receipt.
    const mayRepeat = isLock && outcome.code === 'TIMEOUT' && nowMs < deadlineMs
    return this.#end(mayRepeat ? { kind: 'send-again', failure } : { kind: 'answer', outcome: failure })
  }

  #end(step: NextStep<Done>): NextStep<Done> {
    this.#state = 'ended'
    return step
  }
}

/** True if the owner may have applied the write, and has lost its connections or its majority. */
function isInDoubt({ code, begun }: Failure): boolean {
  return begun !== false && (code === 'TIMEOUT' || code === 'QUORUM_UNMET')
}

/** True if the owner lacked a majority before it proposed anything. This node may reach more. */
function isCutOff({ code, begun }: Failure): boolean {
  return code === 'QUORUM_UNMET' && begun === false
}
