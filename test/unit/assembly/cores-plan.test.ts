import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { coreConfig, withCores } from '../../../src/assembly/core-processes.js'
import type { NodeConfig } from '../../../src/config/node-config.js'
import { usableCores } from '../../../src/io/resources.js'
import { scratchFolder } from '../../support/scratch.js'

const OUTSIDE = { host: '10.0.0.1', port: 7500 }
const LOOPBACK = { host: '127.0.0.1', port: 7500 }

function configOf(dataDirectory: string, more: Partial<NodeConfig> = {}): NodeConfig {
  const config: Partial<NodeConfig> = {
    name: 'n1',
    dataDirectory,
    listen: { host: '10.0.0.1', port: 7400 },
    advertise: { host: 'db1', port: 80 },
    peerListen: OUTSIDE,
    peerAdvertise: { host: 'db1', port: 7500 },
    join: [],
    allowHosts: [],
    place: undefined,
    cores: undefined,
    ...more,
  }
  return config as NodeConfig
}

test('a new member takes all cores, unless it was told otherwise or shares its machine with the others', (t) => {
  const directory = scratchFolder(t)
  t.is(withCores(configOf(directory)).cores, usableCores())
  t.is(withCores(configOf(directory, { peerListen: LOOPBACK })).cores, undefined)
  t.is(withCores(configOf(directory, { place: 'n2' as never })).cores, usableCores())
})

test('started again it goes on with these, also if it was no member yet, until it is told a number', (t) => {
  const directory = scratchFolder(t)
  withCores(configOf(directory))
  mkdirSync(join(directory, 'rows'))
  t.is(withCores(configOf(directory)).cores, usableCores())
  t.is(withCores(configOf(directory, { cores: 1 })).cores, 1)
  t.is(withCores(configOf(directory)).cores, undefined)
})

test('a member stays as it is, also where the first released build made its directory', (t) => {
  const directory = scratchFolder(t)
  mkdirSync(join(directory, 'rows'))
  t.is(withCores(configOf(directory)).cores, undefined)
})

test('a further process listens where only this machine reaches it, and joins through the first', (t) => {
  const { name, listen, peerListen, advertise, join: seeds, dataDirectory } = coreConfig(configOf('/data'), 2)
  t.is(name, 'n1/2')
  t.deepEqual(
    [listen, peerListen],
    [
      { host: '127.0.0.1', port: 0 },
      { host: '127.0.0.1', port: 0 },
    ],
  )
  t.deepEqual(
    [advertise, ...seeds],
    [
      { host: 'db1', port: 80 },
      { host: 'db1', port: 7500 },
    ],
  )
  t.is(dataDirectory, join('/data', 'core-2'))
})
