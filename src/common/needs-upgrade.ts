/** The refusals of nodes while a member is too old. Clients and commands give them for a node that is too old itself. */

export const NO_DOCUMENTS = {
  code: 'BAD_PARAM',
  reason: 'documents-need-upgrade',
  message:
    'Documents work once every member is upgraded, and one still runs an older build; nothing was written.',
} as const

export const NO_REPLACE = {
  code: 'BAD_PARAM',
  reason: 'replace-needs-upgrade',
  message:
    'The operators replace, replaceAll and update work once every member is upgraded, and one still runs an older build; nothing was written.',
} as const

export const NO_CREATE_OPTION = {
  code: 'BAD_PARAM',
  reason: 'create-needs-upgrade',
  message:
    'A change takes create=false once every member is upgraded, and one still runs an older build; nothing was written.',
} as const

export const NO_RERUN = {
  code: 'BAD_PARAM',
  reason: 'rerun-needs-upgrade',
  message:
    'rerun works once every member is upgraded, and one still runs an older build; nothing was written.',
} as const

export const NO_RANGES = {
  code: 'BAD_PARAM',
  reason: 'ranges-need-upgrade',
  message:
    'Listings take start, end, reverse, values and r=local once every member is upgraded, and one still runs an older build.',
} as const

export const NO_CANCEL = {
  code: 'BAD_PARAM',
  reason: 'cancel-needs-upgrade',
  message:
    'A leave can be cancelled once every member is upgraded, and one still runs an older build; nothing was changed.',
} as const

export const NO_INDEXES = {
  code: 'NOT_READY',
  reason: 'indexes-need-upgrade',
  message: 'Indexes work once every member is upgraded to 0.5.0, and one still runs an older build.',
} as const

export const NO_GROUPED_INDEXES = {
  ...NO_INDEXES,
  message: 'Grouped indexes work once every member is upgraded to 0.6.0, and one still runs an older build.',
} as const
