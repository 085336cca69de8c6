/** A query that has to learn about the values of its bucket first: for its Dates, or to agree with what reads show. */

import { splitFields } from '../../common/index-fields.js'
import type { Caller } from '../caller.js'
import type { Deadline } from '../deadline.js'
import type { Fields } from '../transport/target.js'
import { type Asked, requestFields } from './conditions.js'
import { hasDates, withStoredTimes } from './date-terms.js'
import type { Listable, PageOptions } from './listing.js'
import { queryCall, requestFor } from './probes.js'
import { needsCheck, QueryCheck, readsOtherwise, stillMatches } from './query-check.js'
import { type Look, type PilotedWindow, WindowPilot } from './window-pilot.js'

/** What such a query changes in its source. Undefined if it needs no probes. `index` names the index in a request. */
export function probing(
  caller: Caller,
  bucket: Listable<unknown>,
  index: Fields,
  asked: Asked,
  options: PageOptions,
): Pick<Listable<unknown>, 'lateFields' | 'keeps' | 'watch'> | undefined {
  const fields = splitFields(index.index as string)
  const isChecked = needsCheck(bucket, fields)
  if (!isChecked && !hasDates(asked)) return undefined
  let stored = asked
  let first: Promise<Fields> | undefined
  const keeps: Look['keeps'] = readsOtherwise(bucket)
    ? (value, entry) => stillMatches(stored, fields, value, entry)
    : undefined
  const look = async (within: PageOptions, deadline: Deadline): Promise<Look> => {
    const call = queryCall(caller, bucket, index, within, deadline)
    const check = isChecked ? new QueryCheck(call) : undefined
    const found = await withStoredTimes(asked, call)
    await check?.ofQuery(found)
    stored = found
    const lookouts = call.unsettled.map((probe) => {
      const [request, { prefix, start, end, reverse, limit }] = requestFor(call, probe)
      return { ...request, prefix, start, end, reverse, limit, initial: true, brief: true }
    })
    return { conditions: requestFields(stored, fields.length), lookouts, keeps }
  }
  return {
    ...(keeps && { keeps }),
    lateFields: (deadline) => (first ??= look(options, deadline).then(({ conditions }) => conditions)),
    watch(request, how) {
      const open = (one: Fields) => bucket.watch(one, how) as PilotedWindow
      const lookAgain = (signal: AbortSignal) =>
        look({ ...options, signal }, caller.deadline({ ...how, signal }))
      const window = open(request)
      window.pilot = new WindowPilot({ look: lookAgain, open }, window, request)
      return window
    },
  }
}
