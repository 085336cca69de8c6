/** Delays or fails the system calls of a running process, if the host allows strace. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'

const FOR_EVER_MS = 600_000

/** Attaches to a sibling. Ubuntu lets an ordinary user trace only the tracer's own children. */
const ATTACH =
  'sleep 60 & pid=$!; strace -o /dev/null -p $pid 2>&1 | { read -r said; kill $pid; echo "$said"; }'

export function canTrace(): boolean {
  return (
    process.platform === 'linux' &&
    / attached$/m.test(spawnSync('sh', ['-c', ATTACH], { encoding: 'utf8' }).stdout)
  )
}

export class Tracer {
  readonly #strace: ChildProcess

  private constructor(strace: ChildProcess) {
    this.#strace = strace
  }

  /** Delays every sync of the process by `byMs`, until `detach`. */
  static slowSyncs(pid: number, byMs: number): Promise<Tracer> {
    return Tracer.#attach(pid, `inject=fdatasync:delay_enter=${byMs * 1000}`)
  }

  /** Every sync of the process fails with EIO, until `detach`. */
  static failingSyncs(pid: number): Promise<Tracer> {
    return Tracer.#attach(pid, 'inject=fdatasync:error=EIO')
  }

  /** Every sync fails, and RocksDB's close hangs while it unlocks its directory. */
  static failingSyncsAndCloses(pid: number): Promise<Tracer> {
    return Tracer.#attach(pid, 'inject=fdatasync:error=EIO', `inject=fcntl:delay_enter=${FOR_EVER_MS * 1000}`)
  }

  static async #attach(pid: number, ...injections: string[]): Promise<Tracer> {
    const inject = injections.flatMap((injection) => ['-e', injection])
    const args = ['-f', '-o', '/dev/null', '-e', 'trace=fdatasync,fcntl', ...inject, '-p', String(pid)]
    const strace = spawn('strace', args, { stdio: ['ignore', 'ignore', 'pipe'] })
    // It says "Process … attached" on its standard error.
    await Promise.race([once(strace.stderr!, 'data'), once(strace, 'exit')])
    if (strace.exitCode !== null) throw new Error(`strace could not attach to ${pid}`)
    return new Tracer(strace)
  }

  /** Detaches once a running delay is over. */
  detach(): Promise<void> {
    return this.#end('SIGINT')
  }

  /** Detaches at once. */
  abandon(): Promise<void> {
    return this.#end('SIGKILL')
  }

  async #end(signal: NodeJS.Signals): Promise<void> {
    if (this.#strace.exitCode !== null || this.#strace.signalCode !== null) return
    this.#strace.kill(signal)
    await once(this.#strace, 'exit')
  }
}
