/** What backup and restore ask a running cluster about its transactions. */

import { setTimeout as sleep } from 'node:timers/promises'
import { Fault } from '../config/errors.js'
import { type CopiedPage, decodePage } from '../formats/backup-rows.js'
import type { Members } from './members.js'
import type { Page } from './sorted-rows.js'

const PAGE_MS = 20_000
/** Like the reads of rows, a scan outlasts a restart of members. */
const PATIENCE_MS = 30_000
const RETRY_MS = 500

/** A member may have gone back to 0.11.0 before it heard of the first transaction. Beside one, all are asked in turn. */
export async function usesTransactions(members: Members): Promise<boolean> {
  if (members.atomicFloor === 0) return false
  for (let left = members.mayHaveTransactions ? 1 : members.all.length; left > 0; left--) {
    const answer = await members.askAny({ method: 'GET', path: '/v1/cluster/backup/buckets' })
    if (members.json<{ transactions?: boolean }>(answer, []).transactions === true) return true
  }
  return false
}

/** Lists the committed transactions that still have a record, and finishes them. See node/…/backups/committed-page.ts. */
export async function* committedIn(members: Members): AsyncGenerator<Page> {
  if (!members.mayHaveTransactions && !(await usesTransactions(members))) return
  let from = ''
  do {
    const { rows, next } = await pageFrom(members, from)
    yield rows
    from = Buffer.from(next).toString('hex')
  } while (from !== '')
}

async function pageFrom(members: Members, from: string): Promise<CopiedPage> {
  const query = { of: 'transactions', from: from || undefined, timeout: String(PAGE_MS) }
  const request = { method: 'GET', path: '/v1/cluster/backup', query, timeoutMs: PAGE_MS } as const
  for (const untilMs = performance.now() + PATIENCE_MS; ; await sleep(RETRY_MS)) {
    try {
      return decodePage((await members.askAny(request)).body)
    } catch (error) {
      if (!(error instanceof Fault)) throw error
      if (performance.now() >= untilMs)
        throw new Fault(`the records of transactions cannot be read: ${error.message}`)
    }
  }
}
