/** A load balancer that sends each request to the next node. */
import { request as ask, createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { ExecutionContext } from 'ava'

/** `targets`: where the nodes listen. It ends with the test. */
export async function balancer(t: ExecutionContext, targets: readonly string[]): Promise<string> {
  let turn = 0
  const server = createServer((request, response) => {
    const { method, url, headers } = request
    const { origin, host } = new URL(targets[turn++ % targets.length]!)
    const passed = ask(`${origin}${url}`, { method, headers: { ...headers, host } }, (answer) => {
      response.writeHead(answer.statusCode!, answer.headers)
      answer.pipe(response)
    })
    passed.once('error', () => response.writeHead(502).end())
    request.pipe(passed)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => {
    server.closeAllConnections()
    server.close()
  })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}
