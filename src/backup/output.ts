/** How backup and restore report to the user while they run. The command implements it for a terminal. */

export type Warn = (line: string) => void

export interface Progress {
  read(rows: number, bytes: number): void
  /** One range is done. */
  step(): void
  stop(): void
}

export interface Output {
  readonly warn: Warn
  /** With `logEveryMs`, progress is logged at that interval where no bar can be drawn. */
  progress(title: string, steps: number, logEveryMs?: number): Progress
}
