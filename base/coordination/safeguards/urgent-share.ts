/**
 * Limits each agent's priority-3 messages, against the `denial_of_service` threat. Critical messages bypass mailbox
 * limits, breakers and the flood gate, so an agent that marked everything critical could starve its thread. Each agent
 * may send 100 per second: enough to alert every sector of the default mesh.
 */

/** Most priority-3 messages that an agent may send per second. */
export const URGENT_PER_SECOND = 100;

/** Counts per sender in one-second windows, each starting at a message. Allocates nothing after construction. */
export class UrgentShare {
  readonly #sent: Uint8Array;
  /** The end of the senders counted in this window. Clearing the others would touch memory that is never used. */
  #sendersEnd = 0;
  #endsMs = 0;

  /** `rows` of the topology. */
  constructor(rows: number) {
    this.#sent = new Uint8Array(rows);
  }

  /** Gives the next sender in a row a whole quota. */
  forget(sender: number): void {
    if (sender < this.#sendersEnd) this.#sent[sender] = 0;
  }

  /** Counts a message from `sender` and returns true, unless the sender has used up its quota. */
  takes(sender: number, nowMs: number): boolean {
    if (nowMs >= this.#endsMs) {
      this.#sent.fill(0, 0, this.#sendersEnd);
      this.#sendersEnd = 0;
      this.#endsMs = nowMs + 1000;
    }
    if (this.#sent[sender] >= URGENT_PER_SECOND) return false;
    this.#sent[sender]++;
    this.#sendersEnd = Math.max(this.#sendersEnd, sender + 1);
    return true;
  }
}
