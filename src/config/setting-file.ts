import { readTextFile, TextFileError } from '../io/text-file.js'
import { UsageError } from './errors.js'

/** The text of the file that a flag names. Throws a UsageError that names both. */
export function readSettingFile(flag: string, path: string, maxBytes: number): string {
  try {
    return readTextFile(path, maxBytes)
  } catch (error) {
    if (!(error instanceof TextFileError)) throw error
    throw new UsageError(`${flag}: the file ${path} ${error.message}`)
  }
}
