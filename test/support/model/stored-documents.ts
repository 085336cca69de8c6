/** Objects in the forms that releases before 0.5.0 stored: without roles, and up to 0.2.0 also without stamps. */
import { readFileSync } from 'node:fs'

const { objects } = JSON.parse(readFileSync('test/vectors/documents.json', 'utf8')) as {
  objects: Record<string, string>
}

export const STORED_NAMES = Object.keys(objects)

/** For `DocumentReplica.merge`. Its writers are named x and y. */
export function storedObject(name: string): Buffer {
  return Buffer.from(objects[name]!, 'hex')
}
