/**
 * A test file's folder decides when and how it runs. The deepest row that holds the file counts, and two names of
 * folders count wherever they stand: only the full run has the files in `full/`, and those in `busy/` run as `busy`.
 *
 *   part      the part of .ci/run that has the file. `test-quick` is the README's `npm test`: it may take only a few
 *             minutes, and needs neither git nor openssl
 *   runs      shared: the files of a topic, such as unit/node, run in one process, one test after the other
 *             waiting: beside more files than the others, since it waits for about half of its time
 *             busy, the default: it asserts on speed or memory, keeps a core busy, or starts a browser or a database
 *   isFull    only the full run has it
 *
 * Files begin in the order of the rows. Those with long files come first, or a core would be idle at the end.
 */
const FOLDERS = {
  'test/unit/': { part: 'test-quick', runs: 'shared' },
  'test/unit/backup/': { part: 'test-quick' },
  'test/unit/cli/': { part: 'test-quick' },
  'test/unit/client/': { part: 'test-quick' },
  'test/unit/io/': { part: 'test-quick' },
  'test/generated/property/': { part: 'test-quick', runs: 'shared' },
  'test/real/manual/': { part: 'test-quick' },
  'test/real/basics/': { part: 'test-quick' },
  'test/house/rules/': { part: 'test-quick' },
  'bench/tests/': { part: 'test-quick' },
  'test/generated/': { part: 'slow-generated', runs: 'shared' },
  'test/real/releases/': { part: 'slow-rest' },
  'test/real/accidents/rocksdb/': { part: 'slow-rocksdb' },
  'test/real/accidents/log/': { part: 'slow-log', isFull: true },
  'test/real/accidents/lmdb/': { part: 'slow-lmdb', isFull: true },
  'test/real/accidents/mysql/': { part: 'slow-mysql', isFull: true },
  'test/real/cluster/operations/': { part: 'slow-operations', runs: 'waiting' },
  'test/real/cluster/data/': { part: 'slow-clients', runs: 'waiting' },
  'test/real/cluster/storage/': { part: 'slow-storage', runs: 'waiting' },
  'test/real/cluster/membership/': { part: 'slow-membership', runs: 'waiting' },
  'test/real/cluster/replication/': { part: 'slow-membership', runs: 'waiting' },
  'test/real/cluster/': { part: 'slow-clients', runs: 'waiting' },
  'test/real/': { part: 'slow-rest' },
  'test/house/': { part: 'slow-rest' },
}
const NAMES = Object.keys(FOLDERS)

export const TEST_PARTS = [...new Set(Object.values(FOLDERS).map(({ part }) => part))]

/** When and how a file runs, by its path in the repository. Throws if no row holds it, so that no test is forgotten. */
export function placeOf(file) {
  const [folder] = NAMES.filter((name) => file.startsWith(name)).sort((a, b) => b.length - a.length)
  if (folder === undefined) throw new Error(`${file} is in no folder of test/support/runner/folders.mjs`)
  const { part, runs = 'busy', isFull = false } = FOLDERS[folder]
  return {
    part,
    runs: file.includes('/busy/') ? 'busy' : runs,
    isFull: isFull || file.includes('/full/'),
    order: NAMES.indexOf(folder),
  }
}
