/** Performs what state machines ask of the hint store, and hands each result to the one that waits for it. */
import { rowObject } from '../../../kernel/index.js'
import type { Effect, Input, LocalFault } from '../../../protocol/effects.js'
import type { HintEffect } from '../../../protocol/hints/hint-queues.js'
import { isNodeId } from '../../../protocol/hints/record.js'
import type { Conversations } from '../peers/conversations.js'
import type { Hints } from './hints.js'

const NOTHING = new Uint8Array(0)
const LOCAL = { peer: '', messageId: 0 } as const

interface OwnRow {
  readonly object: Uint8Array | undefined
  readonly known: boolean
  readonly isDamaged?: true
}

export interface HintEffectsDeps {
  readonly replica: {
    readonly hints: Hints
    readOwn(rowKey: Uint8Array, done: (row: OwnRow) => void, isWanted: undefined, lane: 'job'): void
  }
  readonly conversations: Conversations
  /** Gives an input to the conversation with this id. */
  route(conversation: number, input: Input): void
  /** Answers the peer that sent a hint. */
  stored(peer: string, messageId: number, fault: LocalFault | 'refused' | undefined): void
  /** Tells tombstone GC that its removal of expired values has ended. */
  expired(ticket: number): void
}

export class HintEffects {
  readonly #deps: HintEffectsDeps

  constructor(deps: HintEffectsDeps) {
    this.#deps = deps
  }

  /** A spare hint (no conversation awaits it) counts towards no quorum, and is dropped when space is short. */
  store(effect: Effect & { kind: 'write' | 'merge' }, targets: readonly string[]): void {
    const { hints } = this.#deps.replica
    const { conversation, rowKey } = effect
    const object = effect.kind === 'merge' ? effect.object : effect.write.value
    // A write mostly replaces its base. If both stay, the key's queue finds that out.
    const bytes = Math.max(object.length, effect.kind === 'write' ? (effect.base?.length ?? 0) : 0)
    const isSpare = conversation === 0
    const fault = targets.every(isNodeId) ? hints.refusal(rowKey.length + bytes, isSpare) : 'unavailable'
    if (fault !== undefined) this.#deps.route(conversation, { kind: 'committed', fault })
    else if (effect.kind === 'write') {
      const { write, context, base } = effect
      const basis = base && ({ kind: 'keep', conversation: 0, ...LOCAL, object: base, targets } as const)
      if (basis !== undefined) hints.submit(rowKey, basis)
      hints.submit(rowKey, { kind: 'write', conversation, write, context, targets, basis })
    } else hints.submit(rowKey, { kind: 'keep', conversation, ...LOCAL, object, targets })
  }

  /** An owner's hint is small but stands for its whole row, so the size of a replay is known only here. */
  read(effect: Effect & { kind: 'read-hint' }): void {
    const { replica, conversations, route } = this.#deps
    const { conversation, rowKey, target } = effect
    const tell = (found: 'held' | 'gone' | 'unknown', object: Uint8Array, number: number) => {
      if (conversations.mayHold(conversation, 'hints', object.length, () => this.read(effect)))
        route(conversation, { kind: 'hint', found, object, number })
    }
    replica.hints.read(rowKey, (record) => {
      if (record === 'unreadable') tell('unknown', NOTHING, 0)
      else if (record === 'damaged' || record?.targets.includes(target) !== true) tell('gone', NOTHING, 0)
      else if (record.row.length > 0) tell('held', rowObject(record.row), record.number)
      else {
        const take = ({ object, known, isDamaged }: OwnRow): void => {
          if (object !== undefined) tell('held', object, record.number)
          else tell(known || isDamaged ? 'gone' : 'unknown', NOTHING, record.number)
        }
        replica.readOwn(rowKey, take, undefined, 'job')
      }
    })
  }

  release({ conversation, rowKey, target, number }: Effect & { kind: 'release' }): void {
    this.#deps.replica.hints.submit(rowKey, { kind: 'release', conversation, target, number })
  }

  /** Passes on that the store has applied or committed an operation. */
  report(effect: Exclude<HintEffect, { kind: 'read-record' }>): void {
    const { route, stored, expired } = this.#deps
    if (effect.kind === 'applied') {
      const { code, object, actor } = effect
      return route(effect.operation.conversation, { kind: 'applied', code, object, actor })
    }
    const { operation, fault } = effect
    if (operation.kind === 'expire') expired(operation.ticket)
    else if (operation.kind === 'keep' && operation.done !== undefined) operation.done(fault)
    else if (operation.kind === 'keep' && operation.peer !== '')
      stored(operation.peer, operation.messageId, fault)
    else
      route(operation.conversation, { kind: 'committed', fault: fault === 'refused' ? 'unavailable' : fault })
  }
}
