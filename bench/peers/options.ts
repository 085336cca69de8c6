/** The command line of `npm run bench -- --socket` and `--peers …`. */
import { parseArgs } from 'node:util'
import { SYSTEMS } from './systems.js'

export const ROWS = ['put', 'get', 'get-one'] as const
export type Row = (typeof ROWS)[number]

export interface Options {
  readonly systems: readonly string[]
  readonly inFlight: number
  /** Requests a second; undefined: the next one is sent when the last one was answered. */
  readonly rate: number | undefined
  readonly seconds: number
  readonly rounds: number
  readonly rows: readonly Row[]
  /** Ascending, so that each run builds on the keys of the one before. */
  readonly keys: readonly number[]
  readonly valueBytes: number
  readonly directory: string | undefined
  readonly jsonFile: string | undefined
  readonly pictureFile: string | undefined
}

const OTHERS = Object.keys(SYSTEMS).filter((name) => !/^(rotunda|floor)/.test(name))

export const peersUsage = `npm run bench -- --socket [options]            Rotunda by WebSocket and by HTTP, and the floor
npm run bench -- --peers nats,etcd [options]   Rotunda by WebSocket beside others: ${OTHERS.join(', ')}
npm run bench -- --peers rotunda-clear [options]   what it costs to encrypt between nodes
npm run bench -- --peers rotunda-log [options]     what our own storage engine saves
  --in-flight 128      requests under way, over three connections
  --rate 2000          requests a second, whatever the answers take; latencies count from when one was due
  --seconds 5          length of each measured window; before it two seconds of the same load, and twelve before the first
  --rounds 3           windows of each system for each row, in turns
  --only put,get       rows to run: ${ROWS.join(', ')} (of one replica, which may be behind)
  --keys 10000         keys; 10000,250000 measures with few and then with many
  --value-bytes 1024   size of a value
  --json FILE          also write every window there
  --picture FILE       draw what an operation costs there, as SVG`

export function peersOptions(args: readonly string[]): Options {
  const { values } = parseArgs({
    args: [...args],
    options: {
      socket: { type: 'boolean' },
      peers: { type: 'string' },
      'in-flight': { type: 'string', default: '128' },
      rate: { type: 'string' },
      seconds: { type: 'string', default: '5' },
      rounds: { type: 'string', default: '3' },
      only: { type: 'string', default: 'put,get' },
      keys: { type: 'string', default: '10000' },
      'value-bytes': { type: 'string', default: '1024' },
      dir: { type: 'string' },
      json: { type: 'string' },
      picture: { type: 'string' },
    },
  })
  const own = values.socket ? ['rotunda', 'rotunda-http', 'floor'] : ['rotunda']
  const inFlight = whole(values['in-flight'], 'in-flight')
  const keys = values.keys.split(',').map((text) => whole(text, 'keys'))
  if (keys.some((count) => count < inFlight))
    throw new RangeError('--keys: each request under way needs a key of its own (--in-flight)')
  return {
    systems: [...new Set([...own, ...known(values.peers?.split(',') ?? [], Object.keys(SYSTEMS), 'peers')])],
    inFlight,
    rate: values.rate === undefined ? undefined : whole(values.rate, 'rate'),
    seconds: whole(values.seconds, 'seconds'),
    rounds: whole(values.rounds, 'rounds'),
    rows: known(values.only.split(','), ROWS, 'only'),
    keys: keys.toSorted((one, other) => one - other),
    valueBytes: whole(values['value-bytes'], 'value-bytes'),
    directory: values.dir,
    jsonFile: values.json,
    pictureFile: values.picture,
  }
}

export function known<Name extends string>(
  given: readonly string[],
  names: readonly Name[],
  option: string,
): Name[] {
  return given.map((text) => {
    const name = names.find((each) => each === text)
    if (name === undefined) throw new RangeError(`--${option}: one of ${names.join(', ')}, not ${text}`)
    return name
  })
}

export function whole(text: string, name: string): number {
  if (!/^[1-9]\d{0,8}$/.test(text)) throw new RangeError(`--${name}: a whole number from 1, not ${text}`)
  return Number(text)
}
