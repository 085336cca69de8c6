import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'

/** A new temporary folder, which is removed when the test `t` ends. Without `t`, that is when the file's tests have ended. */
export function scratchFolder(t?: ExecutionContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'rotunda-test-'))
  // mkdtempDisposable does not retry, and on Windows a killed process holds its files for a moment.
  const remove = () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 })
  if (t === undefined) test.after.always(remove)
  else t.teardown(remove)
  return folder
}
