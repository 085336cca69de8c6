/** Shows the names of keys, buckets and fields so that different ones look different. */
import { escaped } from '../../common/encoding/json-scan.js'

/** Control characters, those that show as nothing, and spaces other than the plain one. */
const HIDDEN = /(?! )[\p{Cc}\p{Z}\p{Default_Ignorable_Code_Point}]/gu
const MARK = '--key64 '

function isPlain(name: string): boolean {
  return name.search(HIDDEN) < 0 && !/^$|^ | $| {2}/.test(name) && name === name.normalize()
}

/** The text, or its JSON string if a part of it would not show. */
export function visible(text: string): string {
  if (isPlain(text)) return text
  const json = JSON.stringify(text).replace(HIDDEN, escaped)
  return text === text.normalize() ? json : json.replace(/\p{M}/gu, escaped)
}

/** As `rotunda list` prints it, and as the commands take it. */
export function nameOf(name: string | Uint8Array): string {
  if (typeof name === 'string' && isPlain(name) && !name.startsWith(MARK)) return name
  const bytes = typeof name === 'string' ? new TextEncoder().encode(name) : name
  const base64 = btoa(String.fromCharCode(...bytes))
  const base64url = base64.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
  return `${MARK}${base64url.startsWith('-') ? '-- ' : ''}${base64url}`
}

/** For the tables that the dashboard shares with the commands. */
export function withVisibleNames<Named extends { bucket?: string | undefined; key?: string | undefined }>(
  named: Named,
): Named {
  const { bucket, key } = named
  return { ...named, ...(bucket && { bucket: visible(bucket) }), ...(key && { key: visible(key) }) }
}
