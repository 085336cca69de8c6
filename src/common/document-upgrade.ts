/** What a change of a document gets during an upgrade, from nodes of any release. */

export const DOCUMENTS_NEED_UPGRADE =
  'Documents work once every member is upgraded, and one still runs an older build; nothing was written.'

export const REPLACE_NEEDS_UPGRADE =
  'The operators replace, replaceAll and update work once every member is upgraded, and one still runs an older build; nothing was written.'

/** Earlier releases know no such op, and take any PATCH for a touch, which has no body, no `return` and no `ttl=none`. */
const OLDER_REFUSAL =
  /^No op is called "change"|^A touch needs|^PATCH takes no body|this request takes ttl, w, timeout\b|\(ten years\)(?!, or )/

/** True if this is how a node without documents refuses a change. */
export function isUnknownChange({
  code,
  message,
}: {
  readonly code: string
  readonly message: string
}): boolean {
  return code === 'METHOD_NOT_ALLOWED' || (code === 'BAD_PARAM' && OLDER_REFUSAL.test(message))
}

/** True if the change was refused because a member lacks one of its operators, or has no documents at all. */
export function needsUpgrade(error: { readonly code: string; readonly message: string }): boolean {
  const isOlder =
    /every member is upgraded|^A change takes set, increment, add or remove, not "?(replace|update)/
  return isUnknownChange(error) || (error.code === 'BAD_PARAM' && isOlder.test(error.message))
}
