import test from 'ava'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

test('a key that is read in every round keeps its tombstone until the reads stop, and holds no other back', (t) => {
  const cluster = ScriptedCluster.formed(4, { gcEveryMs: 5_000, gcAfterMs: 15_000, exchangeEveryMs: 0 })
  const reader = cluster.hosts[0]!
  const others = Array.from({ length: 20 }, (_, at) => `other${at}`)
  for (const key of ['polled', ...others]) {
    cluster.write(reader, 'put', key, 'all')
    cluster.write(reader, 'delete', key, 'all')
  }
  const isStored = (key: string) =>
    cluster.hosts.some(({ disk }) => disk.keys().some((name) => name.startsWith('d') && name.endsWith(key)))
  for (let read = 0; read < 600; read++) {
    t.false(cluster.has(reader, 'polled'))
    cluster.wait(100)
  }
  t.deepEqual(['polled', ...others].filter(isStored), ['polled'])
  cluster.until('the last tombstone is gone', () => !isStored('polled'), 25_000)
})
