/** Controls a proxy in front of the nodes, which can add latency to one of them, or to a site, or cut a link. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { Crossed, Link, ProxyCommand, SlowNode } from './proxy-process.js'

export class DelayProxy {
  readonly #process: ChildProcess

  private constructor(process: ChildProcess) {
    this.#process = process
  }

  /** Forwards `told` to `ports`. Both list all client ports first, then all peer ports. Equal ones are left out. */
  static async open(told: readonly number[], ports: readonly number[]): Promise<DelayProxy> {
    const ways = new DelayProxy(fork(fileURLToPath(new URL('proxy-process.js', import.meta.url))))
    const nodes = ports.length / 2
    await ways.#order({
      ways: told
        .map((port, at) => ({ node: at % nodes, port, target: ports[at]! }))
        .filter(({ port, target }) => port !== target),
    })
    return ways
  }

  async slow(slow: SlowNode | null): Promise<void> {
    await this.#order({ slow })
  }

  /** From now on, drops all bytes between two nodes. Their connections stay open. */
  async cut(cut: Link): Promise<void> {
    await this.#order({ cut })
  }

  async crossed(): Promise<Crossed> {
    return (await this.#order('crossed')) as Crossed
  }

  /** Resolves when its ports are free again. */
  async close(): Promise<void> {
    // Ctrl-C ends it too.
    if (!this.#process.connected) return
    const exited = once(this.#process, 'exit')
    this.#process.disconnect()
    await exited
  }

  async #order(order: ProxyCommand): Promise<unknown> {
    const done = once(this.#process, 'message')
    this.#process.send(order)
    return (await done)[0]
  }
}
