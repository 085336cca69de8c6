/**
 * The fields of an index as people type and read them: `city,status`. A comma of a name is `\,`. Other backslashes stand
 * for themselves, but are doubled right before a comma.
 */
import { splitFields } from './index-fields.js'

/** Takes the text of index-fields.ts. */
export function typedFields(field: string): string {
  const escaped = splitFields(field).map((one) => one.replace(/(\\*),/g, '$1$1\\,'))
  return escaped.join('\0').replace(/(\\*)\0/g, '$1$1,')
}

export function parseTypedFields(typed: string): string[] {
  const unescaped = (_: string, run: string) => run.slice(0, run.length >> 1) + (run.length % 2 ? ',' : '\0')
  return typed.replace(/(\\*),/g, unescaped).split('\0')
}
