/** What a checkout has changed, as git tells it. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import type { ChangedFile } from './ranking.js'

/** The files that differ from the commit `since`, untracked ones too. Throws if git does not know that commit. */
export function changesSince(root: string, since: string): ChangedFile[] {
  const git = (...args: string[]) =>
    execFileSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: 1 << 28, stdio: 'pipe' })
  const names = (listed: string) => listed.split('\0').filter((name) => name !== '')
  const diff = ['diff', '--no-renames', '--no-color', '--no-ext-diff', '--unified=0']
  const tracked = names(git(...diff, '--name-only', '-z', since, '--')).map((file) => {
    const lines = git(...diff, since, '--', `:(literal)${file}`).split('\n')
    const hunks = lines.slice(lines.findIndex((line) => line.startsWith('@@')))
    const marked = (sign: string) =>
      hunks.flatMap((line) => (line[0] === sign ? line.slice(1) : [])).join('\n')
    return { path: file, removed: marked('-'), added: marked('+') }
  })
  const untracked = names(git('ls-files', '--others', '--exclude-standard', '-z'))
    // A repository inside this one is listed as a folder.
    .filter((file) => !file.endsWith('/'))
    .map((file) => ({ path: file, removed: '', added: readFileSync(path.join(root, file), 'utf8') }))
  return [...tracked, ...untracked]
}
