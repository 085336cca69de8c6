import { Fault, UsageError } from '../../config/errors.js'
import type { Invocation } from '../../config/settings.js'
import { shownKey } from '../../io/plain-json.js'
import { ask, codeOf, errorBody, refusal } from '../remote/http.js'
import { expiryOf, expirySentence, keyPath } from '../remote/keys.js'
import { hasKey } from '../remote/other-kind.js'
import { isInteractive, printJson, printLine } from '../terminal.js'

/** `rotunda touch BUCKET KEY --ttl DURATION`: extends the life of a value. */
export async function touch({ settings, operands }: Invocation): Promise<number> {
  const [bucket, key] = operands as [string, string]
  const { ttl, url } = settings
  if (ttl === undefined) throw new UsageError('touch needs --ttl, such as --ttl 30m')
  if (ttl === 'none')
    throw new UsageError('touch cannot remove an expiry: put the value again with --ttl none')
  const answer = await ask(url, {
    method: 'PATCH',
    path: keyPath('kv', bucket, key, settings.key64),
    query: { ttl: String(ttl), w: settings.w, timeout: settings.timeout?.toString() },
    timeoutMs: settings.timeout,
  })
  const name = shownKey(bucket, key)
  if (codeOf(answer) === 'NOT_FOUND' && errorBody(answer)?.reason !== 'no-route') {
    const advice = (await hasKey('atomic', bucket, key, settings))
      ? '; an atomic key has that name, and "rotunda atomic replace --ttl" extends it'
      : ''
    throw new Fault(`nothing is stored at ${name}, or it has expired${advice}`)
  }
  if (answer.status !== 204 || answer.headers['rotunda-api'] === undefined) throw refusal(answer, url)
  const expiresAt = expiryOf(answer)
  if (settings.json) await printJson({ expiresAt: expiresAt ?? null })
  else if (isInteractive())
    await printLine(
      `Touched ${name}. ${expiresAt === undefined ? 'It never expires.' : expirySentence(expiresAt)}`,
    )
  return 0
}
