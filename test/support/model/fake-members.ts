/** Three owners of everything, which answer the page requests of a backup without HTTP. Tests change their rows. */
import type { Member, MemberAnswer, MemberRequest, Members } from '../../../src/backup/members.js'
import type { LossJson } from '../../../src/common/status/cluster-json.js'
import { type CopiedRow, encodePage } from '../../../src/formats/backup-rows.js'
import { digestOf } from '../../../src/kernel/index.js'

const RING = '0'.repeat(16)
const PAGE_ROWS = 5

/** Objects by row key in hex. */
export type Rows = Map<string, Uint8Array>

export class FakeMembers {
  clusterId = 'c'.repeat(32)
  readonly settings = { n: 3, q: 256 }
  readonly atomicFloor = 0
  readonly all = ['n1', 'n2', 'n3'].map((name) => ({
    id: name,
    name,
    rows: new Map() as Rows,
    hints: new Map() as Rows,
    isAway: false,
  }))
  /** The row keys, in hex, whose objects were sent. */
  readonly sent: string[] = []

  losses: readonly LossJson[] = []
  digestRows = PAGE_ROWS
  /** How far the cluster's time is ahead of this host's clock. */
  aheadMs = 0

  get nowMs(): number {
    return Date.now() + this.aheadMs
  }

  get asMembers(): Members {
    return this as unknown as Members
  }

  /** On all owners. Undefined removes the row, as tombstone GC does. */
  set(rowKey: string, object: Uint8Array | undefined): void {
    for (const { rows } of this.all) object === undefined ? rows.delete(rowKey) : rows.set(rowKey, object)
  }

  member(id: string) {
    return this.all.find((member) => member.id === id)
  }

  async ring() {
    return { q: 256, digest: RING, owners: Array(256).fill(this.all.map(({ id }) => id)) }
  }

  async view() {
    return { condition: { losses: this.losses } }
  }

  async isThere(): Promise<boolean> {
    return true
  }

  async askAny() {
    return { status: 200, headers: {}, body: Buffer.from('{"buckets":[],"indexes":[]}') }
  }

  json({ body }: MemberAnswer): unknown {
    return JSON.parse(body.toString())
  }

  async ask({ id }: Member, { query }: MemberRequest) {
    const { rows, hints, isAway } = this.member(id)!
    if (isAway) return undefined
    const { of, from = '', to = 'g' } = query!
    const objects = of === 'kept' ? hints : rows
    const keys = [...objects.keys()].filter((key) => key >= from && key < to).sort()
    const size = of === 'digests' ? this.digestRows : PAGE_ROWS
    const page = keys.slice(0, size).map((key): CopiedRow => {
      if (of === 'rows') this.sent.push(key)
      const object = objects.get(key)!
      return { rowKey: Buffer.from(key, 'hex'), object: of === 'digests' ? digestOf(object) : object }
    })
    const next = Buffer.from(keys[size] ?? '', 'hex')
    return {
      body: encodePage({ incomplete: false, ring: RING, next, digests: of === 'digests', rows: page }),
    }
  }
}
