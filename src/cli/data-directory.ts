/** The directory that holds a node's data: made for this user alone, and never reached through a link. */
import { accessSync, constants, lstatSync, mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { makeDirectory, whyNotMade } from '../io/files.js'
import { Fault } from './ask.js'

/** Makes the directory if it is not there, and gives sentences for the log about what is dangerous. Throws Fault. */
export function prepareDataDirectory(path: string): string[] {
  try {
    makeDirectory(path)
    const found = lstatSync(path)
    if (found.isSymbolicLink()) {
      throw new Fault(`the data directory ${path} is a symbolic link: name the directory itself`)
    }
    accessSync(path, constants.R_OK | constants.W_OK | constants.X_OK)
    const open = process.platform !== 'win32' && (found.mode & 0o077) !== 0
    return open ? [`other users may look into the data directory ${path}; run: chmod 700 ${path}`] : []
  } catch (error) {
    if (error instanceof Fault) throw error
    throw new Fault(
      `the data directory ${path} cannot be used: ${whyNotMade(error as NodeJS.ErrnoException)}`,
    )
  }
}

/** A new directory for data that nobody wants to keep. Throws Fault. */
export function temporaryDirectory(): string {
  try {
    return mkdtempSync(join(tmpdir(), 'rotunda-dev-'))
  } catch (error) {
    const why = whyNotMade(error as NodeJS.ErrnoException)
    throw new Fault(`data cannot be kept in ${tmpdir()} (${why}): name a directory with --data DIR`)
  }
}
