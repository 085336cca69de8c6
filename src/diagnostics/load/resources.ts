/** Checks of each host: open files, network exposure, memory, CPU, disk and certificates. */

import { hostName } from '../../common/core-names.js'
import { limits } from '../../common/limits.js'
import { accessOf, EXPOSURES } from '../../common/status/access.js'
import type { ConditionJson } from '../../common/status/cluster-json.js'
import { sicknessText } from '../../common/status/terms.js'
import { joinNames } from '../../common/status/wording.js'
import { bytesText, duration, longDuration } from '../amounts.js'
import { type Check, type Finding, perHost } from '../finding.js'
import { refillOf, refillText } from '../jobs/refill.js'
import { processesByHost } from '../members.js'
import { fileBudget } from './file-budget.js'

/** Above this share of its limit, the process may be killed at any moment. */
const MEMORY_FULL = 0.9
/** Above this load, requests queue up. */
const BUSY_PERCENT = 85
/** A little swap is normal for a process that was idle. */
const SWAPPED_BYTES = 64 * 1024 * 1024

export const openFiles = perHost(({ name }, { means }) => {
  const limit = means?.openFilesLimit
  if (limit == null) return false
  const { clients } = fileBudget(limit)
  return (
    clients < limits.clientConnectionsWarning && {
      urgency: 'later',
      problem: `${name} may open ${limit} files, which leaves room for ${clients} client connections`,
      remedy: 'Raise the limit and start it again: ulimit -n 16384, or LimitNOFILE=16384 of a systemd unit',
    }
  )
})

/** A member that is open beside closed ones undoes their tokens, since any member reaches all keys. */
export const exposure: Check = ({ members }) => {
  const hosts = processesByHost(members).map((host) => {
    const condition = host.find(({ report }) => report)?.report?.condition
    return {
      name: host[0].name,
      access: condition && accessOf(condition),
      sentences: condition?.exposure ?? [],
    }
  })
  const closed = hosts.filter(({ access }) => access === 'closed').map(({ name }) => name)
  return [...new Set(hosts.flatMap(({ sentences }) => sentences))].map((sentence) => {
    const names = hosts.filter(({ sentences }) => sentences.includes(sentence)).map(({ name }) => name)
    if (sentence === EXPOSURES.open && closed.length > 0)
      return {
        urgency: 'now',
        members: names,
        problem: `Anyone can read and write all data through ${joinNames(names)}, although ${joinNames(closed)} ${closed.length === 1 ? 'requires' : 'require'} tokens or client certificates`,
        remedy: `Restart ${names.length === 1 ? 'it' : 'them, one at a time,'} with --require-auth, as the others. If you are turning tokens on or off, finish that: docs/operate/tokens.md#turning-tokens-on`,
      }
    return {
      urgency: 'later',
      members: names,
      problem: `${joinNames(names)}: ${sentence}`,
      remedy: 'How to do both without a pause: docs/operate/tokens.md',
    }
  })
}

/** The processes of a member have one limit together. */
export const memory: Check = ({ members }) =>
  processesByHost(members).flatMap((host): Finding[] => {
    const means = host.flatMap(({ report }) => report?.condition.means ?? [])
    const sum = (of: (one: (typeof means)[number]) => number | null) =>
      means.reduce((bytes, one) => bytes + (of(one) ?? 0), 0)
    const { name } = host[0]
    const found = { urgency: 'soon', members: [name] } as const
    const memoryBytes = sum((one) => one.memoryBytes)
    const limitBytes = Math.min(...means.map(({ memoryLimitBytes }) => memoryLimitBytes))
    if (memoryBytes > MEMORY_FULL * limitBytes)
      return [
        {
          ...found,
          problem: `${name} takes ${bytesText(memoryBytes)} of memory, and may have ${bytesText(limitBytes)}`,
          remedy: 'Give it more (docs/operate/sizing.md#memory), or start it with a smaller --cache-bytes',
        },
      ]
    const shortage = host[0].report?.condition.memoryShortage
    if (shortage != null)
      return [
        {
          ...found,
          problem: `${name} may be killed under load: ${shortage}`,
          remedy: 'Give it more memory (docs/operate/sizing.md#memory), or lower --cores or --cache-bytes',
        },
      ]
    const swappedBytes = sum((one) => one.swappedBytes)
    if (swappedBytes <= SWAPPED_BYTES) return []
    return [
      {
        ...found,
        problem: `${name} has ${bytesText(swappedBytes)} of its memory in swap, and stalls whenever it needs that memory`,
        remedy:
          'Give its machine more memory, or turn swap off: swapoff -a, or MemorySwapMax=0 of a systemd unit',
      },
    ]
  })

