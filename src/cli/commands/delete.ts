import type { Invocation } from '../../config/settings.js'
import { shownKey } from '../../io/plain-json.js'
import { ask } from '../remote/http.js'
import { keyPath, reportWrite } from '../remote/keys.js'
import { checkKindOfKey } from '../remote/other-kind.js'
import { printError } from '../terminal.js'

/** `rotunda delete BUCKET KEY`. */
export async function remove({ settings, operands }: Invocation): Promise<number> {
  const [bucket, key] = operands as [string, string]
  const hasAtomic = await checkKindOfKey(bucket, key, settings, 'delete')
  const answer = await ask(settings.url, {
    method: 'DELETE',
    path: keyPath('kv', bucket, key, settings.key64),
    query: { w: settings.w, timeout: settings.timeout?.toString() },
    headers: { 'Rotunda-Context': settings.context, 'Rotunda-Operation': settings.operation },
    timeoutMs: settings.timeout,
  })
  await reportWrite(answer, settings, `Deleted ${shownKey(bucket, key)}.`)
  if (hasAtomic)
    printError(`the atomic key ${shownKey(bucket, key)} is still there: "rotunda atomic delete" deletes it`)
  return 0
}
