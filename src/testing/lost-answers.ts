/** Loses the answers to writes that were carried out: the connections of the node's clients break just before. */
import type { Database } from '../node/1-base/api/database.js'

type Writes = Pick<Database, 'write' | 'changeDocument' | 'atomic' | 'transaction'>
type Outcome = { readonly status: string; readonly result?: string }

/** Not the steps of locks, which clients and nodes also take in the background. */
const ATOMIC_WRITES = new Set(['put', 'delete', 'increment'])
const NOT_WRITTEN = new Set<unknown>(['refused', 'uncountable', 'snapshot'])

/** One for all nodes of a cluster, since a test cannot know which of them its client chooses. */
export class LostAnswers {
  /** How many of the next answers are lost. */
  left = 0
  /** How many have been. */
  count = 0

  /** `breakConnections` returns false if no client was connected. */
  applyTo(node: Writes, breakConnections: () => boolean): void {
    const losing =
      <Request, Result extends Outcome>(
        call: (request: Request, done: (outcome: Result) => void) => void,
        isWrite = (_: Request) => true,
      ): typeof call =>
      (request, done) =>
        call(request, (outcome) => {
          const isWritten = outcome.status === 'ok' && !NOT_WRITTEN.has(outcome.result) && isWrite(request)
          if (isWritten && this.left > 0 && breakConnections()) {
            this.left--
            this.count++
          }
          done(outcome)
        })
    Object.assign(node, {
      write: losing(node.write),
      changeDocument: losing(node.changeDocument),
      atomic: losing(node.atomic, ({ operation }) => ATOMIC_WRITES.has(operation.kind)),
      transaction: losing(node.transaction),
    } satisfies Writes)
  }
}
