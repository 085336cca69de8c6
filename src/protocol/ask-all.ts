/** Asks some members one question each, and gathers their answers until all have answered or cannot be expected to. */
import type { Message } from '../wire/messages.js'
import type { Effect, Input, StateMachine } from './effects.js'

/** By member. */
export type Answers<Type extends Message['type']> = ReadonlyMap<string, Message & { readonly type: Type }>

export interface Asking<Type extends Message['type']> {
  readonly members: readonly string[]
  question(id: number, member: string): Message
  readonly answerTypes: readonly Type[]
  readonly deadlineMs: number
  /** Ends it early. It is asked after each answer or loss of a member, and often from `patientUntilMs` on. */
  isEnough?(answers: Answers<Type>, awaited: readonly string[], nowMs: number): boolean
  readonly patientUntilMs?: number
  /** Asked too, if the answers are not enough at `patientUntilMs` or when no more can come. */
  readonly reserves?: readonly string[]
}

type Outcome<Type extends Message['type']> = { status: 'ok'; answers: Answers<Type>; isLate: boolean }

export class AskAll<Type extends Message['type']> implements StateMachine<Outcome<Type>> {
  readonly id: number
  readonly deadlineMs: number
  readonly lateMs: number
  readonly #asking: Asking<Type>
  readonly #reserves: string[]
  readonly #asked = new Set<string>()
  readonly #awaited = new Set<string>()
  readonly #answers = new Map<string, Message & { type: Type }>()

  constructor(id: number, asking: Asking<Type>) {
    this.id = id
    this.deadlineMs = asking.deadlineMs
    this.lateMs = asking.patientUntilMs ?? Number.POSITIVE_INFINITY
    this.#asking = asking
    this.#reserves = [...(asking.reserves ?? [])]
  }

  start(nowMs: number, out: Effect<Outcome<Type>>[]): void {
    this.#ask(this.#asking.members, out)
    this.step({ kind: 'late' }, nowMs, out)
  }

  step(input: Input, nowMs: number, out: Effect<Outcome<Type>>[]): void {
    const { answerTypes, isEnough } = this.#asking
    if ('to' in input && !this.#awaited.delete(input.to)) return
    if (input.kind === 'answer') {
      const message = input.message as Message & { type: Type }
      if (!answerTypes.includes(message.type) || !this.#asked.has(input.from)) return
      this.#awaited.delete(input.from)
      this.#answers.set(input.from, message)
    }
    if (isEnough?.(this.#answers, [...this.#awaited], nowMs)) return this.#end(false, out)
    if (this.#awaited.size === 0 || nowMs >= this.lateMs) this.#ask(this.#reserves.splice(0), out)
    if (this.#awaited.size === 0) this.#end(false, out)
  }

  expire(_nowMs: number, out: Effect<Outcome<Type>>[]): void {
    this.#end(true, out)
  }

  #ask(members: readonly string[], out: Effect<Outcome<Type>>[]): void {
    for (const to of members) {
      this.#asked.add(to)
      this.#awaited.add(to)
      out.push({ kind: 'send', conversation: this.id, to, message: this.#asking.question(this.id, to) })
    }
  }

  #end(isLate: boolean, out: Effect<Outcome<Type>>[]): void {
    const outcome = { status: 'ok', answers: new Map(this.#answers), isLate } as const
    out.push({ kind: 'done', conversation: this.id, outcome }, { kind: 'close', conversation: this.id })
  }
}
