/** Compares what ava has reported of one file, in TAP, with the tests that are listed to fail. */

export interface Verdict {
  readonly passed: number
  readonly skipped: readonly string[]
  /** Each begins with a line of its own. None if the file is as expected. */
  readonly problems: readonly string[]
}

/** A result, with the indented report below it. Ava reports crashes and timeouts as failed results too. */
const RESULT = /^(ok|not ok) \d+ - (.*?)( # SKIP)?$((?:\n(?: .*)?$)*)/gm

export function verdictOf(tap: string, listed: readonly string[]): Verdict {
  const [failed, skipped, problems]: [string[], string[], string[]] = [[], [], []]
  let passed = 0
  for (const [, outcome, title, directive, report] of tap.matchAll(RESULT)) {
    if (directive !== undefined) skipped.push(title!)
    else if (outcome === 'ok') passed += 1
    else {
      failed.push(title!)
      if (!listed.includes(title!)) problems.push(`${title}${report}`.trimEnd())
    }
  }
  for (const title of listed)
    if (!failed.includes(title) && !skipped.includes(title))
      problems.push(`listed, but did not fail: ${title}`)
  // The total also counts tests that never ended.
  const total = Number(/^# fail (\d+)$/m.exec(tap)?.[1])
  if (total !== failed.length || passed + failed.length + skipped.length === 0)
    problems.push('the file did not run to its end')
  return { passed, skipped, problems }
}
