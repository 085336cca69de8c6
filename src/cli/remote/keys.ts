/** URL paths and output that the key commands share. Keys are bytes; binary ones are written in base64url with --key64. */

import { UsageError } from '../../config/errors.js'
import type { Settings } from '../../config/settings.js'
import { timeText } from '../../diagnostics/replicas.js'
import { plainJson } from '../../io/plain-json.js'
import { isInteractive, printJson, printLine } from '../terminal.js'
import { type HttpResponse, isFromNode, refusal } from './http.js'

/** Encodes `.` and `..` in base64url, because URL parsers would resolve them. */
export function kvPath(bucket: string, key: string, isKey64 = false): string {
  if (isKey64) return `${bucketPath(bucket)}/${checked64(key, 'KEY')}`
  const swallowed = [bucket, key].some((part) => part === '.' || part === '..')
  if (swallowed) return `${bucketPath(bucket)}/${base64(key)}`
  try {
    return `/v1/kv/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`
  } catch {
    throw new UsageError('bucket and key must be text that UTF-8 can express')
  }
}

/** The path of a bucket's listing, whose prefixes are in base64url. */
export function bucketPath(bucket: string): string {
  return `/v1/kv64/${base64(bucket)}`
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

/** Formats any key for one line, without control characters. */
export function shownKey(bucket: string, key: string): string {
  const path = `${bucket}/${key}`
  return /^[\p{L}\p{N}\p{P}\p{S}\p{M} ]+$/u.test(path) ? path : plainJson(JSON.stringify(path))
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
