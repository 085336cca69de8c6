import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import * as fc from 'fast-check'
import { COMMANDS } from '../../../src/cli/command-table.js'
import { commandHelp, defaultText, flagText, overview } from '../../../src/cli/help.js'
import { NARROWED_BY } from '../../../src/cli/ignored-settings.js'
import { resolve } from '../../../src/cli/resolve.js'
import { clustersPath } from '../../../src/cli/saved-clusters.js'
import { limits } from '../../../src/common/limits.js'
import { UsageError } from '../../../src/config/errors.js'
import { editDistance, nearest } from '../../../src/config/nearest.js'
import { nodeConfig } from '../../../src/config/node-config.js'
import {
  bytes,
  bytesText,
  hostPort,
  hostPortText,
  isLoopback,
  isWildcard,
  mysqlUrl,
  parseMysqlUrl,
  path,
} from '../../../src/config/parsers.js'
import { environmentVariable, setting, settingKeys } from '../../../src/config/settings.js'
import { newAuthority, newKey } from '../../../src/io/x509.js'
import { cases } from '../../support/full-run.js'
import { scratchFolder } from '../../support/scratch.js'

const command = (name: string) => COMMANDS.find((each) => each.name === name)!

/** Resolves a command line with a fake environment and fake files. */
function resolved(line: string, env: Record<string, string> = {}, files: Record<string, unknown> = {}) {
  const words = line.split(' ').filter((word) => word !== '')
  const isTwo = command(words.slice(0, 2).join(' ')) !== undefined
  const [name, args] = [words.slice(0, isTwo ? 2 : 1).join(' '), words.slice(isTwo ? 2 : 1)]
  const readBytes = (path: string) => {
    const content = files[path]
    if (content === undefined) throw Object.assign(new Error('absent'), { code: 'ENOENT' })
    if (content instanceof Uint8Array) return content
    return Buffer.from(typeof content === 'string' ? content : JSON.stringify(content))
  }
  return resolve(command(name), args, { env, readBytes })
}

const refused = test.macro((t, line: string, about: RegExp, env?: object, files?: object) => {
  const error = t.throws(
    () => resolved(line, env as Record<string, string>, files as Record<string, unknown>),
    { instanceOf: UsageError, message: about },
  )
  t.false(error.message.includes('\n'))
})

test('a flag goes before the environment, that before the file, that before the default', (t) => {
  const files = { 'a.json': { zone: 'file', weight: 2, name: 'file' } }
  const { settings } = resolved(
    'start --config a.json --name flag',
    { ROTUNDA_NAME: 'environment', ROTUNDA_ZONE: 'environment' },
    files,
  )
  t.is(settings.name, 'flag')
  t.is(settings.zone, 'environment')
  t.is(settings.weight, 2)
  t.is(settings.engine, 'rocksdb')
})

test('every setting can be given as flag, as variable and as key, and means the same', (t) => {
  const samples: Record<string, string> = {
    name: 'n1', data: 'd', listen: '[::1]:1', peerListen: 'h:2', advertise: 'a:3', peerAdvertise: 'b:4', join: 'x:1,y:2',
    awaitMembers: '3', zone: 'z', weight: '2.5', cores: '4', secretFile: 's', engine: 'memory', mysqlUrl: 'mysql://u:p@db:1/d', mysqlPasswordFile: 'p', mysqlCa: 'a', durability: 'os', n: '5', partitions: '64',
    valueBytes: '2MiB', cacheBytes: '1GiB', hintBytes: '1MiB', scrubPeriod: '7d', freeSpaceFloor: '4096', logLevel: 'debug', stopWithParent: 'true',
    nodes: '5', port: '1234', url: 'http://h:1/', timeout: '10', r: 'one', w: 'all', context: 'abc', showContext: 'true',
    operation: 'op', ttl: '30m', contentType: 'text/plain', meta: 'a=b', file: 'f', versions: 'true', watch: 'true', json: 'true',
    forceKeep: 'true', adopt: 'true', loseData: 'true', revive: 'true', noRevive: 'true', noCreate: 'true',
    series: 'true', keep: '7d', upload: 'true', waitForMembers: '2m', overdueAfter: '3h', verify: 'true', from: 'b', at: '2030-01-31', bucket: 'b', overwrite: 'true',
    writtenAfter: '2030-01-31', prune: 'true', into: 'c', restoreAtomic: 'true', allBuckets: 'true', allowTorn: 'true', dryRun: 'true',
    allowReaped: 'true', salvage: 'true', force: 'true', replace: 'n2', wait: 'true', waitToStop: 'true', stopZones: 'z', majorityOnly: 'true', transferRate: '1MiB', transfers: '5',
    allowHost: 'rotunda,rotunda.prod', keepAlive: '650', drain: '9', allowOrigin: 'https://shop.example,*',
    devListen: '0.0.0.0', key64: 'true', conflicts: 'true', prefix: 'a', limit: '5', replaceValue: 'true', newCluster: 'true',
    address: '10.0.0.1', dir: 'etc', hosts: '2', validFor: '1h', replaceToken: 'true', joinOnly: 'true',
    peerLinks: 'clear', tls: 'auto', tlsCa: 'ca.pem', tlsCaKey: 'ca.key', tlsCert: 'c.pem', tlsKey: 'k.pem', ca: 'ca.pem', tlsClientCa: 'ca.pem', tlsClientAuth: 'optional',
    cert: 'c.pem', key: 'k.pem', byCertificate: 'true', lockOut: 'true', connectionString: 'true', connectTo: 'https://lb:1', auditLog: 'a.log',
    noWait: 'true', lockTimeout: '90000', lease: '90s', paceFor: '2h', label: 'me', start: 'a', end: 'b', reverse: 'true', values: 'true',
    waitForCompaction: 'true', cancelCompaction: 'true',
    waitForIndex: 'true', index: 'f', equals: '1', oneOf: '[1]', fromTerm: '1', below: '2', startsWith: '"a"',
    keyField: 'a,b', numbers: 'c', decimal: 'comma', encoding: 'latin2',
    pad: 'a:8', columns: 'a,b', dialect: 'mysql', null: 'NA', nest: 'true', headerLine: '3', shortRows: 'true', types: 'a:time,b:json', timeZone: 'UTC', repeatedHour: 'later',
    exact: 'true', anonymousNarrowTokens: 'true', noInitial: 'true', cursor: 'c', atomic: 'true',
    requireAuth: 'true', under: 'a/', seconds: '5', inFlight: '7', benchValueBytes: '5', keys: '9', reads: '90', rate: '8', tokenFile: 't', out: 'o', scope: 'read:a,write:a', ends: '2030-01-31',
  } // biome-ignore format: one table
  for (const each of COMMANDS) {
    const operands = each.operands.filter(({ optional }) => !optional).map(({ name }) => name)
    const untouched = resolved(`${each.name} ${operands.join(' ')}`).settings
    for (const key of each.settings.filter((one) => one !== 'config' && one !== 'cluster')) {
      const { flag, shape, longName = flag } = setting(key)
      const sample = samples[key]!
      const inFile = shape === undefined ? sample === 'true' : sample
      // The test of ignored settings has these.
      if (each.flagsOnly?.includes(key) && NARROWED_BY[each.name]?.includes(key)) continue
      const ways = [
        resolved(`${each.name} ${operands.join(' ')} --${flag}${shape === undefined ? '' : `=${sample}`}`),
        resolved(`${each.name} ${operands.join(' ')}`, { [environmentVariable(setting(key))]: sample }),
        // `init` and `join` write a configuration file, and read none.
        ...(each.settings.includes('config') ? [key, longName] : []).map((name) =>
          resolved(`${each.name} ${operands.join(' ')} --config c`, {}, { c: { [name]: inFile } }),
        ),
      ]
      if (each.flagsOnly?.includes(key)) for (const { given } of ways.splice(1)) t.false(given.has(key), key)
      for (const { settings, given } of ways) {
        t.is(JSON.stringify(settings[key]), JSON.stringify(ways[0]!.settings[key]), key)
        t.not(JSON.stringify(settings[key]), JSON.stringify(untouched[key]), key)
        t.true(given.has(key))
      }
    }
  }
})