/** A process uses little more than one core. */
export const processor: Check = ({ members }) =>
  processesByHost(members).flatMap((host): Finding[] => {
    const conditions = host.flatMap(({ report }) => report?.condition ?? [])
    const percent = Math.max(0, ...conditions.map(({ busyPercent }) => busyPercent ?? 0))
    if (percent < BUSY_PERCENT) return []
    const { name } = host[0]
    const used = host.length
    const cores = Math.max(...conditions.map(({ means }) => means?.cores ?? 1))
    const was = `${name} was busy for ${percent} % of the last ten minutes`
    const found = { urgency: 'soon', members: [name] } as const
    return cores > used
      ? [
          {
            ...found,
            problem: `${was}, and uses ${used} of ${cores} processor cores`,
            remedy: 'Let it use all: start it again with --cores auto (docs/operate/cores.md)',
          },
        ]
      : [
          {
            ...found,
            problem: `${was}, with all processor cores that it may use`,
            remedy: 'Add a node (docs/operate/scaling.md#adding-a-node), or give this one more cores',
          },
        ]
  })

const DAY_SECONDS = 24 * 3_600

/** The forecast covers at most a day, because it is based on one hour of samples. */
export const freeSpace = perHost(({ name }, { storage }) => {
  const { freeBytes, floorBytes } = storage
  if (freeBytes === null) return false
  const remedy =
    'Make room on its disk or enlarge it, but delete no file of its database; or delete keys, or add a node (docs/operate/disk-space.md); with --engine memory give it more memory'
  if (isFull(storage))
    return {
      urgency: 'now',
      problem: `${name} is out of disk space: ${bytesText(freeBytes)} are free, and it refuses writes below ${bytesText(freeBytes < floorBytes ? floorBytes : floorBytes * (9 / 8))}`,
      remedy,
    }
  const leftSeconds = secondsLeft(storage)
  if (leftSeconds < DAY_SECONDS)
    return {
      urgency: 'soon',
      problem: `${name} will be out of disk space in about ${duration(leftSeconds)}, at the recent rate: ${bytesText(freeBytes)} are free`,
      remedy,
    }
  return (
    freeBytes < 2 * floorBytes && {
      urgency: 'soon',
      problem: `${name} has ${bytesText(freeBytes)} of disk space left, and refuses writes below ${bytesText(floorBytes)}`,
      remedy,
    }
  )
})

function isFull({ freeBytes, floorBytes, isFull }: ConditionJson['storage']): boolean {
  return isFull || (freeBytes !== null && freeBytes < floorBytes)
}

/** Why a disk takes no rows now, as the end of a sentence on it. Undefined if it takes them. */
export function diskTrouble(storage: ConditionJson['storage']): string | undefined {
  if (storage.stalledSeconds > 0) return stallText(storage)
  if (isFull(storage)) return 'is full'
  if (storage.tables?.stall === 'refused') return 'takes no rows (the database cannot compact)'
  return storage.state === 'open' ? undefined : `takes no writes (the storage is ${storage.state})`
}

function stallText({ stalledIn, stalledSeconds }: ConditionJson['storage']): string {
  return `has not finished a ${stalledIn} for ${duration(stalledSeconds)}`
}

function secondsLeft({ freeBytes, floorBytes, shrinking }: ConditionJson['storage']): number {
  if (freeBytes === null || shrinking === null || shrinking.bytes === 0) return Number.POSITIVE_INFINITY
  return ((freeBytes - floorBytes) * shrinking.seconds) / shrinking.bytes
}

