import { Fault, UsageError } from '../../config/errors.js'
import type { Invocation } from '../../config/settings.js'
import { shownKey } from '../../io/plain-json.js'
import { decodeText, TextFileError } from '../../io/text-file.js'
import { ask, codeOf, errorBody } from '../remote/http.js'
import { keyPath, reportWrite } from '../remote/keys.js'
import { checkKindOfKey } from '../remote/other-kind.js'
import { valueBytes } from './put.js'

/** `rotunda change BUCKET KEY [CHANGE]`: changes a document by the operators in the argument, a file or standard input. */
export async function change({ settings, operands }: Invocation): Promise<number> {
  const [bucket, key, argument] = operands as [string, string, string | undefined]
  const body = await changeBytes(argument, settings.file)
  await checkKindOfKey(bucket, key, settings, 'replace')
  const answer = await ask(settings.url, {
    method: 'PATCH',
    path: keyPath('kv', bucket, key, settings.key64),
    query: {
      w: settings.w,
      ttl: settings.ttl?.toString(),
      timeout: settings.timeout?.toString(),
      create: settings.noCreate ? 'false' : undefined,
    },
    headers: { 'Content-Type': 'application/json', 'Rotunda-Operation': settings.operation },
    body,
    timeoutMs: settings.timeout,
  })
  if (settings.noCreate && codeOf(answer) === 'NOT_FOUND' && errorBody(answer)?.reason !== 'no-route')
    throw new Fault(`nothing is stored at ${shownKey(bucket, key)}, so nothing was changed`)
  await reportWrite(answer, settings, `Changed ${shownKey(bucket, key)}.`)
  return 0
}

/** In UTF-8. Throws UsageError for input that is no text, and for empty input, which the node would take for a touch. */
async function changeBytes(argument: string | undefined, file: string | undefined): Promise<Buffer> {
  const text = textOf(await valueBytes(argument, file, 'change'), file ?? 'standard input')
  if (text.length > 0) return Buffer.from(text)
  throw new UsageError(`change needs JSON, such as '{"increment": {"items": {"milk": 1}}}'`)
}

function textOf(bytes: Buffer, source: string): string {
  try {
    return decodeText(bytes)
  } catch (error) {
    throw error instanceof TextFileError ? new UsageError(`${source} ${error.message}`) : error
  }
}
