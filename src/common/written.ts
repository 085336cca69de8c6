/**
 * What a failed write tells its caller: `written`, and a sentence that says the same. The server's transports and the
 * client's errors all pass their sentences through here, so that none can contradict the field.
 */

/** `no`: it has changed nothing and never will. `maybe`: it, a part of it or an earlier attempt may take effect. */
export type WrittenState = 'no' | 'maybe'

const SAYS = {
  no: /nothing was|did nothing/i,
  maybe: /may (still|or may not|have (been|\w+ed))|was applied, and then/,
}

/** Removes the clauses that say so. */
export function notSaying(message: string, written: WrittenState): string {
  return message.replace(new RegExp(`[;.] [\\w ]*(${SAYS[written].source})[\\w ]*`, 'gi'), '')
}

/** Makes the message agree with `written`: removes clauses that contradict it, and adds one that states it if needed. */
export function sayingWritten(message: string, written: WrittenState): string {
  const isNo = written === 'no'
  const text = notSaying(message, isNo ? 'maybe' : 'no')
  if (SAYS[written].test(text)) return text
  return text.replace(
    /\.?$/,
    `; ${isNo ? 'nothing was written' : 'the write may or may not have happened'}$&`,
  )
}
