/** What the tests of an application do with Rotunda, in Jest and in Vitest. `timers` is `jest` or `vi`. */
module.exports = ({ test, expect, timers }, { connect, RotundaError, startNode, startTestCluster }) => {
  async function roundTrips(db) {
    const values = {
      json: { items: ['milk'] },
      text: 'ä'.repeat(5_000),
      msgpack: { at: new Date(5), seen: new Set([1]) },
    }
    for (const [codec, value] of Object.entries(values)) {
      await db.bucket(codec, { codec }).set('k', value)
      expect((await db.bucket(codec, { codec }).get('k')).value).toStrictEqual(value)
    }
    for (const codec of ['bytes', 'msgpack']) {
      for (const bytes of [new Uint8Array([1, 2]), Buffer.from([3, 4])]) {
        await db.bucket(codec, { codec }).set(Buffer.from('k'), bytes)
        expect([...(await db.bucket(codec, { codec }).get('k')).value]).toStrictEqual([...bytes])
      }
    }
    const keys = []
    for await (const key of db.bucket('bytes').keys({ signal: new AbortController().signal })) keys.push(key)
    expect(keys).toStrictEqual(['k'])
    await expect(db.bucket('bytes').get('k')).rejects.toBeInstanceOf(RotundaError)
  }

  for (const mode of ['useFakeTimers', 'useRealTimers']) {
    test(`${mode}: a test cluster`, async () => {
      timers[mode]()
      const cluster = await startTestCluster()
      for (const transport of ['websocket', 'http']) {
        const db = await connect(cluster.urls, { transport })
        await roundTrips(db)
        await db.close()
      }
      cluster.pause('n1')
      await expect(cluster.node('n1').bucket('b').get('k', { timeoutMs: 50 })).rejects.toBeInstanceOf(Error)
      await cluster.heal()
      await cluster.stop()
    }, 60_000)

    test(`${mode}: a node on RocksDB`, async () => {
      timers[mode]()
      const data = require('node:fs').mkdtempSync('data-')
      const node = await startNode({ name: 'a', data, listen: '127.0.0.1:0', peerListen: '127.0.0.1:0' })
      await roundTrips(node)
      await node.stop()
      require('node:fs').rmSync(data, { recursive: true })
    }, 60_000)
  }
}