/** Reports only the first condition that holds, since each also shows up in the later ones. */
export const disk = perHost(({ name, incomplete }, { storage }, { isOnlyCopy }, processes) => {
  const { state, stalledSeconds, tablesDamaged, rowsDamaged, fences } = storage
  if (state !== 'open')
    // A full disk also fences storage; `freeSpace` reports that.
    return (
      !isFull(storage) && {
        urgency: 'now',
        problem: `${name} writes nothing: its storage is ${state}`,
        remedy:
          'Look at its disk, and in its log for storage-fenced; it resumes automatically once the disk takes writes',
      }
    )
  if (stalledSeconds > 0)
    return {
      urgency: 'now',
      problem: `${name}'s disk ${stallText(storage)}`,
      remedy: 'Look at the disk and at what else uses it; no partition moves to or from it meanwhile',
    }
  if (tablesDamaged > 0 && isOnlyCopy)
    return {
      urgency: 'now',
      problem: `${name} has a damaged table, and no other member has its keys: some reads, all listings and backups fail`,
      remedy: `Give up the rows that cannot be read: rotunda repair ${hostName(name)}. Then restore them from a backup, as the doctor will say (docs/operate/data-loss.md#a-damaged-table-on-a-single-node)`,
    }
  if (tablesDamaged > 0)
    return {
      urgency: 'now',
      problem: `${name} has a damaged table: it serves no listings, and takes no part in anti-entropy`,
      remedy:
        'It repairs the table itself once the other members are up. If it does not: docs/operate/recovery.md#a-lost-disk',
    }
  const refill = refillOf(processes)
  if (incomplete)
    return {
      urgency: 'soon',
      problem: `${name} lost rows, and is being refilled from the others${refill ? `: ${refillText(refill)}` : ''}`,
      remedy:
        'Stop no other member while "rotunda status" says rebuilding; "rotunda pace" shows what limits the refill, and "rotunda pace urgent --for 2h" hurries it',
    }
  return (
    rowsDamaged + fences > 0 && {
      urgency: 'soon',
      problem: `${name} has had disk faults since it started: damaged rows ${rowsDamaged}, reopened storage ${fences}`,
      remedy:
        'Look at the disk: once is a warning, twice a reason to replace it. Restarting the node clears this finding',
    }
  )
})

export const slowDisk = perHost(
  ({ name }, { storage: { slowMs } }) =>
    Boolean(slowMs) && {
      urgency: 'now',
      problem: `${name}'s disk is slow: a write takes ${slowMs} ms`,
      remedy:
        'Look at the disk and at what else uses it, and with "rotunda top" for a heavy writer. Stop no other member meanwhile',
    },
)

export const unmeasuredDisk = perHost(
  ({ name }, { storage: { unmeasured } }) =>
    unmeasured != null && {
      urgency: 'now',
      problem: `${name}'s disk cannot be measured: ${unmeasured}`,
      remedy:
        "Check that its data directory is mounted and readable, and look for disk errors in the system's log",
    },
)

export const sickMembers = perHost(({ name }, { sickness }) => {
  if (sickness == null) return false
  const isPausing = sickness.pauses > 0
  return {
    urgency: isPausing ? 'now' : 'soon',
    problem: `${name} ${sicknessText(sickness)}`,
    remedy: isPausing
      ? 'Its process lacks CPU or is being frozen. Look for a CPU limit, other programs, swapping, or snapshots of its machine'
      : 'Calls avoid it. Compare its disk, links and CPU with those of the others: docs/operate/sick-nodes.md',
  }
})

/** Judged by the member's clock, although clients use their own. */
export const certificates = perHost(({ name }, condition) => {
  const { certificateEndsMs, certificateWarningMs, wallMs, hasClusterCa } = condition
  if (certificateEndsMs === null) return false
  const leftMs = certificateEndsMs - wallMs
  const what = `${name}'s ${hasClusterCa ? 'CA' : 'certificate'}`
  const remedy = hasClusterCa
    ? 'Give the cluster and its clients a new CA; no node needs a restart: docs/operate/keys.md'
    : 'Renew its files, also the intermediate certificates; the node takes them within seconds: docs/reference/certificates.md#the-files'
  if (leftMs <= 0) return { urgency: 'now', problem: `${what} has expired: clients refuse it`, remedy }
  return (
    leftMs < (certificateWarningMs ?? limits.certificateWarningMs) && {
      urgency: 'soon',
      problem: `${what} expires in ${longDuration(leftMs / 1_000)}`,
      remedy,
    }
  )
})

export const clientAuthorities = perHost(
  ({ name }, { clientAuthoritiesEndMs, clientAuthoritiesWarningMs, wallMs }) => {
    if (clientAuthoritiesEndMs == null) return false
    const leftMs = clientAuthoritiesEndMs - wallMs
    const remedy =
      'Add the new CA beside it in the file of --tls-client-ca, renew the certificates of clients, and remove the old one: docs/reference/certificates.md#client-certificates'
    if (leftMs <= 0)
      return {
        urgency: 'now',
        problem: `the CA of ${name}'s clients has expired: their certificates are refused`,
        remedy,
      }
    return (
      leftMs < (clientAuthoritiesWarningMs ?? limits.certificateWarningMs) && {
        urgency: 'soon',
        problem: `the CA of ${name}'s clients expires in ${longDuration(leftMs / 1_000)}`,
        remedy,
      }
    )
  },
)
