import test, { type ExecutionContext } from 'ava'

export type Declare = (title: string, run: (t: ExecutionContext) => void | Promise<void>) => void

/** Declares tests that need something of the host. Without it they are skipped, and their titles say what is missing. */
export function needing(what: string, isThere: boolean, declare: Declare = test): Declare {
  return (title, run) => (isThere ? declare(title, run) : test.skip(`${title} (needs ${what})`, run))
}
