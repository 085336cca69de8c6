/** `rotunda repair`: lets each process of a member give up the rows that it cannot read. */

import { hostName } from '../../common/core-names.js'
import { limits } from '../../common/limits.js'
import { Fault } from '../../config/errors.js'
import type { Invocation } from '../../config/settings.js'
import { count } from '../../diagnostics/amounts.js'
import { currentMembers } from '../../diagnostics/members.js'
import { ask, codeOf, json } from '../remote/http.js'
import { supportedCluster } from '../remote/supported-cluster.js'
import { printJson, printLine } from '../terminal.js'

/** A repair reads the whole table, and parts of all others. */
const TIMEOUT_MS = limits.maxTimeoutMs

export async function repair({ settings, operands }: Invocation): Promise<number> {
  const { url } = settings
  const [member] = operands as [string]
  const cluster = supportedCluster(await ask(url, { method: 'GET', path: '/v1/cluster' }), url)
  const processes = currentMembers(cluster.members).filter(({ id, name }) =>
    [id, name, hostName(name)].includes(member),
  )
  if (processes.length === 0)
    throw new Fault(`no member is named ${member}: list the members with "rotunda status"`)
  let tables = 0
  for (const { id } of processes) {
    const query = { member: id, timeout: `${TIMEOUT_MS}` }
    const answer = await ask(url, {
      method: 'POST',
      path: '/v1/cluster/repair',
      query,
      timeoutMs: TIMEOUT_MS,
    })
    // An error that another member has passed on lacks its reason, and would get the advice for a key.
    if (codeOf(answer) === 'TIMEOUT')
      throw new Fault('TIMEOUT: The repair may go on; "rotunda doctor" shows when it has ended.')
    tables += json<{ readonly tables: number }>(answer, url, ['tables']).tables
  }
  if (settings.json) await printJson({ tables })
  else if (tables === 0) await printLine(`${member} knows of no damaged table. Nothing was changed.`)
  else
    await printLine(
      `${member} has moved ${count(tables, 'damaged table')} to rows-damaged/, and kept what could be read. The keys that failed now read as missing: "rotunda doctor" says which backup to restore.`,
    )
  return 0
}
