/** The file descriptors that this process was started with. Node closes most of them for its children, unless they are named. */
import { constants, fstatSync, lstatSync, readdirSync } from 'node:fs'

interface Descriptor {
  readonly number: number
  /** Equal for both ends of a pipe. */
  readonly file: string
  /** `S_IRUSR` and `S_IWUSR` for the ends of a pipe, where the system tells them apart; else 0. */
  readonly pipeEnd: number
}

/**
 * The option `stdio` that hands them all to a child. Call it before this process opens anything, and call its result when
 * the child is started.
 */
export function inheritedDescriptors(): () => (number | 'ignore')[] {
  const open = openDescriptors()
  // Node's event loops hold both ends of their own pipes.
  const isNodes = ({ file, pipeEnd }: Descriptor) =>
    pipeEnd > 0 && open.some((other) => other.file === file && (other.pipeEnd & pipeEnd) === 0)
  const inherited = open.filter((descriptor) => !isNodes(descriptor))
  return () => {
    const stdio: (number | 'ignore')[] = [0, 1, 2]
    for (const { number, file } of inherited) if (describe(number)?.file === file) stdio[number] = number
    return Array.from(stdio, (number) => number ?? 'ignore')
  }
}

function openDescriptors(): Descriptor[] {
  try {
    return readdirSync('/dev/fd').flatMap((name) => describe(Number(name)) ?? [])
  } catch {
    // Windows has no such list.
    return []
  }
}

/** Undefined if it is closed, or is that of an event loop, which a child cannot inherit. */
function describe(number: number): Descriptor | undefined {
  try {
    const stats = fstatSync(number, { bigint: true })
    // An epoll of Linux has no type. A kqueue of macOS looks like a pipe without an inode.
    if ((Number(stats.mode) & constants.S_IFMT) === 0 || (stats.isFIFO() && stats.ino === 0n))
      return undefined
    const tellsEnds = stats.isFIFO() && process.platform === 'linux'
    const mode = tellsEnds ? lstatSync(`/dev/fd/${number}`).mode : 0
    return {
      number,
      file: `${stats.dev} ${stats.ino}`,
      pipeEnd: mode & (constants.S_IRUSR | constants.S_IWUSR),
    }
  } catch {
    return undefined
  }
}
