/**
 * Process names of a multi-core member: n1 is the primary, n1/2 and n1/3 are workers. Names chosen by users cannot
 * contain a slash.
 */

/** The first worker has number 2. */
export function coreName(member: string, number: number): string {
  return `${member}/${number}`
}

/** True for the name of a worker process. */
export function isCoreName(name: string): boolean {
  return name.includes('/')
}

/** The member that a process belongs to, by name. */
export function hostName(process: string): string {
  return process.split('/')[0]!
}

/** For workers only. */
export function coreNumber(name: string): number {
  return Number(name.split('/')[1])
}
