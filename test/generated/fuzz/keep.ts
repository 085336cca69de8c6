import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** Saves a failing input and returns its path. */
export function keep(folder: string, target: string, input: Uint8Array): string {
  mkdirSync(folder, { recursive: true })
  const path = join(folder, `${target}.bin`)
  writeFileSync(path, input)
  return path
}
