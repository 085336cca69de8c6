/** One atomic key through one node, by plain HTTP. Any other answer than success throws, with its status and body. */
import type { Ask, Reply } from './http.js'
import type { TestNode } from './test-node.js'

export function atomicKey(node: TestNode, key: string) {
  const ask = async (method: string, wanted: readonly number[], more: Ask = {}): Promise<Reply> => {
    const reply = await node.request(method, `/v1/atomic/b/${key}?timeout=9000`, more)
    if (!wanted.includes(reply.status)) throw new Error(`${reply.status} ${reply.body}`)
    return reply
  }
  const versionOf = ({ headers }: Reply) => Number(JSON.parse(headers.etag!))
  const ifMatch = (version: number) => ({ 'If-Match': `"${version}"` })
  return {
    async get() {
      const reply = await ask('GET', [200, 404])
      return reply.status === 404 ? undefined : { value: reply.body.toString(), version: versionOf(reply) }
    },
    create: (body: string) => ask('PUT', [201], { body, headers: { 'If-None-Match': '*' } }).then(versionOf),
    replace: (body: string, version: number) =>
      ask('PUT', [204], { body, headers: ifMatch(version) }).then(versionOf),
    delete: (version: number) => ask('DELETE', [204], { headers: ifMatch(version) }),
  }
}
