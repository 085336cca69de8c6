/** The resource limits and usage of this process. Undefined if the platform does not report one. */
export interface HostResources {
  readonly openFilesLimit: number | undefined
  readonly memoryBytes: number
  /** The memory of the host or the container, whichever is less. */
  readonly memoryLimitBytes: number
  readonly swappedBytes: number | undefined
  /** Processor cores that it may keep busy. */
  readonly cores: number
}

export interface Host {
  resources(): HostResources
  /** The total time that the main thread has been busy. */
  busyMs(): number
}
