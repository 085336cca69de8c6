/** What the system lets this process have, and how much of it the process takes. Undefined: this platform does not say. */
export interface HostResources {
  readonly openFilesLimit: number | undefined
  readonly memoryBytes: number
  /** What the machine has, or the container, whichever is less. */
  readonly memoryLimitBytes: number
  /** Of the process's memory, what the system has moved to a disk. */
  readonly swappedBytes: number | undefined
  /** Processor cores that it may keep busy. */
  readonly cores: number
}

export interface Host {
  resources(): HostResources
  /** For so long the main thread has worked since it began. */
  busyMs(): number
}
