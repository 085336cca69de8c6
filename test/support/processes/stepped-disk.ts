/**
 * A slow disk that is timed by counts. A preloaded library holds each read of a table until the next *step*, and a step
 * is taken only when all threads of the nodes sleep. So work on the CPU takes no steps, however busy the machine is.
 * The steps of a call are the reads for which it has waited in turn, and the reads that one step releases were in
 * flight together. Needs Linux and `cc`.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { closeSync, mkdtempSync, openSync, readdirSync, readSync, rmSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'
import type { TestNode } from './test-node.js'

export const CAN_STEP = process.platform === 'linux' && spawnSync('cc', ['--version']).status === 0

const SLOTS = 65_536

/** The shared file has words for: whether the disk is slow, a process that it spares, and the reads that each holds. */
const SOURCE = `
#include <fcntl.h>
#include <limits.h>
#include <linux/futex.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>
static volatile unsigned *shared, *held, steps;
static void step(int signal) {
  __sync_fetch_and_add(&steps, 1);
  syscall(SYS_futex, &steps, FUTEX_WAKE, INT_MAX, 0, 0, 0);
}
__attribute__((constructor)) static void begin(void) {
  int fd = open(getenv("STEPPED_DISK"), O_RDWR | O_CLOEXEC);
  shared = mmap(0, 4 * (2 + ${SLOTS}), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  held = shared + 2 + getpid() % ${SLOTS};
  signal(SIGURG, step);
}
/* Compactions have threads of their own, and no call waits for them. */
static int compacts(void) {
  char name[16];
  prctl(PR_GET_NAME, name);
  return strncmp(name, "rocksdb:", 8) == 0;
}
static int is_table(int fd) {
  char link[32], path[PATH_MAX];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link, path, sizeof path);
  return length > 4 && memcmp(path + length - 4, ".sst", 4) == 0;
}
ssize_t pread(int fd, void *into, size_t bytes, off_t at) {
  unsigned seen = steps;
  if (shared[0] && shared[1] != getpid() && is_table(fd) && !compacts()) {
    __sync_fetch_and_add(held, 1);
    while (steps == seen) syscall(SYS_futex, &steps, FUTEX_WAIT, seen, 0, 0, 0);
    __sync_fetch_and_sub(held, 1);
  }
  return syscall(SYS_pread64, fd, into, bytes, at);
}
ssize_t pread64(int, void *, size_t, off_t) __attribute__((alias("pread")));`

export class SteppedDisk {
  readonly directory = mkdtempSync(join(tmpdir(), 'rotunda-disk-'))
  /** For the nodes that are to use it. */
  readonly env = { LD_PRELOAD: join(this.directory, 'disk.so'), STEPPED_DISK: join(this.directory, 'shared') }
  nodes: readonly TestNode[] = []
  readonly #shared = openSync(this.env.STEPPED_DISK, 'w+')
  /** The open files of /proc, by thread. */
  readonly #stats = new Map<string, number>()
  readonly #buffer = Buffer.alloc(64)

  constructor(t: ExecutionContext) {
    writeSync(this.#shared, Buffer.alloc(4 * (2 + SLOTS)))
    execFileSync('cc', ['-shared', '-fPIC', '-o', this.env.LD_PRELOAD, '-x', 'c', '-'], { input: SOURCE })
    t.teardown(() => {
      for (const file of [this.#shared, ...this.#stats.values()]) closeSync(file)
      rmSync(this.directory, { recursive: true, force: true })
    })
  }

  /** Reads wait for steps while `work` runs, except those of `spared`. */
  async slowly<Result>(work: () => Promise<Result>, spared?: TestNode): Promise<Result> {
    writeSync(this.#shared, Uint32Array.of(1, spared?.pid ?? 0), 0, 8, 0)
    try {
      return await work()
    } finally {
      writeSync(this.#shared, Uint32Array.of(0), 0, 4, 0)
      this.step()
    }
  }

  /** Ends all reads that are held. */
  step(): void {
    for (const node of this.nodes) node.signal('SIGURG')
  }

  /** Waits until the nodes can do nothing without a step. Gives the most reads that one holds, or 0 once `isOver`. */
  async held(isOver: () => boolean): Promise<number> {
    // It looks twice, and lets the clients of this process work in between.
    for (let before = 0; ;) {
      await (before > 0 ? nextTurn().then(() => nextTurn()) : sleep(1))
      if (isOver()) return 0
      const pids = this.nodes.filter(({ isRunning }) => isRunning).map(({ pid }) => pid)
      const most = Math.max(0, ...pids.map((pid) => this.#heldBy(pid)))
      const now = most > 0 && pids.every((pid) => this.#sleeps(pid)) ? most : 0
      if (now > 0 && now === before) return now
      before = now
    }
  }

  /** Takes steps until a call has ended, and counts them. */
  async stepsOf(call: Promise<unknown>): Promise<number> {
    let [steps, hasEnded] = [0, false]
    const end = () => (hasEnded = true)
    call.then(end, end)
    for (; (await this.held(() => hasEnded)) > 0; steps++) this.step()
    await call
    return steps
  }

  #heldBy(pid: number): number {
    readSync(this.#shared, this.#buffer, 0, 4, 4 * (2 + (pid % SLOTS)))
    return this.#buffer.readUInt32LE()
  }

  #sleeps(pid: number): boolean {
    try {
      return readdirSync(`/proc/${pid}/task`).every((thread) => {
        if (!this.#stats.has(thread))
          this.#stats.set(thread, openSync(`/proc/${pid}/task/${thread}/stat`, 'r'))
        const bytes = readSync(this.#stats.get(thread)!, this.#buffer, { position: 0 })
        return /\) [ST]/.test(this.#buffer.toString('latin1', 0, bytes))
      })
    } catch {
      // A thread has just ended.
      return false
    }
  }
}
