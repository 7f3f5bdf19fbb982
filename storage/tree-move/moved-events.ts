/** Gives waiting events and their dead letters the names that their agents have in a changed tree. */
import type { FailedEvent } from "../../actors/inspection/event-letters.ts";
import type { Cut, CutDeadLetter, CutEvent } from "../../base/api/mesh/cut.ts";
import type { EmittedEvent } from "../../base/api/mesh/mesh-events.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { addressOf, indexOfAddress } from "../../base/coordination/topology/address.ts";
import { sectorOf } from "../../base/coordination/topology/topology.ts";
import type { TreeMove } from "../../base/coordination/topology/tree-move.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";

/**
 * An agent's new events wait behind those that have its name. The event of a child or a removed agent keeps its name, because it
 * has happened all the same. So does one that cannot be decoded, which the mesh reports when its turn comes.
 */
export class EventMover {
  readonly #move: TreeMove;
  readonly #codec: PayloadCodec;

  constructor({ shapes }: Cut, move: TreeMove) {
    this.#move = move;
    this.#codec = PayloadCodec.ofShapes(shapes, { mode: "forward" });
  }

  event(stored: CutEvent): CutEvent {
    const event = this.#decode<EmittedEvent>(stored.bytes);
    const row = event && this.#newRowOf(event);
    if (event === undefined || row === undefined) return stored;
    const { to } = this.#move;
    const agent = addressOf(to, row);
    const bytes = agent === event.agent ? stored.bytes : this.#encode({ ...event, agent });
    return { ...stored, bytes, sector: sectorOf(to, row) };
  }

  /** Returns any letter but that of an event as it is. */
  letter(letter: CutDeadLetter): CutDeadLetter {
    const { reason, payload } = letter;
    if (reason !== "listener-failed" || payload === undefined || !("bytes" in payload))
      return letter;
    const failed = this.#decode<FailedEvent>(payload.bytes);
    const row = failed && this.#newRowOf(failed.event);
    if (failed === undefined || row === undefined) return letter;
    const event = { ...failed.event, agent: addressOf(this.#move.to, row) };
    return { ...letter, payload: { bytes: this.#encode({ ...failed, event }) } };
  }

  #newRowOf({ agent }: EmittedEvent): number | undefined {
    return this.#move.rows.get(indexOfAddress(this.#move.from, agent));
  }

  #decode<Value>(bytes: Uint8Array): Value | undefined {
    return attempt(() => this.#codec.decodeBytes(bytes) as Value);
  }

  /** With inline keys, because the snapshot's table of shapes cannot grow. */
  #encode(value: unknown): Uint8Array {
    const length = this.#codec.encodeKeyed(value);
    return this.#codec.bytes.slice(0, length);
  }
}
