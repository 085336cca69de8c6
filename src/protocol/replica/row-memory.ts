/** The allocator for new rows. */
export interface RowMemory {
  /** Allocates an uninitialised buffer for a row of this key. */
  take(rowKey: Uint8Array, bytes: number): Buffer
  /** Shrinks the last allocation to the row's actual size. Pass 0 if no row was made. */
  fit(rowKey: Uint8Array, buffer: Buffer, bytes: number): Buffer
}
