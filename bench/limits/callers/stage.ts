/** A cluster with a shop's data, a light caller, and other callers in processes of their own. */
import { execFile, fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../src/client/node.js'
import { Cluster, type ClusterOptions, ROTUNDA } from '../../support/harness/cluster.js'
import { quantiles } from '../../support/harness/report.js'
import { atEnd, stop } from '../../support/harness/run.js'
import { CARTS, LOADS, ORDERS, USERS, VALUE } from './loads.js'

/** Steps a second, their median time in ms, and the number that failed. */
export interface Played {
  readonly rate: number
  readonly p50: number
  readonly failed: number
}

/** Plays its load while `during` runs. `loops` replaces the load's own number. */
export type Player = <Result>(during: () => Promise<Result>, loops?: number) => Promise<[Played, Result]>

/** The callers have tokens, and the commands that watch them have none. */
export const OPEN = '--require-auth=false'

/** The output of a command, whatever its exit code. */
export function rotunda({ urls }: Cluster, ...args: string[]): Promise<string> {
  const all = [ROTUNDA, ...args, '--url', urls[0]!]
  return new Promise((resolve) => execFile(process.execPath, all, (_, stdout) => resolve(stdout.trim())))
}

export function createToken(cluster: Cluster, name: string): Promise<string> {
  const secret = ['--secret-file', join(cluster.directory, 'secret')]
  return rotunda(cluster, 'token', 'create', name, '--scope', 'read,write', ...secret)
}

export async function startStage(options: ClusterOptions) {
  const cluster = await Cluster.start({ ...options, moreArguments: [...(options.moreArguments ?? []), OPEN] })
  const db = await connect(cluster.urls, { token: await createToken(cluster, 'shop') })
  atEnd(() => db.close())
  const fill = (bucket: string, length: number, keyOf: (at: number) => string) =>
    db.bucket(bucket).setMany(
      Array.from({ length }, (_, at) => [keyOf(at), VALUE] as const),
      { timeoutMs: 60_000 },
    )
  await fill('orders', ORDERS, (at) => `user${at % USERS}/${at}`)
  await fill('carts', CARTS, (at) => `k${at}`)

  /** The light caller: one call at a time, of which every tenth is a write. */
  async function behave(seconds: number, thinkMs: number) {
    const [carts, readsMs] = [db.bucket('carts'), [] as number[]]
    let failed = 0
    for (let turn = 1, endMs = performance.now() + seconds * 1_000; performance.now() < endMs; turn++) {
      const [key, isRead, startMs] = [`k${turn % CARTS}`, turn % 10 > 0, performance.now()]
      await (isRead ? carts.get(key) : carts.set(key, VALUE)).catch(() => failed++)
      if (isRead) readsMs.push(performance.now() - startMs)
      await sleep(thinkMs)
    }
    return { ...quantiles(readsMs), failed }
  }

  /** Its token has the name of its load. */
  async function playerOf(name: string): Promise<Player> {
    const child = fork(new URL('./player.js', import.meta.url), [
      name,
      await tokenFor(cluster, name),
      ...cluster.urls,
    ])
    atEnd(() => stop(child))
    await once(child, 'message')
    return async (during, loops) => {
      child.send({ loops })
      const result = await during()
      child.send('stop')
      return [(await once(child, 'message'))[0], result]
    }
  }

  return { cluster, behave, playerOf }
}

async function tokenFor(cluster: Cluster, name: string): Promise<string> {
  const [token, { subject }] = [await createToken(cluster, name), LOADS[name]!]
  if (subject === undefined) return token
  const server = await connect(cluster.urls, { token })
  const allow = [{ bucket: 'notes', prefix: `${subject}/`, write: true }]
  return (await server.narrowToken({ subject, allow }).finally(() => server.close())).token
}
