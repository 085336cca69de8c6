/**
 * A node's life cycle: the one place that decides whether it may serve clients. docs/internals/architecture.md draws it.
 *
 * Events come from the node's start and stop. The three waiting phases end by the node's `LifeFacts`, and each says what
 * it waits for. A node in the phase `serving` still refuses clients while a member objects to it.
 */
import { limits } from '../common/limits.js'

export type Phase =
  /** The storage is being opened. */
  | 'opening'
  /** The directory has no cluster. The node looks for one, or waits to be called by one. */
  | 'joining'
  /** The only member asks its `--join` addresses whether the cluster has grown without this directory. */
  | 'asking'
  /** The directory has lost its list of members, and waits to hear it from one of them. */
  | 'lost'
  /** It tries each member once. Unconnected owners would count as down, and its own clock may be wrong. */
  | 'greeting'
  | 'serving'
  /** It gives up a cluster that it founded by mistake. */
  | 'switching'
  | 'stopping'
  | 'ended'

export type LifeEvent = 'join' | 'ask' | 'lose' | 'greet' | 'serve' | 'switch' | 'stop' | 'end'

const LEAVES = { stop: 'stopping', end: 'ended' } as const
const RUNS = { lose: 'lost', switch: 'switching', ...LEAVES } as const

/** An event that a phase does not list changes nothing. */
export const TRANSITIONS: Readonly<Record<Phase, Partial<Record<LifeEvent, Phase>>>> = {
  opening: { join: 'joining', ask: 'asking', lose: 'lost', greet: 'greeting', ...LEAVES },
  joining: { greet: 'greeting', ...LEAVES },
  asking: { greet: 'greeting', ...RUNS },
  lost: { greet: 'greeting', switch: 'switching', ...LEAVES },
  greeting: { serve: 'serving', ...RUNS },
  serving: RUNS,
  switching: { join: 'joining', ...LEAVES },
  stopping: { end: 'ended' },
  ended: {},
}

/** What a node with a cluster knows of its place in it. */
export interface LifeFacts {
  /** Why a member objects to this process or its directory. */
  readonly objection: string | undefined
  /** It is about to adopt its own removal. */
  readonly isOut: boolean
  /** A member knows no later start of it, or it is the only one. */
  readonly isConfirmed: boolean
  /** It has heard of changes of the members since its start, or since it was found to be an old copy. */
  readonly hasLearnedMembers: boolean
  /** No `--join` address leads to a member of its cluster. */
  readonly hasAskedSeeds: boolean
  /** Each member is unreachable, or is connected and has told its time and its tokens. */
  readonly hasTriedMembers: boolean
  /** It is open only if its cluster has never had a token, and has not heard whether that is so. */
  readonly lacksTokens: boolean
  /** A member last ran a release that this one does not link with. It may still run it. */
  readonly hasUnsupportedMember: boolean
}

const LOST =
  'the membership was lost with other rows; the node waits for a member to call. If none does, start it with --join and the address of a member. If no member is left, read its keys with "rotunda backup --data DIR OUT", and restore them into a new cluster'

const LACKS_TOKENS =
  'no member has told it whether the cluster has API tokens. If none is left to tell, start it with --require-auth, or with --require-auth=false'

export class LifeCycle {
  #phase: Phase = 'opening'
  #sinceMs = 0
  #lacksMembership = false
  #waitsForTokens = false
  #mistake = ''

  get phase(): Phase {
    return this.#phase
  }

  get isOver(): boolean {
    return this.#phase === 'stopping' || this.#phase === 'ended'
  }

  /** True from `asking` or `lost` until `greeting`: the cluster may have members that this node does not know. */
  get lacksMembership(): boolean {
    return this.#lacksMembership
  }

  /** True if only `lacksTokens` keeps the node from serving. */
  get waitsForTokens(): boolean {
    return this.#phase === 'greeting' && this.#waitsForTokens
  }

