import type { RecordableHistogram } from 'node:perf_hooks'

/** Records a latency in microseconds. Node's histograms take only whole numbers from 1 on. */
export function recordUs(histogram: RecordableHistogram, latencyUs: number): void {
  histogram.record(Math.max(1, Math.trunc(latencyUs)))
}
