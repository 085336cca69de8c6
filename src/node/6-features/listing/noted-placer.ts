/**
 * Spares a query the parsing of values that it has parsed before. Once a row's value has put its key at the position of
 * its entry, the row's note gets a mark: a hash of 64 bits over query and position. A new row has no mark.
 */
import { compareShort } from '../../../common/encoding/bytes.js'
import { DIGEST_BYTES, objectDigest } from '../../../kernel/index.js'
import type { ListQuery } from '../../../protocol/coordinator/list.js'
import { type IndexQuery, placerOf } from '../../../protocol/indexes/query.js'
import { hashOf } from '../../1-base/storage/row-cache.js'

export function notedPlacer(query: IndexQuery, reverse: boolean): ListQuery['place'] {
  const place = placerOf(query, reverse)
  const { field, low, high, group, only, among } = query
  const seeds = Buffer.allocUnsafe(DIGEST_BYTES)
  objectDigest(
    Buffer.from(JSON.stringify([field, low, high, group, only && [...only], among, reverse])),
    seeds,
  )
  const [highSeed, lowSeed] = [seeds.readInt32LE(0), seeds.readInt32LE(4)]
  return (key, visible, sent) => {
    // What a reader sees of several versions may change with time.
    if (sent?.note === undefined || sent.object !== visible) return place(key, visible)
    const { key: entry, note } = sent
    const [upper, lower] = [hashOf(entry, 0, entry.length, highSeed), hashOf(entry, 0, entry.length, lowSeed)]
    if (note.hasMark(upper, lower)) return entry
    const position = place(key, visible)
    if (position !== undefined && compareShort(position, entry) === 0) note.setMark(upper, lower)
    return position
  }
}
