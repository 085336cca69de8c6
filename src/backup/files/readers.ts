/**
 * Keeps --keep from dropping a point while a restore or an export reads it.
 *
 * A reader leaves an empty file `reading-POINT-ID` in the series, and touches it every minute. The file counts for as
 * long as an interrupted restore can continue. A lock would end with the process, and the point could go in that pause.
 */

import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { readdir, rm, stat, utimes, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Warn } from '../output.js'

/** How long after an interruption a restore continues. */
export const MAX_PAUSE_MS = 24 * 3_600_000
const TOUCH_EVERY_MS = 60_000
const MARKER = /^reading-(.+)-[0-9a-f]{8}$/

/** Returns the function that ends the reading. Check afterwards that the point is still there. */
export async function markAsRead(directory: string, point: string, warn: Warn): Promise<() => void> {
  const path = join(directory, `reading-${point}-${randomBytes(4).toString('hex')}`)
  try {
    await writeFile(path, '', { mode: 0o600 })
  } catch (error) {
    warn(
      `warning: ${directory} cannot be written (${(error as NodeJS.ErrnoException).code}), so a backup with --keep could drop the point while it is read. If a job adds to this series, pause it`,
    )
    return () => {}
  }
  const touch = () => utimes(path, new Date(), new Date()).catch(() => {})
  const timer = setInterval(touch, TOUCH_EVERY_MS).unref()
  return () => {
    clearInterval(timer)
    rmSync(path, { force: true })
  }
}

/** The names of the points that are being read. Deletes the markers that have expired. */
export async function pointsBeingRead(directory: string): Promise<Set<string>> {
  const points = new Set<string>()
  for (const name of await readdir(directory)) {
    const [, point] = MARKER.exec(name) ?? []
    if (point === undefined) continue
    const found = await stat(join(directory, name)).catch(() => undefined)
    if (found === undefined) continue
    if (Date.now() - found.mtimeMs < MAX_PAUSE_MS) points.add(point)
    else await rm(join(directory, name), { force: true })
  }
  return points
}