  /** `mistake` goes with `switch`. */
  on(event: LifeEvent, nowMs: number, mistake = ''): void {
    const next = TRANSITIONS[this.#phase][event]
    if (next === undefined) return
    this.#phase = next
    this.#sinceMs = nowMs
    this.#mistake = mistake
    if (next === 'asking' || next === 'lost') this.#lacksMembership = true
    else if (next === 'greeting') this.#lacksMembership = false
  }

  /** Ends the waits that are over. */
  advance(facts: LifeFacts, nowMs: number): void {
    if (this.#phase === 'asking' && facts.objection === undefined) {
      const isLate = nowMs - this.#sinceMs >= limits.askSeedsMs
      if (isLate || facts.hasAskedSeeds || facts.hasLearnedMembers) this.on('greet', nowMs)
    }
    if (this.#phase === 'lost' && facts.isConfirmed && facts.hasLearnedMembers) this.on('greet', nowMs)
    if (this.#phase === 'greeting') {
      const mayMeetUnsupported = !facts.isConfirmed && facts.hasUnsupportedMember
      const isLate =
        nowMs - this.#sinceMs >= (mayMeetUnsupported ? limits.hearUnsupportedMs : limits.hearMembersMs)
      const hasGreeted = isLate || (facts.isConfirmed && facts.hasTriedMembers)
      this.#waitsForTokens = hasGreeted && facts.lacksTokens
      if (hasGreeted && !facts.lacksTokens) this.on('serve', nowMs)
    }
  }

  /** Why the node must not serve clients now; undefined if it may. `facts` is undefined while it has no cluster. */
  refusal(facts: LifeFacts | undefined): string | undefined {
    if (this.isOver) return 'the node is stopping'
    if (this.#phase === 'switching') return this.#mistake
    if (facts === undefined || this.#phase === 'opening' || this.#phase === 'joining')
      return 'the node is starting'
    const { objection } = facts
    if (objection !== undefined) return objection
    if (this.#phase === 'lost') return LOST
    if (this.#phase === 'asking')
      return `it is the only member that it knows, and asks its --join addresses for others, for up to ${limits.askSeedsMs / 1_000} s`
    if (this.waitsForTokens) return LACKS_TOKENS
    const isServing = this.#phase === 'serving' && !facts.isOut
    return isServing ? undefined : 'the other members have not been reached yet'
  }
}

/** What a start has found in the directory. */
export interface Found {
  /** The records of its identity and of its membership. */
  readonly records: 'both' | 'not both' | 'damaged'
  readonly hasRows: boolean
  /** Its node has been a member, and the database has lost that. */
  readonly wasEmptied: boolean
  readonly wantsToJoin: boolean
  /** A cluster may know this node from before it lost its directory. */
  readonly mayBeKnown: boolean
}

/**
 * A directory that is unreadable or has lost its identity never starts as if it were new. A node that may be known
 * joins even without addresses: its members may call, and otherwise it founds a cluster later (joining/bootstrap.ts).
 */
export function decideStart(found: Found): 'resume' | 'join' | 'found' | 'no identity' | 'no database' {
  if (found.records === 'both') return 'resume'
  if (found.records === 'damaged' || found.hasRows) return 'no identity'
  if (found.wantsToJoin) return 'join'
  if (found.wasEmptied) return 'no database'
  return found.mayBeKnown ? 'join' : 'found'
}

/** What a directory with a cluster says of itself. */
export interface Resumed {
  /** Its membership names another process, present or past. */
  readonly knowsOthers: boolean
  /** Its side file says that it has had peers. */
  readonly wasShared: boolean
  /** An earlier start has found its members lost. */
  readonly hadForgotten: boolean
  readonly hasLostRows: boolean
  /** It is the only member, and `--join` names other addresses. */
  readonly isToldOfOthers: boolean
}

/** The first event of a member's run, and whether its replica must be refilled. A sole member has no source for that. */
export function decideResume(resumed: Resumed): { event: 'lose' | 'ask' | 'greet'; isRefilled: boolean } {
  const { knowsOthers, wasShared, hadForgotten, hasLostRows, isToldOfOthers } = resumed
  if (!knowsOthers && (hadForgotten || (hasLostRows && wasShared))) return { event: 'lose', isRefilled: true }
  return { event: isToldOfOthers ? 'ask' : 'greet', isRefilled: hasLostRows && knowsOthers }
}

/**
 * How a node leaves a cluster that it founded by mistake. Its rows are set aside only if that cluster has just formed by
 * itself from a list. Otherwise only an operator can judge their worth.
 */
export function decideSwitch(isEmpty: boolean, hasJustFormed: boolean): 'join' | 'set aside' | 'stop' {
  if (isEmpty) return 'join'
  return hasJustFormed ? 'set aside' : 'stop'
}
