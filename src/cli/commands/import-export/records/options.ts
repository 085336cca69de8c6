/** What the flags of an import say about a file of records. */
import type { Settings } from '../../../../config/settings.js'
import type { Notes } from './notes.js'

export const RECORD_SETTINGS = [
  'types',
  'numbers',
  'decimal',
  'timeZone',
  'repeatedHour',
  'dialect',
  'null',
  'columns',
  'headerLine',
  'shortRows',
  'pad',
  'nest',
  'encoding',
] as const

export interface RecordOptions extends Partial<Pick<Settings, (typeof RECORD_SETTINGS)[number]>> {
  readonly keyField: readonly string[]
  /** Of the file, for messages. */
  readonly name: string
  readonly notes: Notes
}
