/** Random stories of three clients that are built to conflict on one document, and what a plain object makes of their calls. */
import { isDeepStrictEqual } from 'node:util'
import { type Bucket, type Documents, SKIP } from '../../../src/client/node.js'
import type { Prng } from '../../generated/sim/prng.js'

export interface Ticket {
  name?: string
  n?: number
  list?: string[] | null
  status?: string
  due?: string
  /** Computed from `status` and `due`. */
  queue?: string
  owner?: string
  /** A backfill turns it into lower case. */
  email?: string
  /** The backfill's schema knows no value of it, and reads each as `free`. */
  plan?: string
}

type State = Ticket | undefined

export interface Call {
  readonly kind: string
  readonly id: string
  /** An update awaits `meanwhile` in its function, and a migration in its schema. Resolves with the answer. */
  send(
    tickets: Documents<Ticket>,
    key: string,
    more: { plain: Bucket<Ticket>; tidying: Documents<Ticket>; meanwhile(): unknown },
  ): Promise<unknown>
  model(state: State): [next: State, answer?: unknown]
  answer?: unknown
}

export interface Story {
  /** The other clients run beside the update, and not between its read and its write. */
  readonly isRace: boolean
  readonly hasSchema: boolean
  readonly begin: Call
  readonly update: Call
  readonly others: readonly (readonly Call[])[]
}

export function filed(ticket: Ticket): Ticket {
  return (ticket.status ?? ticket.due) ? { ...ticket, queue: `${ticket.status}/${ticket.due}` } : ticket
}

function tidied(ticket: Ticket): Ticket {
  return ticket.email === undefined ? ticket : { ...ticket, email: ticket.email.toLowerCase() }
}

/** What the schema of a backfill shows. */
export function readForBackfill(ticket: Ticket): Ticket {
  return ticket.plan === undefined ? tidied(ticket) : { ...tidied(ticket), plan: 'free' }
}

type Edit = (ticket: Ticket, id: string) => Ticket | undefined

/** Edits that conflict with each other. Each returns the fields to write, or nothing to skip. */
const TOPICS: readonly Record<string, Edit>[] = [
  {
    append: ({ list }, id) => ({ list: [...(list ?? []), id] }),
    take: ({ list }) => (list?.length ? { list: list.slice(1) } : undefined),
    prepend: ({ list }, id) => ({ list: [id, ...(list ?? [])] }),
    unlist: () => ({ list: null }),
  },
  { count: ({ n = 0 }) => ({ n: n + 1 }), double: ({ n = 1 }) => ({ n: 2 * n }) },
  {
    close: (_, status) => ({ status }),
    postpone: (_, due) => ({ due }),
    claim: ({ owner }, id) => (owner ? undefined : { owner: id }),
  },
  // `writesOf` has the call for `migrate`.
  { migrate: () => ({}), move: (_, id) => ({ email: `${id}@New` }) },
]

function updateBy(
  edit: (ticket: Ticket) => Ticket | undefined,
  hasSchema: boolean,
): Pick<Call, 'send' | 'model'> {
  const edited = (ticket: Ticket = {}) => edit(ticket) && { ...ticket, ...edit(ticket) }
  return {
    async send(tickets, key, { meanwhile }) {
      const { skipped, value } = await tickets.update(key, async (ticket) => {
        await meanwhile()
        const made = edited(ticket)
        return made ? (hasSchema ? made : filed(made)) : SKIP
      })
      return skipped ? 'skipped' : value
    },
    model(state) {
      const made = edited(state)
      return made ? [filed(made), filed(made)] : [state, 'skipped']
    },
  }
}

function writesOf(whole: Ticket): Record<string, Pick<Call, 'send' | 'model'>> {
  const increment = { n: 10 }
  const counted = (state: State) => ({ ...state, n: (state?.n ?? 0) + increment.n })
  return {
    set: { send: async (tickets, key) => void (await tickets.set(key, whole)), model: () => [whole] },
    put: { send: async (_, key, { plain }) => void (await plain.set(key, whole)), model: () => [whole] },
    delete: { send: async (tickets, key) => void (await tickets.delete(key)), model: () => [undefined] },
    increment: {
      send: async (tickets, key) => void (await tickets.change(key, { increment })),
      model: (state) => [counted(state)],
    },
    heartbeat: {
      send: async (tickets, key) => void (await tickets.change(key, { increment }, { create: false })),
      model: (state) => (state ? [counted(state)] : [state, 'NOT_FOUND']),
    },
    migrate: {
      send: async (_, prefix, { tidying }) => void (await tidying.migrate({ prefix })),
      model: (state) => [state && tidied(state)],
    },
    expire: {
      async send(tickets, key) {
        await tickets.change(key, {}, { ttlMs: 1, w: 'all' })
        while ((await tickets.versions(key)).versions.length > 0);
      },
      model: () => [undefined],
    },
  }
}

