/**
 * A private MySQL or MariaDB server for a test. It runs as an ordinary user, on a socket in a temporary directory.
 * ROTUNDA_TEST_MYSQLD names a binary outside the usual places.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, chownSync, copyFileSync, existsSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'

const PLACES = [
  '/usr/sbin/mariadbd',
  '/usr/sbin/mysqld',
  '/usr/local/bin/mariadbd',
  '/opt/homebrew/bin/mariadbd',
]
export const MYSQLD = process.env.ROTUNDA_TEST_MYSQLD ?? PLACES.find((place) => existsSync(place))

/** `nobody`: a server refuses to run as root. */
const NOBODY = 65_534
export const OWNER = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : {}

export class MysqlServer {
  readonly directory: string
  readonly socket: string
  readonly #data: string
  readonly #flags: readonly string[]
  readonly #program: string
  #child: ChildProcess | undefined
  #said = ''

  private constructor(directory: string, data: string, flags: readonly string[], program: string) {
    this.directory = directory
    this.socket = join(directory, 's')
    this.#data = data
    this.#flags = flags
    this.#program = program
  }

  /** `disk` is another place for the data files, which may exist already. */
  static async start(flags: readonly string[] = [], disk?: string): Promise<MysqlServer> {
    if (MYSQLD === undefined) throw new Error('no MySQL or MariaDB server is installed')
    const directory = mkdtempSync(join(tmpdir(), 'rotunda-my-'))
    for (const path of [directory, ...(disk === undefined ? [] : [disk])]) {
      chmodSync(path, 0o755)
      if (OWNER.uid !== undefined) chownSync(path, OWNER.uid, OWNER.gid)
    }
    const data = join(disk ?? directory, 'data')
    const server = new MysqlServer(directory, data, flags, MYSQLD)
    try {
      if (!existsSync(data)) server.#install()
      await server.launch()
      await server.run('CREATE DATABASE IF NOT EXISTS rotunda')
    } catch (error) {
      // A server that runs on would keep the test file from ending.
      await server.remove()
      throw error
    }
    return server
  }

  get url(): string {
    return `mysql://root@localhost/rotunda?socket=${encodeURIComponent(this.socket)}`
  }

  get pid(): number {
    return this.#child!.pid!
  }

  /** A starting server deletes the temporary tables that it finds, so no two may share their folder. */
  get #folders(): string[] {
    return [`--datadir=${this.#data}`, `--tmpdir=${this.directory}`]
  }

  /** Resolves when it serves. */
  async launch(...extra: string[]): Promise<void> {
    const own = [...this.#folders, `--socket=${this.socket}`, `--pid-file=${this.directory}/pid`]
    const network = this.#flags.some((flag) => flag.startsWith('--port')) ? [] : ['--skip-networking']
    const args = [
      '--no-defaults',
      ...own,
      ...network,
      '--innodb-buffer-pool-size=32M',
      ...this.#flags,
      ...extra,
    ]
    const child = spawn(this.#program, args, { ...OWNER, stdio: ['ignore', 'ignore', 'pipe'] })
    this.#child = child
    this.#said = ''
    child.stderr.on('data', (part: Buffer) => {
      this.#said = (this.#said + part).slice(-10_000)
    })
    for (let tries = 0; !(await this.#answers()); tries++) {
      if (child.exitCode !== null || tries > 600) throw new Error(`the server does not start:\n${this.#said}`)
      await new Promise((resolve) => setTimeout(resolve, 50))
    }
  }

  /** SIGKILL, or another signal, and waits for the end. */
  async end(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const child = this.#child
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
    child.kill('SIGCONT')
    child.kill(signal)
    await once(child, 'exit')
  }

  /** A copy of a file that the server may read. */
  own(path: string): string {
    const copy = join(this.directory, basename(path))
    copyFileSync(path, copy)
    if (OWNER.uid !== undefined) chownSync(copy, OWNER.uid, OWNER.gid)
    return copy
  }

  signal(signal: NodeJS.Signals): void {
    this.#child?.kill(signal)
  }

  async remove(): Promise<void> {
    await this.end()
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 3 })
  }

  /** Rows of one statement, as root. */
  async run(sql: string): Promise<unknown[][]> {
    const { createConnection } = (await import('mysql2')).default
    // Other tests of the file can hold up this process in the middle of the handshake.
    const connection = createConnection({
      socketPath: this.socket,
      user: 'root',
      rowsAsArray: true,
      connectTimeout: 120_000,
    })
    try {
      return await new Promise((resolve, reject) => {
        connection.on('error', reject)
        connection.query(sql, (error, rows) =>
          error === null ? resolve(rows as unknown[][]) : reject(error),
        )
      })
    } finally {
      connection.destroy()
    }
  }

  async #answers(): Promise<boolean> {
    return (
      existsSync(this.socket) &&
      (await this.run('SELECT 1').then(
        () => true,
        () => false,
      ))
    )
  }

  #install(): void {
    const installer = join(dirname(dirname(this.#program)), 'bin', 'mariadb-install-db')
    const isMaria = this.#program.endsWith('mariadbd') || existsSync(installer)
    const [program, args] = isMaria
      ? [
          installer,
          ['--no-defaults', '--auth-root-authentication-method=normal', '--skip-test-db', ...this.#folders],
        ]
      : [this.#program, ['--no-defaults', '--initialize-insecure', ...this.#folders]]
    const { status, stderr, stdout } = spawnSync(program, args, { ...OWNER, encoding: 'utf8' })
    if (status !== 0 || !statSync(this.#data).isDirectory())
      throw new Error(`no database could be made:\n${stdout}\n${stderr}`)
  }
}
