/** Nodes with different engines: directories of another engine, missing packages, and switching engines. */
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { connect } from '../../../../../src/client/node.js'
import { Certificates } from '../../../../support/model/certificates.js'
import { ProcessCluster } from '../../../../support/processes/cluster.js'
import { freePorts } from '../../../../support/processes/free-ports.js'
import { useGroups } from '../../../../support/processes/groups.js'
import { http, kv } from '../../../../support/processes/http.js'
import { Load, putMany, readsBack, untilRebalanced } from '../../../../support/processes/load.js'
import { MYSQLD, MysqlServer } from '../../../../support/processes/mysql-server.js'
import { rotunda } from '../../../../support/processes/run.js'
import type { TestNode } from '../../../../support/processes/test-node.js'
import { until } from '../../../../support/processes/until.js'

test.serial(
  'a directory belongs to the engine that it was begun with; one without a record to RocksDB',
  async (t) => {
    const { nodes } = await ProcessCluster.prepare(t, { nodes: 1 })
    const node = nodes[0]!
    const refusedFor = async (owner: string, engine: string) => {
      node.lines.length = 0
      node.launch('--engine', engine)
      t.is((await node.ended()).code, 1)
      const [line] = node.lines.filter((each) => each.startsWith('rotunda: '))
      t.regex(
        line!,
        new RegExp(
          `belongs to the engine ${owner}: start it with --engine ${owner}, or give --engine ${engine} an empty`,
        ),
      )
    }
    const stored = async (engine: string) => {
      node.launch('--engine', engine)
      await node.untilReady()
      t.is((await http('PUT', kv(node.url, 'b', 'k'), { body: engine })).status, 204)
      await node.stop()
    }
    await stored('lmdb')
    await refusedFor('lmdb', 'rocksdb')
    await refusedFor('lmdb', 'log')
    // The memory engine neither reads nor changes the directory.
    node.launch('--engine', 'memory')
    await node.untilReady()
    t.is((await http('GET', kv(node.url, 'b', 'k'))).status, 404)
    await node.stop()
    node.launch('--engine', 'lmdb')
    await node.untilReady()
    t.is((await http('GET', kv(node.url, 'b', 'k'))).body.toString(), 'lmdb')
    await node.stop()
    rmSync(node.setup.directory, { recursive: true })
    await stored('rocksdb')
    const record = join(node.setup.directory, 'engine')
    t.is(readFileSync(record, 'utf8'), 'rocksdb\n')
    rmSync(record)
    await refusedFor('rocksdb', 'lmdb')
    node.launch()
    await node.untilReady()
    t.is((await http('GET', kv(node.url, 'b', 'k'))).body.toString(), 'rocksdb')
  },
)

