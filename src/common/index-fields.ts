/**
 * The fields of an index as one text, which requests, reports and backups carry. One field stands for itself. Several each
 * get a dot before them and commas between: `.city,.status`. No single field begins with a dot, so 0.11.0 refuses that text.
 */

export const MAX_INDEX_FIELDS = 4

export function joinFields(fields: readonly string[]): string {
  return fields.length === 1 ? fields[0]! : `.${fields.join(',.')}`
}

export function splitFields(text: string): string[] {
  return text[0] === '.' ? text.slice(1).split(',.') : [text]
}
