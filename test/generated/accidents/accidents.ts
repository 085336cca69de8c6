/** What can happen to a data directory while its node is down. Each of the node's own records adds one by itself. */
import { OWN_RECORDS, type OwnRecord } from '../../../src/node/1-base/records.js'
import type { DiskImage, SimDisk } from '../sim/disk.js'

/** `old` has a value that was deleted and collected since. `recent` only lacks the last writes. */
export interface Snapshots {
  readonly old: DiskImage
  readonly recent: DiskImage
}

type Accident = (disk: SimDisk, snapshots: Snapshots) => void

const STORED = Object.values<OwnRecord>(OWN_RECORDS).filter(({ read }) => read !== 'never')

const damage = (name: string) => (disk: SimDisk) => void disk.damaged.set(`s${name}`, 'checksum')
const rowsOn = (disk: SimDisk) => disk.keys().filter((key) => key.startsWith('d'))

const OF_FILES: Readonly<Record<string, Accident>> = {
  kill: () => {},
  wipe: (disk) => disk.wipe(),
  'lost-database': (disk) => disk.loseDatabase(),
  'lost-side-file': (disk) => {
    disk.slots = [undefined, undefined]
  },
  'old-snapshot': (disk, { old }) => disk.restore(old),
  'recent-snapshot': (disk, { recent }) => disk.restore(recent),
  'old-database': (disk, { old }) => disk.restore({ rows: old.rows, slots: disk.slots }),
  'commit-mark': damage('commit'),
  'table-of-rows': (disk) => disk.damageTable(rowsOn(disk)),
  'table-with-records': (disk) => {
    const records = STORED.filter(({ damaged }) => damaged !== 'refuse').map(({ name }) => `s${name}`)
    disk.damageTable([...rowsOn(disk), ...records.filter((key) => disk.get(key) !== undefined)])
  },
}

export const ACCIDENTS: Readonly<Record<string, Accident>> = {
  ...OF_FILES,
  ...Object.fromEntries(STORED.map(({ name }) => [name, damage(name)])),
}

/** Those that change what a start does. The table of records calls the loss of the others harmless, or fatal. */
export const GRAVE_ACCIDENTS: readonly string[] = [
  ...Object.keys(OF_FILES),
  ...STORED.filter(({ damaged }) => typeof damaged !== 'string').map(({ name }) => name),
]
