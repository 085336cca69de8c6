/** The weight and zone of a node that is started without them, and so of one whose join is planned. */
export const DEFAULT_PLACE = { weight: 1, zone: 'default' } as const
