/** Tells whether two objects stand for the same bucket or index. `useMirror` gets new ones in each render. */
import type { Caller } from './caller.js'
import type { Listable } from './many-keys/listing.js'

/** The method of buckets and indexes that gives their MirrorSource. A program may have both `rotunda` and `rotunda-client`. */
export const SOURCE: unique symbol = Symbol.for('rotunda.mirror-source')

export interface MirrorSource extends Pick<Listable<unknown>, 'fields' | 'coder' | 'merging'> {
  readonly caller: Caller
}
