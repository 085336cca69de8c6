/** What the processes of a member are called that uses several cores: n1, n1/2, n1/3. No name that people choose has a slash. */

/** `number`: 2 for the first that is not the member itself. */
export function coreName(member: string, number: number): string {
  return `${member}/${number}`
}

/** Whether it is a further process of a member, and no member itself. */
export function isCoreName(name: string): boolean {
  return name.includes('/')
}

/** The member that a process belongs to, by name. */
export function hostName(process: string): string {
  return process.split('/')[0]!
}

/** Of a further process. */
export function coreNumber(name: string): number {
  return Number(name.split('/')[1])
}
