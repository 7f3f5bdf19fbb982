/** A sector's part of an operation, as the layers below `operations/` know it. Implemented by `SectorOperation`. */
export interface OperationPart {
  readonly operation: number;
  /** The number of the operation's first attempt. */
  readonly root: number;
}
