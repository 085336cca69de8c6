/** docs/reference/errors.md, made from the table of errors. A test keeps the file equal to this. */
import { ERRORS, type ErrorCode, type ErrorKind, REASONS, writtenOf } from '../../../src/common/errors.js'

const HEAD = `# Errors

<!-- Made from the table in src/common/errors.ts by test/unit/server/api-errors-page.test.ts, which compares too (UPDATE_DOCS=1 writes it anew). -->

Errors over HTTP are \`application/json\`:

\`\`\`json
{"error":{"code":"QUORUM_UNMET","message":"Fewer nodes than required could be reached (2 of 3 needed, 1 available). …","needed":2,"got":1,"n":3}}
\`\`\`

Programs should check \`code\`. The \`message\` is for people, and may change. A 404 or 405 also has the field \`help\`, which names the next step and may change too. Some errors have further fields, such as \`needed\`, \`got\` and \`n\`, or \`limitBytes\` and \`gotBytes\`. After \`INTERNAL\`, search the node's log for the value of the answer's header \`Rotunda-Request-Id\`. The JavaScript client has [a few more codes](../develop/errors.md#errors) of its own.

Two columns of the table say what you can do after an error:

- **Retry**: the same request may succeed later. With \`OVERLOADED\` and \`NOT_READY\`, wait for the seconds in \`Retry-After\`.
- **Written**: a write may have happened in spite of the error. [Repeat it with the same \`Rotunda-Operation\`](retries.md#over-http), or read before you decide. The table shows what to expect of each code. The error of a failed write has a field \`written\`, \`no\` or \`maybe\`, which says it for that request.

| status | code | retry | written | meaning |
| --- | --- | --- | --- | --- |
`

const REASONS_HEAD = `
## Reasons

Some errors have a field \`reason\`, which tells cases of one code apart. Later versions may add reasons.

| reason | meaning |
| --- | --- |
`

function row([code, kind]: [string, ErrorKind]): string {
  const again = kind.retry ? 'yes' : 'no'
  const written = writtenOf({ code: code as ErrorCode })
  return `| ${kind.status} | \`${code}\` | ${again} | ${written} | ${kind.sentence} |`
}

/** The whole page. */
export function errorsPage(): string {
  const kinds = Object.entries(ERRORS) as [ErrorCode, ErrorKind][]
  const byStatus = kinds.sort(([, a], [, b]) => a.status - b.status)
  const reasons = Object.entries(REASONS).map(([reason, meaning]) => `| \`${reason}\` | ${meaning} |`)
  return `${HEAD}${byStatus.map(row).join('\n')}\n${REASONS_HEAD}${reasons.join('\n')}\n`
}
