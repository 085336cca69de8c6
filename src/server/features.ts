/** The field `features` of a hello, a topology and the cluster's status. Clients look for these names, so none may go. */
export const FEATURES: readonly string[] = [
  'expiry',
  'documents',
  'watch',
  'atomic',
  'document-replace',
  'sites',
  'narrow',
  'document-conditions',
  'document-rerun',
  'indexes',
  'groups',
  'if-unchanged',
  'exact-retries',
  'brief-watches',
]
