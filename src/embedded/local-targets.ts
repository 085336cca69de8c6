/** The client's transport to a node in the same process: the usual requests and replies, without a network. */
import type { Transport } from '../client/client.js'
import { RotundaError } from '../client/errors.js'
import type { Fields, KeyState, Lost, Reply, Stream, Target } from '../client/transport/target.js'
import { isBytes } from '../common/values/realms.js'
import type { Api } from '../server/api.js'

/** Bytes are copied in both directions, because the sender may reuse its buffer. */
function copyBytes<Value>(value: Value): Value {
  return isBytes(value) ? (Uint8Array.from(value) as Value) : value
}

/** The same for the lists of a transaction, or of its answer. */
function copyLists<Message extends Fields>(message: Message): Message {
  const copyEntry = (entry: Fields) =>
    Object.fromEntries(Object.entries(entry).map(([name, field]) => [name, copyBytes(field)]))
  const lists = Object.entries(message).filter(([, field]) => Array.isArray(field)) as [string, Fields[]][]
  return { ...message, ...Object.fromEntries(lists.map(([name, list]) => [name, list.map(copyEntry)])) }
}

function copyReply(answer: Fields): Reply {
  const reply = answer as Reply
  if (Array.isArray(reply.entries)) return { ...reply, entries: reply.entries.map(copyReply) }
  const { versions, value } = answer as KeyState
  if (versions === undefined) return 'value' in answer ? { ...reply, value: copyBytes(value) } : reply
  return { ...reply, versions: versions.map((version) => ({ ...version, value: copyBytes(version.value) })) }
}

export class LocalTargets implements Transport, Target {
  readonly address = 'this process'
  readonly connectErrors = []
  readonly #perform: Api['perform']
  readonly #watch: Api['watch'] | undefined

  /** Without `watch`, watches are refused. */
  constructor(perform: Api['perform'], watch?: Api['watch']) {
    this.#perform = perform
    this.#watch = watch
  }

  /** The node cannot stall unless this process does, so it is never probed. */
  get lastHeardMs(): number {
    return Number.POSITIVE_INFINITY
  }

  choose(): Target {
    return this
  }

  wait(): () => void {
    return () => {}
  }

  probe(): void {}

  watch(fields: Fields, send: (reply: Reply) => void): Stream {
    if (this.#watch === undefined)
      throw new RotundaError({ code: 'BAD_PARAM', message: 'this node serves no watches' })
    // The watch copies the values as they arrive.
    return this.#watch(fields, (answer) =>
      send({ ...answer, key: copyBytes(answer.key) } as unknown as Reply),
    )
  }

  ask(fields: Fields, done: (reply: Reply | Lost) => void): () => void {
    let isWanted = true
    const given = 'value' in fields ? { ...fields, value: copyBytes(fields.value) } : fields
    const hasLists = fields.op === 'transaction'
    this.#perform(hasLists ? copyLists(given) : given, (answer) => {
      const reply = copyReply(hasLists ? copyLists(answer) : answer)
      // Fake timers replace queueMicrotask.
      void Promise.resolve().then(() => {
        if (isWanted) done(reply)
      })
    })
    return () => {
      isWanted = false
    }
  }
}
