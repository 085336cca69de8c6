/** The client's token, and what the program's `token` function has last said. Calls, watches and connections listen here. */
import { RotundaError } from '../errors.js'

/** `user-changed`: the program has called `reauthenticate`. `signed-out`: the function has said that there is no user. */
export type TokenEvent = 'user-changed' | 'signed-out'

export class TokenSource {
  /** False if the token is a fixed string, so asking again cannot help. */
  readonly isFunction: boolean
  /** What the function has thrown, until it gives a token again. */
  failure: { readonly cause: unknown } | undefined
  readonly #token: () => string | Promise<string>
  /** The pool listens, and so does each call and watch under way. */
  readonly #listeners = new Set<(event: TokenEvent) => void>()
  #userChanges = 0

  constructor(token: string | (() => string | Promise<string>)) {
    this.isFunction = typeof token === 'function'
    this.#token = typeof token === 'function' ? token : () => token
  }

  get isSignedOut(): boolean {
    return Object(this.failure?.cause).code === 'UNAUTHENTICATED'
  }

  /** Rejects with what the function throws. An answer that it began for an earlier user does not count. */
  readonly ask = async (): Promise<string> => {
    const [token, userChanges] = [this.#token, this.#userChanges]
    try {
      // Listeners must not be told at once, within the step of a call that has led here.
      const text = await (async () => token())()
      if (userChanges === this.#userChanges) {
        this.failure = undefined
        // A token that was read from a file has a line end, and perhaps a byte order mark. Untyped functions may give none at all.
        return text?.toString().trim()
      }
    } catch (cause) {
      if (userChanges === this.#userChanges) {
        this.failure = { cause }
        if (this.isSignedOut) this.#tell('signed-out')
        throw cause
      }
    }
    return await this.ask()
  }

  userChanged(): void {
    this.#userChanges++
    this.failure = undefined
    this.#tell('user-changed')
  }

  /** Returns a function that removes the listener. */
  listen(listener: (event: TokenEvent) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  #tell(event: TokenEvent): void {
    for (const listener of [...this.#listeners]) listener(event)
  }
}

export function noTokenText(cause: unknown): string {
  return `there is no token: ${(cause as Error | undefined)?.message ?? cause}`
}

/** True for the error with which a sign-out ends calls and watches. A node's own UNAUTHENTICATED has no such cause. */
export function isSignOut(error: unknown): boolean {
  return error instanceof RotundaError && Object(error.cause).code === 'UNAUTHENTICATED'
}
