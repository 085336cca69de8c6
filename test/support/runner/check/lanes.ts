/** Runs jobs side by side, in their order, until the time is up. */

export interface Job {
  readonly name: string
  /** Runs even if the time is up. */
  readonly isRequired: boolean
  /** Resolves with true if it passed. */
  run(): Promise<boolean>
}

export interface Results {
  readonly passed: string[]
  readonly failed: string[]
  readonly notRun: string[]
}

/**
 * Each lane runs one job at a time. It takes the first job of the first of its queues that has one, so lanes may share
 * queues. A job that has begun runs to its end. The queues are emptied.
 */
export async function runLanes(
  lanes: readonly (readonly Job[][])[],
  isLate: () => boolean,
): Promise<Results> {
  const results: Results = { passed: [], failed: [], notRun: [] }
  const work = async (queues: readonly Job[][]) => {
    for (const queue of queues)
      for (let job = queue.shift(); job !== undefined; job = queue.shift())
        if (!job.isRequired && isLate()) results.notRun.push(job.name)
        else results[(await job.run()) ? 'passed' : 'failed'].push(job.name)
  }
  await Promise.all(lanes.map(work))
  return results
}
