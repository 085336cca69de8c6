/** Where benchmarks write the tables and pictures of the manual. */
import { cpSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { freshDirectory, isSmoke } from './run.js'

/** `folder` is below docs/, and ends with a slash. A smoke run gets a copy of it. */
export function manualFolder(folder: string): URL {
  const real = new URL(`../../../../docs/${folder}`, import.meta.url)
  if (!isSmoke) return real
  const copy = freshDirectory()
  cpSync(real, copy, { recursive: true })
  return pathToFileURL(`${copy}/`)
}
