/**
 * The flags of V8 for a process that runs only a node. They belong on its command line: NODE_OPTIONS refuses most, and
 * V8 may abort if they change while its collector runs. The unit, the image and docs/reference/platforms.md repeat them.
 */
export const V8_FLAGS: readonly string[] = [
  // The reducer collects in pauses between requests. That drops their optimized code, and the next thousands of calls
  // cost three to four times the CPU.
  '--no-memory-reducer',
  // With a small heap, V8 would collect fully after every 8 MiB of buffers: once a second under load. This raises the
  // threshold to five times the heap, which costs about 60 MiB at most.
  '--heap-growing-percent=400',
  // After one burst of listings, V8 would take their rows for long-lived and allocate all later ones in the old
  // generation. That doubles a node's memory, and costs a tenth of a page's CPU.
  '--no-allocation-site-pretenuring',
  // A node collects after a long rest, and near its memory limit.
  '--expose-gc',
]

/** Node's options of this process, with the flags that it lacks. Those come first, so the operator's values win. */
export function execArgvWithV8Flags(): string[] {
  return [...V8_FLAGS.filter((flag) => !process.execArgv.includes(flag)), ...process.execArgv]
}
