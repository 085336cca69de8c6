export interface ReportOptions {
  /** Gets the errors that the library has no way to hear of. Default: a warning on the console. */
  readonly onError?: ((error: unknown) => void) | undefined
}

/** For a call that is often not awaited: its failure is reported, and is no unhandled rejection. A caller that awaits it gets it too. */
export function reported(call: Promise<void>, report: (error: unknown) => void): Promise<void> {
  call.catch(report)
  return call
}

/** Returns a function that reports an error, and never throws. */
export function reporter({ onError }: ReportOptions): (error: unknown) => void {
  return (error) => {
    try {
      // biome-ignore lint/suspicious/noConsole: Next.js and Nitro report their own cache errors there
      if (onError === undefined) console.warn(`rotunda: ${(error as Error)?.message ?? error}`)
      else onError(error)
    } catch {
      // A failing listener must not affect the store.
    }
  }
}
