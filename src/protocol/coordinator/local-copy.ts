/**
 * The coordinator's own copy of a write. An owner keeps it in its row, any other node as a hint for all owners. If the
 * ring changes and makes this node an owner, the copy goes into its row too, and counts again once that is committed.
 */
export class LocalCopy {
  /** True if this node is an owner in the present ring. */
  isOwner: boolean
  #isInOwnRow: boolean
  #pendingCommits = 1
  #isStored = false

  constructor(isOwner: boolean) {
    this.isOwner = isOwner
    this.#isInOwnRow = isOwner
  }

  get isInOwnRow(): boolean {
    return this.#isInOwnRow
  }

  /** True if the last commit has succeeded, on disk or in memory. */
  get isStored(): boolean {
    return this.#isStored
  }

  /** True if this node has become an owner, and has only the hint. */
  get mustMove(): boolean {
    return this.isOwner && !this.#isInOwnRow
  }

  /** Records that a commit to the own row has begun. */
  move(): void {
    this.#isInOwnRow = true
    this.#pendingCommits++
    this.#isStored = false
  }

  /** Records the end of a commit. True if it has succeeded and no other is pending. */
  committed(hasSucceeded: boolean): boolean {
    if (this.#pendingCommits > 0) this.#pendingCommits--
    if (!hasSucceeded || this.#pendingCommits > 0) return false
    this.#isStored = true
    return true
  }
}
