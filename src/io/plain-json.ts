/** Control and bidirectional characters that JSON does not escape, but terminals act on. */
const ODD = /[\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff]/g

function escaped(char: string): string {
  return `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`
}

/** Escapes them, so that JSON with untrusted text is safe to print. */
export function plainJson(json: string): string {
  return json.replace(ODD, escaped)
}

/** Formats any key for one line, without control characters. */
export function shownKey(bucket: string, key: string): string {
  const path = `${bucket}/${key}`
  return /^[\p{L}\p{N}\p{P}\p{S}\p{M} ]+$/u.test(path) ? path : plainJson(JSON.stringify(path))
}

/** Parses JSON whose syntax errors need no explanation. */
export function jsonOrUndefined(text: string): unknown {
  try {
    return JSON.parse(text) ?? undefined
  } catch {
    return undefined
  }
}
