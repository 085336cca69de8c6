/** The command line of `npm run bench:watch`. */
import { parseArgs } from 'node:util'
import { SMALLEST_VALUE_BYTES } from '../load/workload.js'
import { known, whole } from '../peers/options.js'
import { SYSTEMS } from '../peers/systems.js'

const PARTS = ['cost', 'latency', 'keys', 'bucket'] as const
const WATCHABLE = Object.keys(SYSTEMS).filter((name) => /^(rotunda|nats)/.test(name))

export const usage = `npm run bench:watch -- [options]
  --only cost,latency     parts to run; default: all
      cost                  a put without watchers, and with one on its bucket
      latency               from the acknowledgement to a watcher, at half load and at nearly none
      keys                  many watchers, each of a key of its own, beside NATS
      bucket                many watchers of one bucket, beside NATS
  --seconds 3             length of each measured window
  --rounds 4              windows of each row, in turns
  --warm-up 75            cost: seconds of load before the first window; the other parts take a tenth of it.
                          A put costs up to a fifth more in a cluster's first minute
  --build DIR             cost: also measure the build in this folder, without watchers
  --systems rotunda,nats  keys, bucket: the first is compared with the others. Also rotunda-clear, nats-unsynced
  --watchers 1000         keys, bucket: how many
  --connections 30        keys, bucket: the watchers' connections, spread over the three nodes
  --key-rate 500          keys: puts a second
  --bucket-rate 10        bucket: puts a second
  --value-bytes 1024      size of a value
  --dir DIR               where the nodes keep their data; default: the temporary folder`

/** `root`: the directory of this run. */
export type Options = ReturnType<typeof parseOptions> & { readonly root: string }

/** Throws for arguments that cannot be used. */
export function parseOptions(args: readonly string[]) {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: 'string', default: PARTS.join() },
      seconds: { type: 'string', default: '3' },
      rounds: { type: 'string', default: '4' },
      'warm-up': { type: 'string', default: '75' },
      build: { type: 'string' },
      systems: { type: 'string', default: 'rotunda,nats' },
      watchers: { type: 'string', default: '1000' },
      connections: { type: 'string', default: '30' },
      'key-rate': { type: 'string', default: '500' },
      'bucket-rate': { type: 'string', default: '10' },
      'value-bytes': { type: 'string', default: '1024' },
      dir: { type: 'string' },
    },
  })
  const valueBytes = whole(values['value-bytes'], 'value-bytes')
  if (valueBytes < SMALLEST_VALUE_BYTES)
    throw new RangeError(`--value-bytes: at least ${SMALLEST_VALUE_BYTES}`)
  return {
    parts: known(values.only.split(','), PARTS, 'only'),
    seconds: whole(values.seconds, 'seconds'),
    rounds: whole(values.rounds, 'rounds'),
    warmUpSeconds: whole(values['warm-up'], 'warm-up'),
    build: values.build,
    systems: known(values.systems.split(','), WATCHABLE, 'systems'),
    watchers: whole(values.watchers, 'watchers'),
    connections: whole(values.connections, 'connections'),
    keyRate: whole(values['key-rate'], 'key-rate'),
    bucketRate: whole(values['bucket-rate'], 'bucket-rate'),
    valueBytes,
    directory: values.dir,
  }
}
