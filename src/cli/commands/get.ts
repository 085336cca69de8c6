import { Fault } from '../../config/errors.js'
import type { Invocation } from '../../config/settings.js'
import { shownKey } from '../../io/plain-json.js'
import { ask, codeOf, type HttpResponse, isFromNode, json, refusal } from '../remote/http.js'
import { expiryOf, expirySentence, keyPath } from '../remote/keys.js'
import { hasKey } from '../remote/other-kind.js'
import { isInteractive, print, printError, printJson } from '../terminal.js'

const SLOPPY = 'too few owners of the key could be reached, so this answer may lack acknowledged writes'

/** `rotunda get BUCKET KEY`: the value's bytes on standard output, or every version as JSON. */
export async function get({ settings, operands }: Invocation): Promise<number> {
  const [bucket, key] = operands as [string, string]
  const every = settings.versions || settings.json
  const answer = await ask(settings.url, {
    method: 'GET',
    path: keyPath('kv', bucket, key, settings.key64),
    query: { r: settings.r, timeout: settings.timeout?.toString(), versions: every ? 'true' : undefined },
    headers: { Accept: every ? 'application/json' : '*/*' },
    timeoutMs: settings.timeout,
  })
  if (settings.showContext) showContext(answer)
  const name = shownKey(bucket, key)
  if (answer.headers['rotunda-sloppy'] === 'true') printError(SLOPPY)
  if (answer.status === 404 && isMissing(answer)) {
    const typed = /^\w[\w.-]*$/.test(bucket) ? bucket : 'BUCKET'
    const advice = (await hasKey('atomic', bucket, key, settings))
      ? 'an atomic key has that name, and "rotunda atomic get" shows it'
      : `"rotunda list ${typed}" shows the keys of the bucket`
    const fault = new Fault(`nothing is stored at ${name}; ${advice}`)
    if (!every || !answer.body.includes('"versions"')) throw fault
    await printJson(json<{ versions: unknown }>(answer, settings.url, ['versions']))
    throw fault
  }
  if (every) await printJson(json<{ versions: unknown }>(answer, settings.url, ['versions']))
  else if (answer.status === 200 && isFromNode(answer)) await printValue(answer)
  else if (answer.status === 300) {
    const { versions } = json<{ versions: unknown[] }>(answer, settings.url, ['versions'])
    throw new Fault(severalVersions(versions, name))
  } else throw refusal(answer, settings.url)
  return 0
}

/** A node's 404 for a key has its JSON error and varies by Accept. Any other 404 means a wrong server or path. */
function isMissing(answer: HttpResponse): boolean {
  return codeOf(answer) === 'NOT_FOUND' && answer.headers.vary?.toLowerCase().includes('accept') === true
}

function showContext({ headers }: HttpResponse): void {
  const context = headers['rotunda-context']
  if (typeof context === 'string') process.stderr.write(`context: ${context}\n`)
  else printError('this answer has no context: no node has a record of the key')
}

/** On a terminal, also ends the line and shows the expiry. */
async function printValue(answer: HttpResponse): Promise<void> {
  const { body } = answer
  await print(body)
  if (!isInteractive()) return
  if (body.at(-1) !== 0x0a) await print('\n')
  const expiresAt = expiryOf(answer)
  if (expiresAt !== undefined) process.stderr.write(`${expirySentence(expiresAt)}\n`)
}

function severalVersions(versions: readonly unknown[], name: string): string {
  return (
    `${name} has ${versions.length} siblings: see them with --versions, ` +
    'then put the merged value with --context, or without it to replace them all'
  )
}
