/** What the readers of tables and of JSON give to the import. */

export interface Place {
  /** Where the record begins, from 1, as editors count. */
  readonly line: number
  /** Which record of that line it is, from 1. A JSON array may be one line. */
  readonly nth?: number
}

export type SourceRecord = Place &
  ({ readonly key: string; readonly json: string; readonly reason?: undefined } | { readonly reason: string })

export function placeText({ line, nth = 1 }: Place): string {
  return nth > 1 ? `line ${line}, record ${nth}` : `line ${line}`
}

export function quoted(text: string): string {
  return JSON.stringify(text.length > 60 ? `${text.slice(0, 60)}…` : text)
}

export function namesText(names: readonly string[]): string {
  return `${names.slice(0, 12).map(quoted).join(', ')}${names.length > 12 ? ' and more' : ''}`
}

export function lineBreaksIn(text: string): number {
  return text.match(/\r\n?|\n/g)?.length ?? 0
}
