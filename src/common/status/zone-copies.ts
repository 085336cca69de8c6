/** How the copies of keys are spread over zones, for plans, `rotunda status` and the page. */

export interface ZoneCopies {
  readonly zone: string
  /** The fewest and the most copies that a key has there. */
  readonly least: number
  readonly most: number
}

/** `partitions`: for each, the zones of its owners. Sorted by zone. */
export function zoneCopies(partitions: readonly (readonly string[])[]): ZoneCopies[] {
  return [...new Set(partitions.flat())].sort().map((zone) => {
    const counts = new Set(partitions.map((zones) => zones.filter((one) => one === zone).length))
    return { zone, least: Math.min(...counts), most: Math.max(...counts) }
  })
}

/** "2 in east, 1 to 2 in west". */
export function zoneCopiesText(zones: readonly ZoneCopies[]): string {
  return zones
    .map(({ zone, least, most }) => `${least === most ? most : `${least} to ${most}`} in ${zone}`)
    .join(', ')
}
