/** Other ways for a call to reach its keys, beside a client with its defaults. */
import { join } from 'node:path'
import type { Client, ClientOptions } from '../../../src/client/node.js'
import type { ClusterOptions } from '../../support/harness/cluster.js'
import { type Stage, smallGets, smallSets, type Use } from './use.js'

/** Two sites as the manual advises them. Calls without a token stay allowed after one is made. */
export const TWO_SITES: ClusterOptions = {
  nodes: 6,
  zones: ['a', 'a', 'a', 'b', 'b', 'b'],
  moreArguments: ['--n', '4', '--cores', '1', '--require-auth=false'],
}

function through(text: Use['text'], call: 'set' | 'get', open: (stage: Stage) => Promise<Client>): Use {
  return {
    text,
    async prepare(stage) {
      const db = await open(stage)
      if (call === 'get') return { use: await smallGets(stage, db), baseline: await smallGets(stage) }
      return {
        use: await smallSets({ ...stage, db, name: `${stage.name}-other` }),
        baseline: await smallSets(stage),
      }
    },
  }
}

const having = (options: ClientOptions) => (stage: Stage) => stage.connect(options)

async function narrowClient({ cluster, name, rotunda, connect }: Stage): Promise<Client> {
  const secret = ['--secret-file', join(cluster.directory, 'secret')]
  const server = await connect({
    token: await rotunda('token', 'create', name, '--scope', 'read', ...secret),
  })
  const { token } = await server.narrowToken({
    subject: 'alice',
    allow: [{ bucket: `${name}-sets`, prefix: 'k' }],
  })
  return connect({ token })
}

export const OVER_HTTP: Record<string, Use> = {
  'http-set': through(
    ['a small `set` over HTTP', 'the same by WebSocket'],
    'set',
    having({ transport: 'http' }),
  ),
  'http-get': through(
    ['a small `get` over HTTP', 'the same by WebSocket'],
    'get',
    having({ transport: 'http' }),
  ),
}

/** For a cluster of TWO_SITES. */
export const ROUTES: Record<string, Use> = {
  'forwarded-set': through(
    ['a small `set` through one of six nodes', 'the same at an owner'],
    'set',
    having({ direct: false }),
  ),
  'local-set': through(
    ['a `local` `set` in one of two sites', 'the same with quorums'],
    'set',
    having({ zone: 'a', r: 'local', w: 'local' }),
  ),
  'narrow-get': through(
    ['a small `get` with a narrow token', 'the same without a token'],
    'get',
    narrowClient,
  ),
}
