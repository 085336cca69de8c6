/** A node in a process of its own, which can be killed and started again on the same data. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'

const ROTUNDA = fileURLToPath(new URL('native/rotunda.cjs', import.meta.resolve('rotunda/package.json')))

export class NodeProcess {
  /** `down`, `starting` or `up`. */
  state = 'down'
  #flags
  #child

  constructor(name, address, flags) {
    this.name = name
    this.url = `http://${address}`
    this.#flags = ['--name', name, '--listen', address, '--stop-with-parent', ...flags]
  }

  /** Resolves with true when the node serves, or with false if it ends before that. */
  async start() {
    if (this.state !== 'down') return false
    this.state = 'starting'
    this.#child = spawn(process.execPath, [ROTUNDA, 'start', ...this.#flags], {
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    return new Promise((resolve) => {
      createInterface({ input: this.#child.stdout }).on('line', (line) => {
        const { event, level } = JSON.parse(line)
        if (level === 'error') console.error(line)
        if (event !== 'ready') return
        this.state = 'up'
        resolve(true)
      })
      this.#child.on('close', () => {
        this.state = 'down'
        resolve(false)
      })
    })
  }

  /** SIGKILL: the node gets no chance to save anything or to tell anybody. */
  async kill() {
    if (this.state === 'down') return
    this.#child.kill('SIGKILL')
    await once(this.#child, 'close')
  }
}
