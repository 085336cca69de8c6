import type { WriteRequest, Written } from '../../../../src/node/1-base/api/requests.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { NO_ATTRIBUTES, type ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

/** Replaces the value at `bucket/key`, or deletes it. Throws unless that is acknowledged. */
export function write(
  cluster: ScriptedCluster,
  path: string,
  value: string | undefined,
  { via = cluster.hosts[0]!, ...more }: Partial<WriteRequest> & { via?: SimHost } = {},
): void {
  const [bucket, key] = path.split('/').map((part) => Buffer.from(part))
  const request = {
    ...{
      bucket: bucket!,
      key: key!,
      value: Buffer.from(value ?? ''),
      attributes: NO_ATTRIBUTES,
      w: 'quorum' as const,
    },
    ...{ context: undefined, operation: undefined, preferred: '', returnObject: false, wallMs: 1 },
    kind: value === undefined ? 'delete' : 'replace',
    ...more,
  } as const
  const outcome = cluster.ask<Written>(via, (node, deadlineMs, done) =>
    node.write({ ...request, deadlineMs }, done),
  )
  if (outcome.status !== 'ok') throw new Error(`the write of ${path} failed with ${outcome.code}`)
}
