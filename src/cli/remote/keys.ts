/** URL paths and output that the key commands share. Keys are bytes; binary ones are written in base64url with --key64. */

import { UsageError } from '../../config/errors.js'
import type { Settings } from '../../config/settings.js'
import { timeText } from '../../diagnostics/storage/replicas.js'
import { isInteractive, printJson, printLine } from '../terminal.js'
import { type HttpResponse, isFromNode, refusal } from './http.js'

/** The plain keys, or the atomic ones. */
type KeySpace = 'kv' | 'atomic'

/** Encodes `.` and `..` in base64url, because URL parsers would resolve them. */
export function keyPath(space: KeySpace, bucket: string, key: string, isKey64: boolean): string {
  if (isKey64) return `${bucketPath(bucket, space)}/${checked64(key, 'KEY')}`
  const swallowed = [bucket, key].some((part) => part === '.' || part === '..')
  if (swallowed) return `${bucketPath(bucket, space)}/${base64(key)}`
  try {
    return `/v1/${space}/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`
  } catch {
    throw new UsageError('bucket and key must be text that UTF-8 can express')
  }
}

/** The path of a bucket's listing, whose prefixes are in base64url. */
export function bucketPath(bucket: string, space: KeySpace = 'kv'): string {
  return `/v1/${space}64/${base64(bucket)}`
}

/** Ends a sentence that says that there are no keys. */
export function rangeText({ prefix, start, end }: Settings): string {
  return start || end ? ' in that range' : prefix ? ' with that prefix' : ''
}

export function checked64(text: string, name: string): string {
  if (/^[\w-]*$/.test(text)) return text
  throw new UsageError(
    `with --key64 ${name} is base64url (letters, digits, - and _), not ${JSON.stringify(text)}`,
  )
}

export function base64(text: string): string {
  return Buffer.from(text).toString('base64url')
}

/** Prints the result of put or delete. Scripts get no output unless they ask for the context. */
export async function reportWrite(answer: HttpResponse, settings: Settings, sentence: string): Promise<void> {
  if (answer.status !== 204 || !isFromNode(answer)) throw refusal(answer, settings.url)
  const context = answer.headers['rotunda-context']
  if (settings.json) await printJson({ context: context ?? null })
  else if (settings.showContext) await printLine(String(context ?? ''))
  else if (isInteractive()) await printLine(sentence)
}

/** In ISO 8601; undefined if the value never expires. */
export function expiryOf({ headers }: HttpResponse): string | undefined {
  return headers['rotunda-expires']?.toString()
}

export function expirySentence(expiresAt: string): string {
  return `It expires ${timeText(expiresAt)}.`
}
