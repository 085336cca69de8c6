import { createReadStream } from 'node:fs'
import { limits } from '../../common/limits.js'
import { Fault, UsageError } from '../../config/errors.js'
import type { Invocation } from '../../config/settings.js'
import { shownKey } from '../../io/plain-json.js'
import { whyUnreadable } from '../../io/text-file.js'
import { ask } from '../remote/http.js'
import { keyPath, reportWrite } from '../remote/keys.js'
import { checkKindOfKey } from '../remote/other-kind.js'

/** `rotunda put BUCKET KEY [VALUE]`: stores the argument, a file or standard input. */
export async function put({ settings, operands }: Invocation): Promise<number> {
  const [bucket, key, argument] = operands as [string, string, string | undefined]
  if (settings.replaceValue && settings.context !== undefined) {
    throw new UsageError('put takes --replace or --context, not both: each says what the value replaces')
  }
  const body = await valueBytes(argument, settings.file)
  const meta = settings.meta.map(([name, value]) => [`Rotunda-Meta-${name}`, value] as const)
  const replaces = settings.replaceValue ?? settings.context === undefined
  await checkKindOfKey(bucket, key, settings, 'replace')
  const answer = await ask(settings.url, {
    method: 'PUT',
    path: keyPath('kv', bucket, key, settings.key64),
    query: {
      w: settings.w,
      ttl: settings.ttl?.toString(),
      timeout: settings.timeout?.toString(),
      replace: replaces ? 'true' : undefined,
    },
    headers: {
      'Content-Type': settings.contentType,
      'Rotunda-Context': settings.context,
      'Rotunda-Operation': settings.operation,
      ...Object.fromEntries(meta),
    },
    body,
    timeoutMs: settings.timeout,
  })
  await reportWrite(answer, settings, `Stored ${body.length} bytes at ${shownKey(bucket, key)}.`)
  return 0
}

/** The bytes of the argument, the file or standard input. */
export async function valueBytes(
  argument: string | undefined,
  file: string | undefined,
  command = 'put',
): Promise<Buffer> {
  if (argument !== undefined && file !== undefined) {
    throw new UsageError(`${command} takes the value from the argument or from --file, not from both`)
  }
  if (argument !== undefined) return Buffer.from(argument)
  if (file !== undefined) return readAll(createReadStream(file), file)
  if (process.stdin.isTTY) process.stderr.write('Type the value; end it with Ctrl-D on a line of its own.\n')
  return readAll(process.stdin, 'standard input')
}

/** Throws Fault if the input is larger than any node accepts. */
async function readAll(source: AsyncIterable<Buffer>, name: string): Promise<Buffer> {
  const parts: Buffer[] = []
  let bytes = 0
  try {
    for await (const part of source) {
      bytes += part.length
      if (bytes > limits.valueBytesCeiling) break
      parts.push(part)
    }
  } catch (error) {
    throw new Fault(`${name} ${whyUnreadable(error as NodeJS.ErrnoException)}`)
  }
  if (bytes <= limits.valueBytesCeiling) return Buffer.concat(parts)
  throw new Fault(`${name} is larger than any value can be (${limits.valueBytesCeiling} bytes)`)
}