test('a setting that would be ignored is refused if it narrows what a command destroys', (t) => {
  for (const [name, keys] of Object.entries(NARROWED_BY)) {
    const { operands, settings, flagsOnly } = command(name)
    const line = `${name} ${operands.map((operand) => operand.name).join(' ')}`
    for (const key of [...keys, 'dryRun' as const]) {
      if (settings.includes(key) && !flagsOnly?.includes(key)) continue
      const [variable, isSwitch] = [environmentVariable(setting(key)), setting(key).shape === undefined]
      t.throws(() => resolved(line, { [variable]: '1' }), {
        message: new RegExp(`^${variable} would be ignored`),
      })
      t.throws(() => resolved(`${line} --config c`, {}, { c: { [key]: isSwitch || '1' } }), {
        message: /in c .* would be ignored/,
      })
      if (isSwitch) t.notThrows(() => resolved(line, { [variable]: 'false' }))
    }
  }
  t.throws(() => resolved('restore d --bucket b --overwrite', { ROTUNDA_PREFIX: 'a' }), {
    message: /only as a flag/,
  })
  t.is(resolved('restore d --prefix b', { ROTUNDA_PREFIX: 'a' }).settings.prefix, 'b')
  t.is(resolved('clear b', { ROTUNDA_PREFIX: 'a', ROTUNDA_ENV: 'prod' }).settings.prefix, 'a')
  for (const line of ['clear b', 'restore d']) {
    t.throws(() => resolved(line, { ROTUNDA_PREFIX: '' }), { message: /^ROTUNDA_PREFIX is empty/ })
    for (const name of ['ROTUNDA_PREFX', 'rotunda_prefix'])
      t.throws(() => resolved(line, { [name]: 'a' }), { message: /may be meant as --prefix/ })
  }
  t.throws(() => resolved('restore d', { ROTUNDA_DRYRUN: 'true' }), { message: /may be meant as --dry-run/ })
})

test('other settings that seem meant for a command get a warning, and those of a node get none', (t) => {
  const cases: readonly [string, Record<string, string>, string][] = [
    [
      'put b k v',
      { ROTUNDA_LOCK_TTL: '1h' },
      'ROTUNDA_LOCK_TTL is ignored: put takes --ttl from ROTUNDA_TTL',
    ],
    [
      'put b k v',
      { ROTUNDA_REPLACE: 'true' },
      'ROTUNDA_REPLACE is ignored: put takes --replace from ROTUNDA_REPLACE_VALUE',
    ],
    ['lock b k x', { ROTUNDA_TTL: '1h' }, 'ROTUNDA_TTL is ignored: lock takes --ttl from ROTUNDA_LOCK_TTL'],
    [
      'restore d',
      { ROTUNDA_PRUNE: 'true' },
      'ROTUNDA_PRUNE is ignored: restore takes --prune only as a flag',
    ],
    ['export b -', { ROTUNDA_FROM: 'd' }, 'ROTUNDA_FROM is ignored: export takes --from only as a flag'],
    ['backup d --name n1', {}, '--name is ignored without --data'],
    ['ring plan leave n1 --weight 2', {}, '--weight is ignored except for join and replace'],
  ]
  for (const [line, env, warning] of cases) t.deepEqual(resolved(line, env).warnings, [warning])
  const ofNode = {
    ROTUNDA_NAME: 'n1',
    ROTUNDA_DATA: 'd',
    ROTUNDA_ZONE: 'z',
    ROTUNDA_LISTEN: 'h:1',
    ROTUNDA_VALUE_BYTES: '1MiB',
  }
  for (const line of ['backup d', 'ok-to-stop n1', 'bench', 'dev', 'ring plan leave n1'])
    t.deepEqual(resolved(line, ofNode).warnings, [], line)
})

