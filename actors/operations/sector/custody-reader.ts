import type { Topology } from "../../../coordination/topology/topology.ts";
import { Custody } from "../../../mailbox/custody.ts";
import { FrameKind } from "../../../mailbox/frame.ts";
import * as Frame from "../../../mailbox/frame-fields.ts";
import { controlDoublesOf } from "../../../mailbox/lanes.ts";
import { CONTROL_COMMITTED_F64, SLOT_FRAME } from "../../../mailbox/layout.ts";
import type { MeshPlan } from "../../thread/memory.ts";
import { SectorOperation } from "./sector-operation.ts";

/**
 * Reads the operations in another thread's custody without its help, because it may be dead, hung or late. Only
 * committed progress is read, which is what its replacement will continue from.
 *
 * Arrival times are lost with the thread, so these agents have an outcome but no arrival.
 */
export class CustodyReader {
  readonly #plan: MeshPlan;
  readonly #topology: Topology;
  readonly #thread: number;
  readonly #custody: Custody;

  constructor(plan: MeshPlan, topology: Topology, thread: number) {
    this.#plan = plan;
    this.#topology = topology;
    this.#thread = thread;
    this.#custody = new Custody(plan.memory.custody[thread]);
  }

  /** The thread's current parts of operations. */
  parts(): SectorOperation[] {
    const { words } = this.#custody;
    const committed = this.#committed;
    return this.#custody
      .survey(committed)
      .messages.filter((slot) => Frame.kind(words, slot + SLOT_FRAME) === FrameKind.OPERATION)
      .map((slot) => this.#part(slot, committed));
  }

  /** Rereads a part; undefined if it has ended and its slot is free or reused. */
  reread(part: SectorOperation): SectorOperation | undefined {
    const { words, doubles } = this.#custody;
    const at = part.slot + SLOT_FRAME;
    const isSame =
      Frame.kind(words, at) === FrameKind.OPERATION &&
      Frame.operation(doubles, at) === part.operation &&
      Frame.target(words, at) === part.coordinator;
    return isSame ? this.#part(part.slot, this.#committed) : undefined;
  }

  #part(slot: number, committed: number): SectorOperation {
    return new SectorOperation(
      { topology: this.#topology, custody: this.#custody },
      slot,
      committed,
    );
  }

  get #committed(): number {
    return controlDoublesOf(this.#plan.memory.control, this.#thread)[CONTROL_COMMITTED_F64];
  }
}
