import { type Finding, lineAt, type Source } from '../repository.js'

/** The functions of `node:fs` that make a file or a name, and `open` with a flag that writes. */
const WRITES =
  /(?<![\w.#])(?:(?:writeFile|appendFile|createWriteStream|rename|copyFile|cp|link|mkdir)(?:Sync)?\(|open(?:Sync)?\(.*, '(?:[wa]x?\+?|r\+)')/g

/** Where they may be called, and why. */
const ALLOWED: Readonly<Record<string, string>> = {
  'src/io/durable-file.ts': 'the one way',
  'src/io/files.ts': 'makes directories, and syncs them',
  'src/io/engines/': 'engines sync their own files',
  'src/io/side-file.ts': 'overwrites and syncs in place, which works on a full disk',
  'src/io/space.ts': 'the reserve is made again if it is short',
  'src/assembly/storage.ts': 'moves files aside, and syncs both directories',
  'src/backup/files/readers.ts': 'a lock',
  'src/backup/files/series.ts': 'a lock',
  'src/backup/sorted-rows.ts': 'a scratch file',
  'src/backup/take/stored-rows.ts': 'a scratch copy',
  'src/cli/commands/import-export/sinks.ts':
    "syncs each key's file under its own name: a draft's name may be a key too",
  'src/cli/terminal.ts': 'standard output, synced when the command ends',
  'src/testing/': 'test clusters are temporary',
}

export function fileWrites(sources: readonly Source[]): Finding[] {
  return sources
    .filter(({ path, text }) => path.startsWith('src/') && text.includes("'node:fs"))
    .filter(({ path }) => !Object.keys(ALLOWED).some((allowed) => path.startsWith(allowed)))
    .flatMap(({ path, text }) =>
      [...text.matchAll(WRITES)].map((match) => ({
        path,
        line: lineAt(text, match.index),
        what: 'writes what a power cut may lose: use src/io/durable-file.ts, or makeDirectory',
      })),
    )
}