export function storyOf(prng: Prng): Story {
  const [isRace, hasSchema, topic] = [prng.chance(0.5), prng.chance(0.5), prng.pick(TOPICS)]
  let calls = 0
  const call = (kind: string): Call => {
    const id = `v${calls++}`
    const whole = filed({
      name: id,
      n: 5,
      email: `${id}@Old`,
      plan: 'team',
      status: 'open',
      due: 'may',
      list: prng.pick([[], ['a'], ['a', 'b']]),
    })
    return {
      kind,
      id,
      ...(writesOf(whole)[kind] ?? updateBy((ticket) => topic[kind]!(ticket, id), hasSchema)),
    }
  }
  const edit = () => prng.pick(Object.keys(topic))
  const write = () => prng.pick(['set', 'put', 'increment'])
  // An expiry is a write and a wait, which a race could come between.
  const end = () => (isRace || prng.chance(0.5) ? 'delete' : 'expire')
  const series = () =>
    prng
      .pick([
        [edit()],
        [edit()],
        [edit()],
        [edit(), edit()],
        ['heartbeat'],
        [write()],
        [end()],
        [end(), write()],
      ])
      .map(call)
  return { isRace, hasSchema, begin: call(write()), update: call(edit()), others: [series(), series()] }
}

/** True if the clients' calls, each in its own order, can be interleaved to give their answers and `last`. */
function fitsAnOrder(state: State, clients: readonly (readonly Call[])[], last: State): boolean {
  if (clients.every(({ length }) => length === 0)) return isDeepStrictEqual(state, last)
  return clients.some(([call, ...rest], at) => {
    if (call === undefined) return false
    const [next, answer] = call.model(state)
    return isDeepStrictEqual(answer, call.answer) && fitsAnOrder(next, clients.with(at, rest), last)
  })
}

/** The rule that a story has broken, if any. `left` are the stored versions at its end. */
export function brokenRule(
  { isRace, begin, update, others }: Story,
  left: readonly Ticket[],
  rerun: boolean,
): string | undefined {
  const calls = [update, ...others.flat()]
  const having = (...kinds: string[]) => calls.filter(({ kind }) => kinds.includes(kind))
  const hasEnded = having('delete', 'expire').length > 0
  if ((rerun || !hasEnded) && calls.some(({ answer }) => answer === 'DOCUMENT_CHANGED'))
    return 'only the end of a life refuses an update, and only without rerun'
  if (isRace && having('put').length > 0) {
    const isKept = having('put', 'set').some(({ id }) => left.some(({ name }) => name === id))
    return isKept || hasEnded ? undefined : 'no update undoes a put'
  }
  if (left.length > 1 || calls.some(({ answer }) => answer === 'SIBLINGS'))
    return 'only a concurrent put makes siblings'
  const [first] = begin.model(undefined)
  if (rerun && !fitsAnOrder(first, [[update], ...(isRace ? others : [others.flat()])], left[0]))
    return 'calls with rerun fit an order'
  if (!hasEnded && having('migrate').length > 0) {
    const [moved, email] = [having('move', 'set', 'put'), left[0]?.email?.toLowerCase()]
    if (moved.length > 0 && !moved.some(({ id }) => email?.startsWith(`${id}@`)))
      return 'migrate undoes no write'
    if (left[0]?.plan === 'free') return 'migrate stores no fallback'
    if (update.kind === 'migrate' && begin.kind !== 'increment' && !isRace && left[0]?.email !== email)
      return 'migrate stores what reads show'
  }
  if (isRace || rerun || update.kind === 'migrate' || update.answer === 'skipped') return undefined
  const found = others.flat().reduce((state, call) => call.model(state)[0], first)
  if (hasEnded)
    return update.answer === 'DOCUMENT_CHANGED' && isDeepStrictEqual(left[0], found)
      ? undefined
      : 'an update stays in its life'
  if (!first?.list || !['append', 'take'].includes(update.kind)) return undefined
  const list = found?.list ?? []
  const wanted =
    update.kind === 'append' ? [...list, update.id] : list.filter((one) => one !== first.list![0])
  return isDeepStrictEqual(left[0]?.list ?? [], wanted) ? undefined : 'appends and removals merge'
}