test('--url takes several addresses: with commas, repeated, as a variable and as a list in the file', (t) => {
  const ways = [
    resolved('status --url a:1,http://b:2'),
    resolved('status --url a:1 --url b:2'),
    resolved('status', { ROTUNDA_URL: 'a:1, b:2' }),
    resolved('status --config c', {}, { c: { url: ['a:1', 'b:2'] } }),
    resolved('status --url http://u:pass,word@a:1,http://b:2'),
  ]
  for (const { settings } of ways)
    t.deepEqual([settings.url.host, settings.urls.map(({ host }) => host)], ['a:1', ['a:1', 'b:2']])
  t.throws(() => resolved('status --url a:1,'), { message: /^--url wants a node's URL/ })
})

test('a key of the shared file does not count as given for a command that lacks it', (t) => {
  // With `data`, a command would take itself for one that reads files, and would not choose among the addresses.
  const { given } = resolved(
    'status --config c',
    {},
    { c: { url: ['a:1', 'b:2'], data: 'd', secretFile: 's' } },
  )
  t.deepEqual([...given].sort(), ['config', 'url'])
})

test('a remembered cluster is asked where nothing else says which, and its token is shown to no other', (t) => {
  const env = { XDG_CONFIG_HOME: '/cfg', APPDATA: '/cfg' }
  const prod = { url: 'https://prod:1', ca: 'prod.pem', tokenFile: 'prod.token', cert: 'a', key: 'b' }
  const clusters = { prod, test: { url: 'http://test:1' } }
  const asked = (line: string, more: Record<string, string> = {}, inUse: string | null = 'prod') => {
    const files = {
      [clustersPath(env)!]: { inUse, clusters },
      c: { url: 'http://file:1', tokenFile: 'file' },
    }
    const { cluster, url, ca, cert, key, tokenFile } = resolved(line, { ...env, ...more }, files).settings
    return [cluster, url.host, ca, cert, key, tokenFile].join(' ').trim()
  }
  const whole = 'prod prod:1 prod.pem a b prod.token'
  t.is(asked('status'), whole)
  t.is(asked('status', {}, null), '127.0.0.1:7400')
  t.is(asked('status --cluster prod', { ROTUNDA_URL: 'env:1', ROTUNDA_CA: 'env' }, null), whole)
  t.is(asked('status --url flag:1'), 'flag:1')
  t.is(asked('status --url flag:1', { ROTUNDA_CLUSTER: 'prod' }), 'flag:1')
  t.is(asked('status', { ROTUNDA_URL: 'env:1' }, null), 'env:1')
  t.is(asked('status --config c'), 'file:1    file')
  t.is(asked('status', { ROTUNDA_CLUSTER: 'test' }, null), 'test test:1')
  t.is(asked('status --token-file own --cert own'), 'prod prod:1 prod.pem own  own')
  t.is(asked('cluster add other --url new:1'), 'new:1')
  t.throws(() => asked('status --cluster prod --url flag:1'), { message: /^--url and --cluster each say/ })
  t.throws(() => asked('status --cluster pord'), { message: /"pord", which is not known here: .* prod;/ })
})

/** The shell of the manual, on a host of production. */
const PRODUCTION = { ROTUNDA_CONFIG: 'prod.json', ROTUNDA_TOKEN_FILE: 'admin.token' }

function inShell(line: string, variables: Record<string, string>, inUse: string | null = null) {
  const env = { XDG_CONFIG_HOME: '/cfg', APPDATA: '/cfg' }
  const clusters = {
    staging: { url: 'https://staging:1' },
    own: { url: 'https://own:1', tokenFile: 'own.token' },
    prod: { url: 'https://p2:1' },
  }
  return resolved(
    line,
    { ...env, ...variables },
    {
      [clustersPath(env)!]: { inUse, clusters },
      'prod.json': {
        ...{ url: 'https://p1:1', join: ['p1:2', 'p2:2', '[::2]:2'], secretFile: 'secret' },
        ...{ tokenFile: 'status.token', ca: 'prod.pem', cert: 'node.pem' },
      },
      'other.json': { url: 'https://other:1' },
      'bare.json': { tokenFile: 'bare.token' },
    },
  )
}

/** The host that is asked, and all credentials that go there. */
function sent(...args: Parameters<typeof inShell>): string {
  const { settings, token } = inShell(...args)
  const { url, tokenFile, ca, cert, secretFile } = settings
  return [url.host, tokenFile, token, ca, cert, secretFile].filter(Boolean).join(' ')
}

test('sources that name different clusters are refused, unless a flag decides', (t) => {
  const conflicts: [string, Record<string, string>, string | null][] = [
    ['clear carts', PRODUCTION, 'staging'],
    ['clear carts', { ROTUNDA_URL: 'env:1' }, 'staging'],
    ['clear carts', { ROTUNDA_CLUSTER: 'own' }, 'staging'],
    ['clear carts', { ...PRODUCTION, ROTUNDA_URL: 'https://staging:1' }, null],
    ['clear carts', { ...PRODUCTION, ROTUNDA_CLUSTER: 'staging' }, null],
    ['clear carts --config other.json', { ROTUNDA_URL: 'env:1' }, null],
    ['clear carts', { ROTUNDA_URL: 'https://staging:1/other' }, 'staging'],
  ]
  for (const [line, env, inUse] of conflicts) {
    t.throws(() => sent(line, env, inUse), { instanceOf: UsageError, message: /name different clusters/ })
    t.is(sent(`${line} --cluster own`, env, inUse), 'own:1 own.token')
    t.is(sent(`${line} --url flag:1`, env, inUse), 'flag:1')
  }
  t.is(sent('status --config prod.json', {}, 'staging'), 'p1:1 status.token prod.pem node.pem')
  t.is(sent('status', PRODUCTION, 'prod'), 'p1:1 admin.token prod.pem node.pem')
  t.regex(inShell('cluster use staging', PRODUCTION).warnings.join(), /this shell will be refused/)
  t.deepEqual(inShell('cluster use prod', PRODUCTION).warnings, [])
  t.notThrows(() => inShell('backup out --data d', PRODUCTION, 'staging'))
})

test('credentials go only to the cluster that their source names', (t) => {
  const shell = { ...PRODUCTION, ROTUNDA_TOKEN: 'T' }
  t.is(sent('token create a --cluster staging', shell), 'staging:1')
  t.is(sent('token create a --url https://staging:1', shell), 'staging:1')
  t.is(sent('cluster add staging --url https://staging:1', shell), 'staging:1')
  t.is(sent('status --config other.json', shell), 'other:1')
  t.is(sent('status --url http://p1:1', shell), 'p1:1')
  t.is(sent('status --url https://p1:9', shell), 'p1:9')
  t.is(sent('status --url b:1', { ROTUNDA_URL: 'a:1', ROTUNDA_TOKEN: 'T' }), 'b:1')
  t.is(sent('status --url b:1', { ROTUNDA_CLUSTER: 'own', ROTUNDA_TOKEN: 'T' }), 'b:1')
  t.is(sent('status', { ROTUNDA_TOKEN: 'T', ROTUNDA_CONFIG: 'bare.json' }, 'staging'), 'staging:1')
  t.is(sent('status', { ROTUNDA_TOKEN_FILE: 'loose.token' }, 'own'), 'own:1 own.token')
  t.regex(inShell('status --cluster staging', shell).warnings.join(), /^ROTUNDA_TOKEN_FILE was not given for/)
  t.deepEqual(inShell('status --cluster own', shell).warnings, [])
  const added = 'cluster add lb --url https://lb:1 --token-file loose.token'
  t.regex(inShell(added, { ROTUNDA_CONFIG: 'prod.json' }).warnings.join(), /\bca\b.* was not given for/)
})

test('a token of the environment is withheld if its URL and its file name different clusters', (t) => {
  t.is(
    sent('status --url https://staging:1', { ...PRODUCTION, ROTUNDA_URL: 'https://staging:1' }),
    'staging:1',
  )
  t.is(sent('status --cluster staging', { ...PRODUCTION, ROTUNDA_CLUSTER: 'staging' }), 'staging:1')
})

test('credentials reach every address of their own cluster', (t) => {
  for (const url of ['p1:1', 'p1:1/2', 'p2:1', '[::2]:1'])
    t.regex(sent(`status --url https://${url}`, PRODUCTION), / admin.token prod.pem node.pem$/, url)
  t.is(sent('token create a', PRODUCTION), 'p1:1 admin.token prod.pem node.pem secret')
  t.is(sent('cluster add prod', PRODUCTION, 'staging'), 'p1:1 admin.token prod.pem node.pem')
  t.is(sent('status --config prod.json --token-file own', PRODUCTION), 'p1:1 own prod.pem node.pem')
  t.is(sent('status --url a:1', { ROTUNDA_TOKEN: 'T', ROTUNDA_CA: 'ca' }), 'a:1 T ca')
  t.is(
    sent('status --url localhost:1', { ROTUNDA_URL: 'a:1,127.0.0.1:1', ROTUNDA_TOKEN: 'T' }),
    'localhost:1 T',
  )
  t.is(sent('status --config other.json', { ROTUNDA_TOKEN: 'T' }), 'other:1 T')
  t.is(sent('status', { ROTUNDA_CLUSTER: 'staging', ROTUNDA_TOKEN: 'T' }), 'staging:1 T')
  t.is(sent('status --config bare.json --url a:1', {}), 'a:1 bare.token')
  t.is(sent('status', { ROTUNDA_TOKEN: 'T' }), '127.0.0.1:7400 T')
})

test('a file of remembered clusters that is damaged stops the command: another cluster would be asked', (t) => {
  const env = { XDG_CONFIG_HOME: '/cfg', APPDATA: '/cfg' }
  for (const text of ['{', '{"inUse": "a", "clusters": {}}', '{"inUse": null, "clusters": {"a": {}}}']) {
    const files = { [clustersPath(env)!]: text }
    t.throws(() => resolved('status', env, files), {
      instanceOf: UsageError,
      message: /is damaged: remove it/,
    })
    t.is(resolved('status --url h:1', env, files).settings.url.host, 'h:1')
  }
})

test('a choice may be in capitals', (t) => {
  const { settings } = resolved('start --engine Memory', { ROTUNDA_LOG_LEVEL: 'INFO' })
  t.deepEqual([settings.engine, settings.logLevel], ['memory', 'info'])
})

test('settings are frozen', (t) => {
  t.true(Object.isFrozen(resolved('status').settings))
  t.true(Object.isFrozen(nodeConfig(resolved('start --name a --data d'))))
})

test('an empty environment variable counts as none', (t) => {
  t.is(resolved('start', { ROTUNDA_ZONE: '' }).settings.zone, 'default')
})

test('lists are joined over repeated flags and commas; in the file a list is a list', (t) => {
  const expected = [
    { host: 'a', port: 1 },
    { host: 'b', port: 2 },
    { host: 'c', port: 3 },
  ]
  t.deepEqual(resolved('start --join a:1,b:2 --join c:3').settings.join, expected)
  t.deepEqual(resolved('start --config c', {}, { c: { join: ['a:1', 'b:2,c:3'] } }).settings.join, expected)
  t.deepEqual(resolved('put b k v --meta a=1 --meta b=x=y').settings.meta, [
    ['a', '1'],
    ['b', 'x=y'],
  ])
})

test('a file may hold keys of other commands, named by flag or environment', (t) => {
  const files = { c: { nodes: 5, url: 'http://h:1', zone: 'z' } }
  t.is(resolved('start --config c', {}, files).settings.zone, 'z')
  t.is(resolved('start', { ROTUNDA_CONFIG: 'c' }, files).settings.zone, 'z')
  t.is(resolved('status --config c', {}, files).settings.url.href, 'http://h:1/')
})

test('a file as Windows saves it', (t) => {
  const text = '{\r\n  "zone": "z",\r\n  "data": "Größe"\r\n}\r\n'
  for (const c of [Buffer.from(`\uFEFF${text}`), Buffer.from(`\uFEFF${text}`, 'utf16le')]) {
    const { settings, warnings } = resolved('start --config c', {}, { c })
    t.deepEqual([settings.zone, settings.data, warnings], ['z', 'Größe', []])
  }
})

test('a key that is in the file twice is refused', (t) => {
  t.throws(() => resolved('start --config c', {}, { c: '{"zone": "a",\n "zone": "b"}' }), {
    message: 'c (line 2, column 2) gives zone twice: remove one',
  })
})

// Windows allows no double quote in a name.
const onPosix = process.platform === 'win32' ? test.skip : test

onPosix('a directory whose name has the quotes in it is named: it may hold data', (t) => {
  const directory = scratchFolder(t)
  const quoted = join(directory, '"')
  mkdirSync(quoted)
  const around = `"${directory}"`
  t.throws(() => path(around), { message: /^has quotes around it: write only \// })
  t.is(path(quoted), quoted)
  mkdirSync(join(directory, 'kv\r'))
  t.throws(() => path(join(directory, 'kv\r')), {
    message: /kv\\r" is there: if it holds your data, rename it first$/,
  })
  mkdirSync(join(directory, 'kv '))
  t.is(path(join(directory, 'kv ')), join(directory, 'kv '))
})

test('variables that nothing reads are named, each with the nearest one', (t) => {
  const unknown = (name: string) => resolved('start', { [name]: 'x' }).warnings
  const nearestTo = (name: string) => /known name is (\w+)$/.exec(unknown(name)[0] ?? '')?.[1]
  t.deepEqual(unknown('ROTUNDA_DATA_DIR'), [
    'ROTUNDA_DATA_DIR is ignored: the nearest known name is ROTUNDA_DATA',
  ])
  t.is(nearestTo('ROTUNDA_DATA_DIRECTORY'), 'ROTUNDA_DATA')
  t.is(nearestTo('ROTUNDA_LISTEN_ADDR'), 'ROTUNDA_LISTEN')
  t.is(nearestTo('ROTUNDA_SECRETFILE'), 'ROTUNDA_SECRET_FILE')
  if (process.platform !== 'win32') t.is(nearestTo('rotunda_zone'), 'ROTUNDA_ZONE')
  t.deepEqual(resolved('get b k', { ROTUNDA_ZONE: 'z', ROTUNDA_NODES: '3', HOME: '/' }).warnings, [])
})

test('what Kubernetes says of services called rotunda is not for us', (t) => {
  const env = {
    ROTUNDA_SERVICE_HOST: '10.0.0.1',
    ROTUNDA_SERVICE_PORT: '7400',
    ROTUNDA_SERVICE_PORT_HTTP: '7400',
    ROTUNDA_PORT: 'tcp://10.0.0.1:7400',
    ROTUNDA_PORT_7400_TCP: 'tcp://10.0.0.1:7400',
    ROTUNDA_PORT_7400_TCP_PROTO: 'tcp',
    ROTUNDA_PORT_7400_TCP_PORT: '7400',
    ROTUNDA_PORT_7400_TCP_ADDR: '10.0.0.1',
    ROTUNDA_PEERS_SERVICE_HOST: '10.0.0.2',
    ROTUNDA_PEERS_PORT: 'tcp://10.0.0.2:7500',
    ROTUNDA_PEERS_PORT_7500_TCP_ADDR: '10.0.0.2',
  }
  for (const line of ['dev', 'start', 'status']) {
    const { settings, given, warnings } = resolved(line, env)
    t.deepEqual([settings.port, given.size, warnings], [7400, 0, []], line)
  }
  t.is(resolved('dev', { ROTUNDA_PORT: '7600' }).settings.port, 7600)
  t.is(resolved('status', { ROTUNDA_PEERS_PORT: '7500' }).warnings.length, 1)
})

test('a URL is a URL, or host and port; what only looks like one is not looked up', (t) => {
  const href = (text: string) => resolved('status', { ROTUNDA_URL: text }).settings.url.href
  t.is(href('127.0.0.1:7400'), 'http://127.0.0.1:7400/')
  t.is(href('node-1.example.org'), 'http://node-1.example.org/')
  t.is(href('[::1]:7400'), 'http://[::1]:7400/')
  t.is(href('HTTPS://h/rotunda/'), 'https://h/rotunda/')
  t.is(href('http:7400'), 'http://http:7400/')
  for (const text of [
    '7400',
    ':7400',
    'http:/127.0.0.1:7400',
    'http//127.0.0.1:7400',
    'h:1/?a',
    'h:1/#a',
    'ftp://h',
  ])
    t.throws(() => href(text), { instanceOf: UsageError, message: /^ROTUNDA_URL wants a node's URL/ }, text)
})

test('an unknown flag', refused, 'start --lisen h:1', /^unknown flag --lisen; .* --listen$/)
test('a flag of another command', refused, 'start --nodes 3', /start takes no --nodes, which belongs to: dev/)
test('a zone may have a space, as in rotunda zone', (t) => {
  t.is(resolved('start', { ROTUNDA_ZONE: 'rack b' }).settings.zone, 'rack b')
})
test('a long zone', refused, `start --zone ${'é'.repeat(33)}`, /a name of 1 to 64 bytes/)
test('a flag twice', refused, 'start --zone a --zone b', /^--zone is given twice$/)
test('a flag without its value', refused, 'start --name', /^--name needs a value/)
test('a flag that would swallow the next', refused, 'start --name --data d', /^--name needs a value/)
test('a bad value names the flag', refused, 'start --weight heavy', /^--weight wants .* not "heavy"$/)
test('a bad value names the variable', refused, 'start', /^ROTUNDA_N wants/, { ROTUNDA_N: '0' })
test(
  'a bad value names key and file',
  refused,
  'start --config c',
  /^n in c \(line 1, column 2\) wants/,
  {},
  { c: { n: 16 } },
)
test(
  'a wrong type in the file',
  refused,
  'start --config c',
  /^n in c \(.*\) wants a string or a number/,
  {},
  { c: { n: true } },
)
test(
  'a word for a switch in the file',
  refused,
  'status --config c',
  /^json in c \(.*\) wants true or false/,
  {},
  { c: { json: 'yes' } },
)
test('null in the file', refused, 'start --config c', /^zone in c \(.*\) wants/, {}, { c: { zone: null } })
test(
  'an unknown key',
  refused,
  'start --config c',
  /unknown key "lisen" in c \(line 1, column 2\); .* "listen"$/,
  {},
  { c: { lisen: 'h:1' } },
)
test(
  '__proto__ as a key',
  refused,
  'start --config c',
  /unknown key "__proto__"/,
  {},
  { c: '{"__proto__": {"zone": "z"}}' },
)
test(
  'a key twice',
  refused,
  'start --config c',
  /gives peerListen twice: remove one/,
  {},
  { c: { peerListen: 'h:1', 'peer-listen': 'h:2' } },
)
test('the file in the file', refused, 'start --config c', /unknown key "config"/, {}, { c: { config: 'd' } })
test(
  'a file that is no JSON',
  refused,
  'start --config c',
  /^c is not JSON \(line 2, column 7\): /,
  {},
  { c: '{\n"n": 3' },
)
test('a file that is no object', refused, 'start --config c', /one JSON object/, {}, { c: [] })
test('a file that is not there', refused, 'start --config c', /file c, named by --config, does not exist/)
test(
  'a file in a code page',
  refused,
  'start --config c',
  /^the configuration file c, named by --config, is not in UTF-8 \(line 1, column 13\), .*: save it as UTF-8$/,
  {},
  { c: Buffer.from('{"data": "Größe"}', 'latin1') },
)
test(
  'quotes that a compose file kept',
  refused,
  'start',
  /^ROTUNDA_DATA has quotes around it: write only \/srv\/kv$/,
  {
    ROTUNDA_DATA: '"/srv/kv"',
  },
)
test(
  'quotes in a flag',
  refused,
  "start --data '/srv/kv'",
  /^--data has quotes around it: write only \/srv\/kv$/,
)
test(
  'quotes in the file',
  refused,
  'start --config c',
  /^data in c \(line 1, column 2\) has quotes around it/,
  {},
  {
    c: { data: '“/srv/kv”' },
  },
)
test('quotes around a name', refused, 'start', /^ROTUNDA_NAME has quotes around it: write only n1$/, {
  ROTUNDA_NAME: "'n1'",
})
test('quotes around a member', refused, 'start --replace "n1"', /^--replace has quotes around it/)
test('quotes around an operand', refused, "leave 'n1'", /^MEMBER has quotes around it: write only n1$/)
test('quotes around a directory', refused, 'backup "/b"', /^DIR has quotes around it: write only \/b$/)
test(
  'a unit that is none',
  refused,
  'start --cache-bytes 1Mbit',
  /^--cache-bytes wants a size from 0 to 1TiB, with a unit /,
)
test('quotes around a URL', refused, 'status', /^ROTUNDA_URL has quotes around it/, {
  ROTUNDA_URL: '"http://127.0.0.1:7400"',
})
test('quotes around the path of the file itself', refused, 'start', /^ROTUNDA_CONFIG has quotes around it/, {
  ROTUNDA_CONFIG: '"c"',
})
test('a line end of Windows', refused, 'start', /^ROTUNDA_DATA ends with a line end, "\/srv\/kv\\r": .*LF/, {
  ROTUNDA_DATA: '/srv/kv\r',
})
test('the same in an address', refused, 'start', /^ROTUNDA_LISTEN ends with a line end/, {
  ROTUNDA_LISTEN: '127.0.0.1:7400\r',
})
test(
  'a path of Windows with one backslash, which JSON takes for something else',
  refused,
  'start --config c',
  /^data in c \(.*\) holds a control character, "C:\\rotunda"; in a JSON file a backslash is written twice$/,
  {},
  { c: String.raw`{"data": "C:\rotunda"}` },
)
test('a home that no shell has put in', refused, 'start --data=~/kv', /^--data is "~\/kv", in which no shell/)
test(
  'a variable that nothing has replaced',
  refused,
  'start',
  /^ROTUNDA_DATA is "\$\{HOME\}\/kv", in which nothing/,
  {
    // biome-ignore lint/suspicious/noTemplateCurlyInString: that is the mistake
    ROTUNDA_DATA: '${HOME}/kv',
  },
)
test('a space around a path', refused, 'start', /^ROTUNDA_DATA is "\/srv\/kv ", with a space/, {
  ROTUNDA_DATA: '/srv/kv ',
})
test('a missing operand', refused, 'get b', /get needs KEY; usage: rotunda get BUCKET KEY/)
test('an operand too many', refused, 'get a b c', /get got an extra argument, "c"/)
test(
  'an address without its flag',
  refused,
  'cluster add a http://b:7400',
  /add takes an address as --url http:\/\/b:7400$/,
)
test('an operand for a command without', refused, 'status now', /status takes no operand/)
test('an operand with a hyphen', refused, 'put b k -5', /unknown flag -5 \(an operand .* after --\)/)

test('what follows -- is an operand', (t) => {
  t.deepEqual(resolved('put b k -- --json').operands, ['b', 'k', '--json'])
})

test('start needs a name and a directory, and two different addresses', (t) => {
  t.throws(() => nodeConfig(resolved('start --data d')), { message: /needs --name/ })
  t.throws(() => nodeConfig(resolved('start --name n')), { message: /needs --data/ })
  t.throws(() => nodeConfig(resolved('start --name n --data d --listen h:1 --peer-listen h:1')), {
    message: /same address/,
  })
})

test('defaults are those of the contract', (t) => {
  const config = nodeConfig(resolved('start --name n --data d'))
  t.deepEqual(config.listen, { host: '127.0.0.1', port: 7400 })
  t.deepEqual(config.peerListen, { host: '127.0.0.1', port: 7500 })
  t.deepEqual(config.advertise, config.listen)
  t.deepEqual(config.peerAdvertise, config.peerListen)
  t.deepEqual([config.durability, config.engine, config.valueBytes], ['fsync', 'rocksdb', 1024 * 1024])
  t.true(config.loopbackOnly)
  t.is(resolved('status').settings.url.href, 'http://127.0.0.1:7400/')
  const { nodes, port, data } = resolved('dev').settings
  t.deepEqual([nodes, port, data], [3, 7400, undefined])
})

test('one address off loopback is off loopback', (t) => {
  const off = (flags: string) => nodeConfig(resolved(`start --name n --data d ${flags}`)).loopbackOnly
  t.false(off('--listen 10.0.0.1:1'))
  t.false(off('--peer-listen 10.0.0.1:1'))
  t.false(off('--peer-listen 0.0.0.0:1 --peer-advertise h:1'))
})

test('a peer address fits the handshake', (t) => {
  const withHost = (length: number) =>
    nodeConfig(resolved(`start --name n --data d --peer-advertise ${'h'.repeat(length)}:7500`))
  t.notThrows(() => withHost(245))
  t.throws(() => withHost(246), { instanceOf: UsageError, message: /at most 245 characters/ })
})

test('what others are told is an address that they can connect to', (t) => {
  for (const flags of ['--advertise 0.0.0.0:1', '--peer-advertise 0.0.0.0:1', '--peer-advertise [::]:1'])
    t.throws(() => nodeConfig(resolved(`start --name n --data d ${flags}`)), {
      instanceOf: UsageError,
      message: /^--(peer-)?advertise is the address that others connect to/,
    })
})

test('names that a node answers to are given as a list, without ports', (t) => {
  const names = (flags: string, files = {}) =>
    nodeConfig(resolved(`start --name n --data d ${flags}`, {}, files)).allowHosts
  t.deepEqual(names(''), [])
  t.deepEqual(names('--allow-host rotunda,rotunda.prod --allow-host db.example.com.'), [
    'rotunda',
    'rotunda.prod',
    'db.example.com.',
  ])
  t.deepEqual(names('--config c', { c: { allowHost: ['a', 'b,c'] } }), ['a', 'b', 'c'])
  for (const wrong of ['rotunda:7400', 'http://rotunda', 'a/b', '*'])
    t.throws(() => names(`--allow-host ${wrong}`), { message: /^--allow-host wants names without ports/ })
})

test('origins of web pages are kept as browsers write them', (t) => {
  const origins = (flags: string) => nodeConfig(resolved(`start --name n --data d ${flags}`)).allowOrigins
  t.deepEqual(origins(''), [])
  t.deepEqual(origins('--allow-origin HTTPS://Shop.example:443/,http://a.example:8080 --allow-origin *'), [
    'https://shop.example',
    'http://a.example:8080',
    '*',
  ])
  t.deepEqual(origins('--allow-origin capacitor://localhost'), ['capacitor://localhost'])
  for (const wrong of [
    'shop.example',
    'https://shop.example/app',
    'https://*.example',
    'null',
    'https://a@b',
  ])
    t.throws(() => origins(`--allow-origin ${wrong}`), {
      message: /^--allow-origin wants origins such as https:/,
    })
})

test('an address with a zone is refused wherever it is given, and the sentence says why', (t) => {
  for (const given of [
    'start --listen [fe80::1%lo]:1',
    'start --peer-listen [fe80::1%lo]:1',
    'start --join [fe80::1%lo]:1',
    'start --allow-host fe80::1%lo',
    'dev --listen fe80::1%lo',
    'status --url http://[fe80::1%25lo]:1',
  ])
    t.throws(
      () => resolved(given),
      { instanceOf: UsageError, message: /^--[a-z-]+ has a zone \(%lo\)/ },
      given,
    )
})

test('dev listens at one host, whose ports follow from --port', (t) => {
  t.is(resolved('dev --listen 0.0.0.0').settings.devListen, '0.0.0.0')
  t.is(resolved('dev --listen [::1]').settings.devListen, '::1')
  t.throws(() => resolved('dev --listen 0.0.0.0:7400'), { message: /^--listen wants .* without a port/ })
})

test('a connection is kept for as many seconds as are given', (t) => {
  const keepAliveMs = (flags: string) => nodeConfig(resolved(`start --name n --data d ${flags}`)).keepAliveMs
  t.is(keepAliveMs(''), limits.keepAliveMs)
  t.is(keepAliveMs('--keep-alive 3660'), 3_660_000)
  t.throws(() => keepAliveMs('--keep-alive 0'), { instanceOf: UsageError })
})

test('addresses are read as in URLs, and written back alike', (t) => {
  for (const text of ['127.0.0.1:7400', '[::1]:1', 'node-1.example.org:65535', 'localhost:0']) {
    t.is(hostPortText(hostPort(text)), text)
  }
  for (const text of [
    '',
    ':1',
    'h',
    'h:',
    'h:x',
    'h:65536',
    '::1:7400',
    '[h]:1',
    '[::1]',
    'a b:1',
    'h:1:2',
    'http://h:1',
    'h:-1',
  ]) {
    t.throws(() => hostPort(text), { instanceOf: UsageError }, text)
  }
})

test('loopback is what nobody else can reach, whatever it is called', (t) => {
  for (const host of ['127.0.0.1', '127.8.9.10', '::1', '0:0:0:0:0:0:0:1', 'localhost', 'LOCALHOST'])
    t.true(isLoopback(host), host)
  for (const host of [
    '127.evil.com',
    '0.0.0.0',
    '::',
    '10.0.0.1',
    '::2',
    '2001:db8::1',
    'localhost.evil.com',
    '1.127.0.0',
  ]) {
    t.false(isLoopback(host), host)
  }
  for (const host of ['0.0.0.0', '::', '0:0:0:0:0:0:0:0']) t.true(isWildcard(host), host)
  for (const host of ['127.0.0.1', '::1', 'localhost']) t.false(isWildcard(host), host)
})

test('sizes take units', async (t) => {
  const size = bytes(0, 1024 ** 4)
  t.deepEqual(['4096', '64KiB', '1MiB', '2 GiB', '7b'].map(size), [4096, 65_536, 1_048_576, 2 * 1024 ** 3, 7])
  for (const text of ['', 'x', '1.5', '-1', '1iB', '2000000GiB'])
    t.throws(() => size(text), { instanceOf: UsageError })
  await fc.assert(fc.property(fc.nat(2 ** 31), (value) => size(bytesText(value)) === value))
})

test('whatever the words are, they are understood or refused in one line', async (t) => {
  const word = fc.oneof(
    fc.string(),
    fc.constantFrom('--', '-', '--name', '--name=', '--json', '--json=maybe', '--join=a', '=', '--='),
  )
  await fc.assert(
    fc.property(fc.constantFrom(...COMMANDS), fc.array(word, { maxLength: 6 }), (each, args) => {
      try {
        resolve(each, args, { env: {}, readBytes: () => Buffer.from('{}') })
      } catch (error) {
        if (!(error instanceof UsageError)) throw error
      }
    }),
    { numRuns: cases(3_000) },
  )
  t.pass()
})

test('the nearest name: fewest edits, swapped letters count once', async (t) => {
  t.is(editDistance('abc', 'acb'), 1)
  t.is(editDistance('', 'abc'), 3)
  t.is(editDistance('kitten', 'sitting'), 3)
  t.is(nearest('strat', ['status', 'start', 'ring']), 'start')
  t.is(nearest('peerlisten', ['listen', 'peer-listen']), 'peer-listen')
  await fc.assert(fc.property(fc.string(), fc.string(), (a, b) => editDistance(a, b) === editDistance(b, a)))
})

test('help fits a terminal of 80 columns', (t) => {
  for (const line of overview().split('\n')) t.true([...line].length <= 80, line)
})

test('help names every command, and every flag of a command with its default', (t) => {
  for (const each of COMMANDS) {
    t.true(overview().includes(each.name))
    const help = commandHelp(each)
    for (const key of each.settings) t.true(help.includes(flagText(key)))
    for (const line of help.split('\n')) t.true([...line].length <= 80, line)
  }
  t.regex(commandHelp(command('start')), /--listen HOST:PORT +Serve clients[^-]*127\.0\.0\.1:7400/)
})

/** Splits words like a shell: honours single quotes, and drops redirections. */
function wordsTyped(line: string): string[] {
  const own = /\brotunda .*?(?=$| [>|] |\))/.exec(line)![0]
  return [...own.matchAll(/'([^']*)'|(\S+)/g)].map(([, quoted, plain]) => quoted ?? plain!).slice(1)
}

test('examples are understood, stand in the help, and are of the command that they explain', (t) => {
  for (const each of COMMANDS) {
    t.true(each.examples.length >= 1 && each.examples.length <= 3, each.name)
    const help = commandHelp(each).replaceAll(' \\\n      ', ' ')
    for (const example of each.examples) {
      t.true(help.includes(`\n  ${example}\n`), example)
      const words = wordsTyped(example)
      const own = each.name.split(' ')
      t.deepEqual(words.slice(0, own.length), own)
      const from = { env: { XDG_CONFIG_HOME: '/none', APPDATA: '/none' }, readBytes: () => Buffer.from('') }
      t.notThrows(
        () =>
          resolve(
            { ...each, settings: each.settings.filter((key) => key !== 'cluster') },
            words.slice(own.length),
            from,
          ),
        example,
      )
    }
  }
})

test('every setting belongs to some command', (t) => {
  const taken = new Set(COMMANDS.flatMap(({ settings }) => settings))
  t.deepEqual(
    settingKeys.filter((key) => !taken.has(key)),
    [],
  )
})

test('the URL of a MySQL server: what it takes, and that no refusal shows it', (t) => {
  const partsIn = (url: string) => parseMysqlUrl(mysqlUrl(url))
  const user = { user: 'u', password: '', database: 'd' }
  t.deepEqual(partsIn('mysql://u@db.lan/d'), { ...user, address: { host: 'db.lan', port: 3306 } })
  t.deepEqual(partsIn('mysql://u@[::1]:21700/d'), { ...user, address: { host: '::1', port: 21_700 } })
  t.deepEqual(partsIn('mysql://u:a%2Fb%40c@127.0.0.1:21700/d')?.password, 'a/b@c')
  t.deepEqual(partsIn('mysql://u@localhost/d?socket=%2Frun%2Fs'), {
    ...user,
    address: { socketPath: '/run/s' },
  })
  for (const wrong of [
    ...[
      'db',
      'mysql://u:secret@db',
      'mysql://:secret@db/d',
      'http://u:secret@db/d',
      'mysql://u:secret@21700/d',
    ],
    ...[
      'mysql://u:secret@db/d?ssl=no',
      'mysql://u:secret@db/d/e',
      'mysql://u:secret%zz@db/d',
      'mysql://u:secret@0x7f/d',
    ],
  ]) {
    const { message } = t.throws(() => mysqlUrl(wrong), { name: 'UsageError' }, wrong)
    t.notRegex(message, /secret/)
  }
  const start = 'start --name a --data d'
  t.throws(() => nodeConfig(resolved(`${start} --engine mysql`)), { message: /needs --mysql-url mysql:/ })
  t.throws(() => nodeConfig(resolved(`${start} --mysql-url mysql://u@db/d`)), {
    message: /is for --engine mysql/,
  })
})

test('help explains each setting: its meaning, its default, and a variable and key of another name', (t) => {
  for (const each of COMMANDS) {
    const help = commandHelp(each).replaceAll(/\s+/g, ' ')
    const flagsOnly = /Only as flags, [^:]+: ([^.]+)\./.exec(help)?.[1]?.split(', ') ?? []
    const expected = (each.flagsOnly ?? []).map((key) => `--${setting(key).flag}`)
    t.deepEqual(flagsOnly, expected, each.name)
    for (const key of each.settings) {
      const { help: meaning, shape, longName } = setting(key)
      const assumed = shape === undefined ? undefined : defaultText(key)
      const line = `${flagText(key)} ${meaning}${assumed === undefined ? '' : ` Default: ${assumed}.`}`
      t.true(help.includes(line), `${each.name}: ${line}`)
      if (longName !== undefined && !each.flagsOnly?.includes(key))
        t.true(help.includes(`${environmentVariable(setting(key))}, and its key ${key}.`), key)
    }
  }
})

test('the overview lists each command once, under a task, and those for a start first', (t) => {
  const listed = [...overview().matchAll(/^ {2}(\S.*?) {2}/gm)].map(([, name]) => name)
  t.deepEqual(listed.toSorted(), COMMANDS.map(({ name }) => name).sort())
  t.regex(overview(), /\[FLAGS\]\n\nGet started:\n {2}dev .*\n {2}put .*\n {2}get /)
})

test('a scope that only seems to share a prefix is refused, with both spellings', (t) => {
  const scopesOf = (scopes: string) => resolved(`token create a --scope ${scopes}`).settings.scope.join()
  for (const [given, narrow, wide] of [
    ['read,write:shop-', 'read:shop-,write:shop-', 'read --scope write:shop-'],
    ['write,status,read=shop', 'write=shop,status,read=shop', 'write --scope status,read=shop'],
    ['read,write,admin:a', 'read:a,write:a,admin:a', 'read,write --scope admin:a'],
    ['read:a,read,write:b', 'read:a,read:b,write:b', 'read --scope read:a,write:b'],
  ] as const) {
    const message = new RegExp(`^--scope ${given} is ambiguous.* --scope ${narrow};.* --scope ${wide}$`)
    t.throws(() => scopesOf(given), { instanceOf: UsageError, message })
    t.is(scopesOf(narrow), narrow)
    t.is(scopesOf(wide), wide.replace(' --scope ', ','))
  }
  t.throws(() => resolved('token create a', { ROTUNDA_SCOPE: 'read,write:a' }), { message: /is ambiguous/ })
  for (const right of [
    'read,write',
    'read:a,write:a',
    'status,read:a',
    'read --scope write:a',
    'read:read,write:a',
  ])
    t.is(scopesOf(right), right.replace(' --scope ', ','))
})

test("a host's credentials go to any member that its own CA has signed, and to no other server", (t) => {
  const own = { url: 'https://10.0.0.1:7400', ca: 'ca.pem', tokenFile: 'admin.token' }
  const authority = (name?: string) => String(newAuthority(newKey(), { fromMs: 0, untilMs: 1e12 }, name))
  const auto = { ...own, tls: 'auto' }
  const used = (flags: string, c: object = auto, pem = authority()) => {
    const { ca, tokenFile } = resolved(`status --config c ${flags}`, {}, { c, 'ca.pem': pem }).settings
    return [ca, tokenFile]
  }
  for (const pem of [authority('Company'), authority() + authority('Company')])
    t.deepEqual(used('--url https://staging:7400', auto, pem), [undefined, undefined])
  t.deepEqual(used('--url https://10.0.0.2:7400'), ['ca.pem', 'admin.token'])
  t.deepEqual(used('--url https://10.0.0.2:7400', own), [undefined, undefined])
  t.deepEqual(used('--url https://10.0.0.2:7400,http://10.0.0.2:7400'), [undefined, undefined])
  t.deepEqual(used('--url https://staging:7400 --ca staging.pem'), ['staging.pem', undefined])
})

test('dev takes nothing from the file of a host that init or join has set up', (t) => {
  const data = (c: object) => resolved('dev', { ROTUNDA_CONFIG: 'c' }, { c }).settings.data
  t.is(data({ data: 'real', joinOnly: true }), undefined)
  t.is(data({ data: 'toys' }), 'toys')
})
