/** A small disk for one test, if the host allows mounting. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'

export function canMount(): boolean {
  if (process.platform !== 'linux') return false
  const directory = mkdtempSync(join(tmpdir(), 'rotunda-disk-'))
  const mounted = mount(directory, 1)
  if (mounted) spawnSync('umount', [directory])
  rmSync(directory, { recursive: true, force: true })
  return mounted
}

export function smallDisk(t: ExecutionContext, mebibytes: number): string {
  const directory = mkdtempSync(join(tmpdir(), 'rotunda-disk-'))
  if (!mount(directory, mebibytes)) throw new Error('could not mount')
  t.teardown(() => {
    spawnSync('umount', ['-l', directory])
    rmSync(directory, { recursive: true, force: true })
  })
  return directory
}

/** Fills the disk with the file `ballast` until `leaveBytes` are free. */
export function fill(disk: string, leaveBytes: number): void {
  const { bavail, bsize } = statfsSync(disk)
  try {
    writeFileSync(join(disk, 'ballast'), Buffer.alloc(Math.max(0, bavail * bsize - leaveBytes)))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
  }
}

export function makeRoom(disk: string): void {
  rmSync(join(disk, 'ballast'), { force: true })
}

function mount(directory: string, mebibytes: number): boolean {
  return spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${mebibytes}m`, 'tmpfs', directory]).status === 0
}
