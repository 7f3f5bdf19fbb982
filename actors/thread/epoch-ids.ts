/**
 * The ids that depend on a thread's epoch, which each start and each replaced worker raises. An id must fit a double, so
 * it holds only a remainder of the epoch.
 */

/** Epochs wrap at a start, long before they would overflow their 32-bit word. */
const EPOCHS = 2 ** 30;

/** Sequence numbers in a block. Each epoch has one, so that no number repeats while its message is in flight. */
export const SEQUENCES_AN_EPOCH: number = 2 ** 36;
/**
 * Threads begin this far apart in a block. Records name a message by its number and its time, and a virtual clock gives
 * the messages of two threads the same time.
 */
export const THREAD_SEQUENCES: number = 2 ** 26;
/** Blocks begin below 2⁵², which leaves as many numbers again to a thread that outgrows its block. */
const SEQUENCE_BLOCKS = 2 ** 16;

/** Ids of asks, and of operations, in the range of one epoch. */
export const IDS_AN_EPOCH: number = 2 ** 40;
/** The ranges lie between 0, which is no id, and `GATEWAY_IDS`. */
const ID_RANGES = 4095;
/** Epochs that share a range begin this far apart in it. */
const LAP_IDS = 2 ** 31;
const LAPS = 256;

/** The epoch from which a mesh continues, given the one that it has stored. */
export function resumedEpoch(stored: number): number {
  return stored % EPOCHS;
}

/** The sequence number that precedes the first of an epoch. */
export function sequenceBase(epoch: number): number {
  return (epoch % SEQUENCE_BLOCKS) * SEQUENCES_AN_EPOCH;
}

/** The later of `epoch` and the epoch to which a sequence number belongs. */
export function epochCovering(epoch: number, sequence: number): number {
  const block = Math.floor(sequence / SEQUENCES_AN_EPOCH);
  const ahead = (block - epoch) & (SEQUENCE_BLOCKS - 1);
  return ahead < SEQUENCE_BLOCKS / 2 ? epoch + ahead : Math.max(epoch, block);
}

/** Negative if a thread issued sequence number `a` before `b`, also across a wrap. */
export function compareSequences(a: number, b: number): number {
  const isAcrossWrap = Math.abs(a - b) > (SEQUENCE_BLOCKS / 2) * SEQUENCES_AN_EPOCH;
  return isAcrossWrap ? b - a : a - b;
}

/** The start of an epoch's range of ids, and the offset at which that epoch begins to issue them. */
export function idRange(epoch: number): { readonly base: number; readonly offset: number } {
  return {
    base: ((epoch % ID_RANGES) + 1) * IDS_AN_EPOCH,
    offset: (Math.trunc(epoch / ID_RANGES) % LAPS) * LAP_IDS,
  };
}
