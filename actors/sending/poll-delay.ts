/** The longest delay between two looks, ms. */
const MAX_DELAY_MS = 100;
/** The delay as a share of the time without progress, which bounds what it adds to any wait. */
const SHARE = 1 / 16;

/** Mailboxes do not signal free capacity, so they are polled: the delay after `idleMs` without progress, ms. */
export function pollDelayMs(idleMs: number): number {
  return Math.min(MAX_DELAY_MS, Math.max(1, idleMs * SHARE));
}
