/**
 * Headless Chromium, driven by the DevTools protocol (https://chromedevtools.github.io/devtools-protocol). It can
 * reach only this host.
 */
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { WebSocket } from 'ws'
import { until } from '../processes/until.js'
import { startBrowser } from './browser-process.js'

const NAMES = ['chromium', 'chromium-browser', 'google-chrome']
const FLAGS = [
  '--headless',
  // The sandbox cannot start as root, or where Ubuntu restricts user namespaces. Only our own pages are loaded.
  '--no-sandbox',
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--host-resolver-rules=MAP * ~NOTFOUND , EXCLUDE localhost , EXCLUDE 127.0.0.1',
  '--remote-debugging-port=0',
]

const NAVIGATED = /target navigated|context was destroyed|Cannot find (default execution )?context/

interface Message {
  readonly id?: number
  readonly method?: string
  readonly params?: unknown
  readonly result?: unknown
  readonly error?: { readonly message: string }
}

/** The name of a browser on the PATH, if any. */
export function browserName(): string | undefined {
  return NAMES.find((name) => spawnSync(name, ['--version']).status === 0)
}

export class Page {
  readonly #socket: WebSocket
  readonly #waiting = new Map<number, (message: Message) => void>()

  constructor(socket: WebSocket) {
    this.#socket = socket
    socket.on('message', (text) => {
      const message = JSON.parse(String(text)) as Message
      this.#waiting.get(message.id ?? -1)?.(message)
    })
  }

  /** Calls `listener` for each DevTools event of this name. Its domain must be enabled. */
  on<Params>(method: string, listener: (params: Params) => void): void {
    this.#socket.on('message', (text) => {
      const message = JSON.parse(String(text)) as Message
      if (message.method === method) listener(message.params as Params)
    })
  }

  /** Sends a DevTools command and returns its result. */
  async send<Value>(method: string, params: Readonly<Record<string, unknown>> = {}): Promise<Value> {
    const id = this.#waiting.size
    const answer = new Promise<Message>((resolve) => this.#waiting.set(id, resolve))
    this.#socket.send(JSON.stringify({ id, method, params }))
    const { result, error } = await answer
    if (error !== undefined) throw new Error(`${method} failed: ${error.message}`)
    return result as Value
  }

  /** Closes the tab. Its socket may close before the answer. */
  async close(): Promise<void> {
    await Promise.race([this.send('Page.close'), once(this.#socket, 'close')])
  }

  /** Evaluates an expression in the page. */
  async run<Value>(expression: string): Promise<Value> {
    const result = await this.send('Runtime.evaluate', {
      expression,
      awaitPromise: true,
      returnByValue: true,
    })
    const { result: value, exceptionDetails } = (result ?? {}) as {
      result?: { value: Value }
      exceptionDetails?: unknown
    }
    if (exceptionDetails !== undefined)
      throw new Error(`${expression} failed: ${JSON.stringify(exceptionDetails)}`)
    return value!.value
  }

  /** Like `run`, for an expression that loads another document. The browser may do that before it answers. */
  async leave(expression: string): Promise<void> {
    await this.run(expression).catch((error: Error) => {
      if (!NAVIGATED.test(error.message)) throw error
    })
  }

  /** Like `run`, for an expression without effects in a page that may load another document meanwhile. */
  async read<Value>(expression: string): Promise<Value> {
    let value: Value
    await until('the page has a document', async () => {
      try {
        value = await this.run(expression)
        return true
      } catch (error) {
        if (NAVIGATED.test((error as Error).message)) return false
        throw error
      }
    })
    return value!
  }
}

export class Browser {
  readonly #address: string

  private constructor(address: string) {
    this.#address = address
  }

  /** `after` receives the cleanup function, which must run when the test ends. */
  static async start(name: string, after: (end: () => Promise<void>) => void): Promise<Browser> {
    const { child, end } = startBrowser(name, [...FLAGS, 'about:blank'], ['ignore', 'ignore', 'pipe'])
    after(end)
    const stderr = child.stderr!
    for await (const line of createInterface({ input: stderr })) {
      const port = /DevTools listening on ws:\/\/127\.0\.0\.1:(\d+)/.exec(line)?.[1]
      if (port === undefined) continue
      stderr.resume()
      return new Browser(`127.0.0.1:${port}`)
    }
    throw new Error(`${name} ended at once`)
  }

  /** Opens a tab, which hides the one before it. */
  async open(url: string): Promise<Page> {
    const response = await fetch(`http://${this.#address}/json/new?${encodeURIComponent(url)}`, {
      method: 'PUT',
    })
    const { webSocketDebuggerUrl } = (await response.json()) as { webSocketDebuggerUrl: string }
    const socket = new WebSocket(webSocketDebuggerUrl)
    await once(socket, 'open')
    const page = new Page(socket)
    // A new tab has an empty document at first.
    if (url !== 'about:blank')
      await until(`${url} is opened`, () => page.read("location.href !== 'about:blank'"))
    return page
  }
}
