/** Groups that are too large, and buckets that are not grouped despite their names. */

import { GROUPED_SUFFIX } from '../../common/groups.js'
import type { BucketNameJson } from '../../common/status/cluster-json.js'
import { joinNames } from '../../common/status/wording.js'
import { bytesText, count } from '../amounts.js'
import type { Check } from '../finding.js'

const SHOWN = 5
const UNNAMED = ' ("rotunda doctor" names it if its token may read the bucket)'

function bucketText({ bucket, atomic }: BucketNameJson): string {
  return `${atomic ? 'atomic ' : ''}bucket ${JSON.stringify(bucket)}`
}

export const largeGroups: Check = ({ members }) => {
  const all = members
    .flatMap(
      ({ name: member, report }) => report?.condition.groups.large.map((one) => ({ ...one, member })) ?? [],
    )
    .sort((one, other) => other.bytes - one.bytes)
  const ids = [...new Set(all.map(({ id }) => id))]
  return ids.slice(0, SHOWN).map((id, at) => {
    const copies = all.filter((one) => one.id === id)
    const { name, keys, bytes } = copies[0]!
    const owners = copies.map(({ member }) => member).sort()
    const which = name
      ? `The group ${JSON.stringify(name.group)} of the ${bucketText(name)}`
      : `A group${UNNAMED}`
    const more = at === SHOWN - 1 && ids.length > SHOWN ? `. ${ids.length - SHOWN} more are too large` : ''
    return {
      urgency: 'later',
      members: owners,
      problem: `${which} has about ${count(keys, 'key')} and ${bytesText(bytes)}, all on ${joinNames(owners)}. Anti-entropy reads all of it to repair one key${more}`,
      remedy: `Begin its keys with something that divides them, or move them to a bucket without ${GROUPED_SUFFIX}: docs/develop/keys.md#the-size-of-a-group`,
    }
  })
}

export const ungroupedBuckets: Check = ({ members }) => {
  const names = members.flatMap(
    ({ report }) => report?.condition.groups.ungrouped.map(({ name }) => name) ?? [],
  )
  if (names.length === 0) return []
  const texts = [...new Set(names.map((name) => (name ? `the ${bucketText(name)}` : `a bucket${UNNAMED}`)))]
  const listed = texts.length > SHOWN ? [...texts.slice(0, SHOWN), `${texts.length - SHOWN} more`] : texts
  const [problem, target] = names.some((name) => name?.bucket === '')
    ? [
        `Groups are off: a release before 0.6.0 wrote too many buckets whose names end in ${GROUPED_SUFFIX}`,
        'cluster',
      ]
    : [
        `Groups are off for ${joinNames(listed)}, first written while a member ran a release before 0.6.0`,
        'bucket',
      ]
  const remedy = `The keys are safe, but each listing asks the whole cluster. Move them to a new ${target}: docs/operate/copy-a-bucket.md`
  return [{ urgency: 'later', members: [], problem, remedy }]
}
