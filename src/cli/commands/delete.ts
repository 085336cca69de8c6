import type { Invocation } from '../../config/settings.js'
import { shownKey } from '../../io/plain-json.js'
import { ask } from '../remote/http.js'
import { kvPath, reportWrite } from '../remote/keys.js'

/** `rotunda delete BUCKET KEY`. */
export async function remove({ settings, operands }: Invocation): Promise<number> {
  const [bucket, key] = operands as [string, string]
  const answer = await ask(settings.url, {
    method: 'DELETE',
    path: kvPath(bucket, key, settings.key64),
    query: { w: settings.w, timeout: settings.timeout?.toString() },
    headers: { 'Rotunda-Context': settings.context, 'Rotunda-Operation': settings.operation },
    timeoutMs: settings.timeout,
  })
  await reportWrite(answer, settings, `Deleted ${shownKey(bucket, key)}.`)
  return 0
}
