/** The command could not be carried out: one line on standard error, exit code 1. */
export class Fault extends Error {
  override name = 'Fault'
}

/** For `catch`: a Fault becomes undefined, and other errors are thrown again. */
export function ignoreFault(error: unknown): undefined {
  if (!(error instanceof Fault)) throw error
}

/** Arguments or configuration that cannot be used: one line on standard error, exit code 2. */
export class UsageError extends Error {
  override name = 'UsageError'
}

/** Messages for operating-system errors, which are not bugs and need no stack trace. */
const SYSTEM_ERRORS: Readonly<Record<string, (what: string) => string>> = {
  EACCES: (what) => `this user may not use ${what}: change its owner or mode`,
  EPERM: (what) => `this user may not use ${what}: change its owner or mode`,
  EROFS: (what) => `${what} is on a read-only file system: mount a writable one there`,
  ENOSPC: (what) => `there is no room left on the disk for ${what}`,
  EDQUOT: (what) => `this user has no room left on the disk for ${what}`,
  EFBIG: (what) => `${what} would be larger than the file system or ulimit -f allows`,
  ENOENT: (what) => `${what} is missing`,
  EIO: (what) => `the disk reported an error at ${what}`,
  EMFILE: () => 'this process may not open more files: raise its limit (ulimit -n, LimitNOFILE)',
  ENFILE: () => 'the whole machine may not open more files: raise fs.file-max',
  ENOMEM: () => 'the system has no memory left for this process',
}

interface SystemError {
  readonly code?: string
  readonly syscall?: string
  readonly path?: string | Buffer
}

/** Adds the path for the message, since write errors have none. */
export function withPath(error: unknown, path: string): unknown {
  return error instanceof Error && 'syscall' in error ? Object.assign(error, { path }) : error
}

/** Undefined unless it is a known system error. */
export function systemErrorText(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined
  // Errors of node:os wrap the system error.
  const { code = '', syscall, path } = 'info' in error ? (error.info as SystemError) : (error as SystemError)
  if (syscall === undefined || !Object.hasOwn(SYSTEM_ERRORS, code)) return undefined
  // The working directory may have been removed.
  const unnamed = syscall === 'uv_cwd' ? 'the current directory' : `a resource that it needs (${syscall})`
  return SYSTEM_ERRORS[code]!(path === undefined ? unnamed : String(path))
}
