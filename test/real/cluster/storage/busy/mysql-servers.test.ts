/** MySQL and MariaDB as they are set up in the field. ROTUNDA_TEST_MYSQLD chooses the server. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { MysqlSession } from '../../../../../src/io/engines/mysql-session.js'
import { takeTable } from '../../../../../src/io/engines/mysql-table.js'
import { Certificates } from '../../../../support/model/certificates.js'
import { freePorts } from '../../../../support/processes/free-ports.js'
import { MYSQLD, MysqlServer } from '../../../../support/processes/mysql-server.js'
import { rotunda } from '../../../../support/processes/run.js'

const onServer = MYSQLD === undefined ? test.skip : test.serial
const onLinux = process.platform === 'linux' ? onServer : test.skip
const PASSWORD = 'not-for-the-process-list'
const certificates = new Certificates((remove) => test.after.always(remove))

let server: MysqlServer
let port: number

test.before(async () => {
  if (MYSQLD === undefined) return
  port = (await freePorts(1))[0]!
  server = await MysqlServer.start([
    `--port=${port}`,
    '--bind-address=127.0.0.1',
    '--skip-name-resolve',
    '--loose-mysqlx=0',
    '--transaction-isolation=READ-COMMITTED',
  ])
  await server.run(`CREATE USER shop IDENTIFIED BY '${PASSWORD}'`)
  await server.run('GRANT ALL ON rotunda.* TO shop')
})

test.after.always(() => server?.remove())

function open(authorities?: Buffer): Promise<MysqlSession> {
  const address = { host: '127.0.0.1', port }
  return MysqlSession.open(
    { address, user: 'shop', password: PASSWORD, database: 'rotunda', authorities },
    () => {},
  )
}

onServer('a password works without TLS when the server has not cached it', async (t) => {
  await server.run('FLUSH PRIVILEGES')
  const session = await open()
  t.teardown(() => session.end())
  t.deepEqual(await session.query('SELECT CURRENT_USER()'), [['shop@%']])
})

onServer('a snapshot holds on a server that is set to READ COMMITTED', async (t) => {
  await server.run('CREATE TABLE rotunda.scanned (k INT PRIMARY KEY)')
  const session = await open()
  t.teardown(() => session.end())
  await session.query('START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY')
  await server.run('INSERT INTO rotunda.scanned VALUES (1)')
  t.deepEqual(await session.query('SELECT k FROM scanned'), [])
})

onServer('read_only may be a word, as in MariaDB 12', async (t) => {
  const session = await open()
  t.teardown(() => session.end())
  const query = session.query.bind(session)
  const takeWith = (value: string) => {
    session.query = (sql) => query(sql.replace('@@GLOBAL.read_only', value))
    return takeTable(session, 'words', true)
  }
  for (const value of ['0', "'OFF'"]) await t.notThrowsAsync(takeWith(value))
  for (const value of ['1', "'ON'", "'NO_LOCK'", "'NO_LOCK_NO_ADMIN'"])
    await t.throwsAsync(takeWith(value), { message: /set read_only = 0/ })
})

onLinux('rotunda dev keeps the password out of the flags of its nodes', async (t) => {
  const config = join(server.directory, 'dev.json')
  const mysqlUrl = `mysql://shop:${PASSWORD}@127.0.0.1:${port}/rotunda`
  writeFileSync(config, JSON.stringify({ engine: 'mysql', mysqlUrl }))
  let flags = ''
  const { code, stderr } = await rotunda(
    ['dev', '--nodes=1', `--port=${(await freePorts(1))[0]}`, '--config', config],
    {
      signalWhen(output) {
        if (!output.includes('curl')) return false
        flags = readFileSync(`/proc/${/pid (\d+)/.exec(output)![1]}/cmdline`, 'utf8')
        return 'SIGINT'
      },
    },
  )
  t.is(code, 0, stderr)
  t.regex(flags, /--engine=mysql/)
  t.false(flags.includes(PASSWORD))
})

onServer('a certificate is checked against the IP address of the server', async (t) => {
  const connectWith = async (name: string) => {
    const { certificate, key } = certificates.make('server', { extensions: `subjectAltName=${name}` })
    await server.end()
    await server.launch(`--ssl-cert=${server.own(certificate)}`, `--ssl-key=${server.own(key)}`)
    const session = await open(readFileSync(certificates.authority.certificate))
    session.end()
  }
  await t.notThrowsAsync(connectWith('IP:127.0.0.1'))
  await t.notThrowsAsync(connectWith('DNS:localhost'))
  await t.throwsAsync(connectWith('IP:192.0.2.1'), { message: /127\.0\.0\.1 is not in the cert's list/ })
})
