/**
 * The cases in which a checker accepts an answer that lacks a write, or shows a replaced one. Each has the words with
 * which docs/reference/guarantees.md names it, and a test finds them there. A checker may use no other. spread.ts ends those
 * that last only until a write has reached the owners.
 */
export const EXCUSES = {
  'not acknowledged': 'A write that is still in progress, or that failed',
  'small quorums': 'R + W ≤ N',
  sloppy: 'so many owners are down that other nodes count in their place',
  'lost from memory': '`buffered` or `memory`, after a crash',
  'on one disk': '**With `w=one`** the write is on a single disk',
  'outdated node': 'Two kinds of node may answer `r=one` with old data',
  'being deleted': 'A delete that is in progress, or that failed, may hide',
  'replaced without a context': '`replace=true`, and a `DELETE` without a context',
  expired: 'A value that has expired is missing',
  'repeat without a name': '**Without an `operation`**',
  'repeat without a context': 'The write had no context (`replace=true`)',
  'repeat after its replacement': 'it was replaced before the client sent it again',
  'repeat after tombstone GC': 'The key was deleted between the attempts',
  'repeat beyond the names in a context': 'had seen more than 24 recent writes with an `operation`',
  'repeat on a node that was down': 'was down while the key got more than 256 further writes',
  'own earlier write': "A client's own earlier value may show as a sibling",
  'repeat after a jump of time': 'the repeat may count as a new transaction',
  'repeated change': 'if the document is deleted between them',
  'change beside a delete': '**A deleted document may come back**',
  'hidden fate': 'update is indeterminate if',
  'read ahead of the owners': 'has read a put that no majority of the owners has yet',
  'delete wins': 'A delete wins over a concurrent `update`',
  'read before a pruning': 'it is also refused if its read is over an hour old',
  "site's only copy": "a site's only copy",
  'changed during the query': '**A key whose term changes during a query**',
  'concurrent increments': '**After concurrent increments of the indexed field**',
  'unfinished merge': '**If the merge of concurrent changes reaches no majority**',
  'merge before the index': '**After concurrent changes that an owner stored without the index**',
} as const

export type Excuse = keyof typeof EXCUSES
