/** Picks messages out of frames for the checkers. Decoding all of them would only cost time. */

import { decodeBatch, type Message } from '../../../../src/wire/messages.js'

const HEAD_BYTES = 9

/** Calls `take` with a copy of each message whose number on the wire is in `watched`. */
export function eachWatched(
  frame: Buffer,
  watched: ReadonlySet<number>,
  take: (message: Message) => void,
): void {
  for (let at = 0, end = 0; at < frame.length; at = end) {
    end = at + HEAD_BYTES + frame.readUInt32LE(at + HEAD_BYTES - 4)
    if (watched.has(frame[at]!)) decodeBatch(Buffer.from(frame.subarray(at, end)), take)
  }
}