test.serial(
  'without the package of an engine the start says how to install it, and leaves nothing',
  async (t) => {
    const { nodes, directory } = await ProcessCluster.prepare(t, { nodes: 1 })
    const { port, peerPort } = nodes[0]!.setup
    const resolve = `function resolve(name, context, next) {
    if (name === 'lmdb' || name === 'mysql2') throw Object.assign(new Error(name), { code: 'ERR_MODULE_NOT_FOUND' })
    return next(name, context)
  }`
    const register = `import { registerHooks } from 'node:module'; registerHooks({ resolve: ${resolve} })`
    const data = join(directory, 'new')
    const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(register)}`
    const common = ['start', '--name', 'a', '--data', data, '--listen', `127.0.0.1:${port}`]
    for (const [name, wanted, version, ...flags] of [
      ['lmdb', 'lmdb', 3],
      ['mysql', 'mysql2', 3, '--mysql-url', 'mysql://root@localhost/d?socket=none'],
    ]) {
      const args = [
        ...common,
        '--peer-listen',
        `127.0.0.1:${peerPort}`,
        '--engine',
        `${name}`,
        ...flags.map(String),
      ]
      const ended = await rotunda(args, { env: { NODE_OPTIONS } })
      t.is(ended.code, 1)
      const sentence = `the engine ${name} needs the package ${wanted}, which is not installed`
      t.is(ended.stderr, `rotunda: ${sentence}; run: npm install ${wanted}@${version}\n`)
      t.false(existsSync(join(data, 'rows')))
    }
  },
)

const onServer = MYSQLD === undefined ? test.skip : test.serial

onServer(
  'a node keeps its rows on a MySQL server, by TLS and with a password from a file, and comes back to them',
  async (t) => {
    const certificates = new Certificates((work) => t.teardown(work))
    const { certificate, key } = certificates.make('server')
    const server = await MysqlServer.start([`--port=${(await freePorts(1))[0]}`, '--bind-address=127.0.0.1'])
    t.teardown(() => server.remove())
    const files = [server.own(certificate), server.own(key)]
    await server.end()
    await server.launch(`--ssl-cert=${files[0]}`, `--ssl-key=${files[1]}`)
    await server.run("CREATE USER 'node'@'%' IDENTIFIED BY 'a secret' REQUIRE SSL")
    await server.run("GRANT ALL ON rotunda.* TO 'node'@'%'")
    const passwordFile = join(certificates.directory, 'password')
    writeFileSync(passwordFile, 'a secret\n')
    const [[port]] = (await server.run('SELECT @@port')) as [[number]]
    const url = `mysql://node@127.0.0.1:${port}/rotunda`
    const flags = ['--engine', 'mysql', '--mysql-url', url, '--mysql-password-file', passwordFile]
    const { nodes } = await ProcessCluster.prepare(t, { nodes: 1, flags })
    const node = nodes[0]!
    node.launch()
    t.is((await node.ended()).code, 1, 'without TLS the server lets nobody in')
    t.regex(node.lines.join('\n'), /rotunda: The database may not be opened; .*Access denied/)
    const stranger = certificates.make('stranger', { isAuthority: true })
    node.launch('--mysql-ca', stranger.certificate)
    t.is((await node.ended()).code, 1, 'another authority')
    const tls = ['--mysql-ca', certificates.authority.certificate]
    node.launch(...tls)
    await node.untilReady()
    t.is((await http('PUT', kv(node.url, 'b', 'k'), { body: 'v' })).status, 204)
    await node.kill()
    node.launch(...tls)
    await node.untilReady()
    t.is((await http('GET', kv(node.url, 'b', 'k'))).body.toString(), 'v')
    const db = await connect(node.url)
    await useGroups(t, db).finally(() => db.close())
    t.notRegex(node.lines.join('\n'), /a secret/)
    t.true(((await server.run('SELECT COUNT(*) FROM rotunda.n1')) as [[number]])[0][0] > 1)
  },
)

test.serial(
  'under load a node moves to another engine: by a newcomer and a leave, or by an empty directory',
  async (t) => {
    t.timeout(300_000, 'machines under test may be slow')
    const cluster = await ProcessCluster.prepare(t, { nodes: 4 })
    const [n1, n2, n3, n4] = cluster.nodes as [TestNode, TestNode, TestNode, TestNode]
    for (const node of [n1, n2, n3]) node.launch()
    await untilRebalanced([n1, n2, n3], ['n1', 'n2', 'n3'])
    await putMany(n1)
    const load = new Load(() => [n1], 4)
    n4.launch('--engine', 'lmdb')
    await untilRebalanced([n1, n2, n3, n4], ['n1', 'n2', 'n3', 'n4'])
    t.is((await rotunda(['leave', 'n2', '--url', n1.url, '--wait'])).code, 0)
    t.is((await n2.ended()).code, 0)
    await untilRebalanced([n1, n3, n4], ['n1', 'n3', 'n4'])
    await n3.stop()
    renameSync(n3.setup.directory, `${n3.setup.directory}-before`)
    n3.launch('--engine', 'log')
    await n3.untilReady()
    await until('n3 is filled again', async () => (await n3.metric('rebuilding')) === 0)
    await untilRebalanced([n1, n3, n4], ['n1', 'n3', 'n4'])
    await load.stop()
    await readsBack(t, [n1, n3, n4], load)
  },
)
