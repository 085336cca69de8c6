/** Requests for the keys of one bucket in a scripted cluster. */

import type { Check } from '../../../../src/diagnostics/finding.js'
import type { Survey } from '../../../../src/diagnostics/survey.js'
import { liveCount } from '../../../../src/kernel/index.js'
import type { Changed, ChangeRequest, Explained } from '../../../../src/node/1-base/api/administration.js'
import type { Listed, ListRequest, Watch, WatchRequest } from '../../../../src/node/1-base/api/requests.js'
import { clusterJson } from '../../../../src/server/http/routes/cluster.js'
import type { SimHost } from '../../../generated/sim/host.js'
import type { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

export function keysOf(group: string, count = 8): string[] {
  return Array.from({ length: count }, (_, at) => `${group}${100 + at}`)
}

export function change(
  cluster: ScriptedCluster,
  host: SimHost,
  request: Omit<ChangeRequest, 'deadlineMs'>,
): void {
  const outcome = cluster.ask<Changed>(host, (node, deadlineMs, done) =>
    node.change({ ...request, deadlineMs }, done),
  )
  if (outcome.status === 'error') throw new Error(outcome.message)
}

/** What a check of the doctor finds, with a token that may or may not read the buckets. */
export function problemsOf({ hosts }: ScriptedCluster, check: Check, mayRead = true): string[] {
  const members = hosts.map(({ name, node }) => ({
    name,
    report: clusterJson(node!.cluster(), null, () => mayRead),
  }))
  return check({ members } as unknown as Survey).map(({ problem }) => problem)
}

export class ScriptedBucket {
  readonly bucket: Buffer
  readonly #cluster: ScriptedCluster

  constructor(cluster: ScriptedCluster, name = 'orders@grouped') {
    this.#cluster = cluster
    this.bucket = Buffer.from(name)
  }

  write(host: SimHost, keys: readonly string[], kind: 'put' | 'delete' = 'put'): void {
    for (const key of keys) this.#cluster.write(host, kind, key, 'quorum', { bucket: this.bucket })
  }

  /** The keys, or the code of the failure. */
  list(host: SimHost, prefix = '', more: Partial<ListRequest> = {}): string[] | string {
    const request = {
      bucket: this.bucket,
      prefix: Buffer.from(prefix),
      after: undefined,
      limit: 100,
      ...more,
    }
    const page = this.#cluster.ask<Listed>(host, (node, deadlineMs, done) =>
      node.list({ ...request, deadlineMs }, done),
    )
    return page.status === 'error' ? page.code : page.keys.map((key) => String(Buffer.from(key)))
  }

  explain(host: SimHost, key: string): { group: string | undefined; owners: SimHost[]; others: SimHost[] } {
    const { group, preferenceList } = this.#cluster.ask<Explained>(host, (node, deadlineMs, done) =>
      node.explain({ bucket: this.bucket, key: Buffer.from(key), deadlineMs }, done),
    ) as Explained
    const { hosts } = this.#cluster
    const owners = hosts.filter(({ name }) => preferenceList.some((one) => one.owner && one.name === name))
    return { group: group && String(group), owners, others: hosts.filter((one) => !owners.includes(one)) }
  }

  /** `take` lets time pass, and tells the events but cursors: a key, `-key` if it is gone, or the type. */
  watch(host: SimHost, prefix: string, more: Partial<WatchRequest> = {}) {
    const request = {
      bucket: this.bucket,
      prefix: Buffer.from(prefix),
      exact: false,
      initial: true,
      cursor: undefined,
    }
    const events: string[] = []
    let cursor: Uint8Array | undefined
    const pull = () => {
      for (let event = watch.next(); event !== undefined; event = watch.next()) {
        if (event.type === 'cursor' || event.type === 'ready') cursor = event.cursor
        if (event.type === 'change')
          events.push(`${event.object && liveCount(event.object) > 0 ? '' : '-'}${Buffer.from(event.key)}`)
        else if (event.type !== 'cursor') events.push(event.type)
      }
    }
    let watch: Watch
    host.process!.enter('watch', () => {
      watch = host.node!.watch({ ...request, ...more }, pull) as Watch
      pull()
    })
    return {
      take: (ms = 1_000) => {
        this.#cluster.wait(ms)
        return events.splice(0)
      },
      /** Gives the last cursor. */
      close: () => {
        host.process!.enter('close', () => watch.close())
        return cursor
      },
    }
  }
}
