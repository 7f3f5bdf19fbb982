import type { MeshPlan, ThreadView } from "../../actors/thread/memory.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { Custody } from "../../mailbox/custody.ts";
import { FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { controlDoublesOf } from "../../mailbox/lanes.ts";
import { CONTROL_COMMITTED_F64, SLOT_FRAME } from "../../mailbox/layout.ts";
import { SectorOperation } from "./sector-operation.ts";

/**
 * Reads the operations in another thread's custody without its help, because it may be dead, hung or late. Only
 * committed progress is read, which is what its replacement will continue from.
 *
 * Arrival times are lost with the thread, so these agents have an outcome but no arrival.
 */
export class CustodyReader {
  readonly #view: Pick<ThreadView, "topology" | "custody">;
  readonly #control: Float64Array;

  constructor(plan: MeshPlan, topology: Topology, thread: number) {
    this.#view = { topology, custody: new Custody(plan.memory.custody[thread]) };
    this.#control = controlDoublesOf(plan.memory.control, thread);
  }

  /** The thread's current parts of operations. For display, their progress can be the "latest", committed or not. */
  parts(progress: "committed" | "latest" = "committed"): SectorOperation[] {
    const { words } = this.#view.custody;
    const committed = this.#control[CONTROL_COMMITTED_F64];
    const asOf = progress === "latest" ? Number.POSITIVE_INFINITY : committed;
    return this.#view.custody
      .survey(committed)
      .messages.filter((slot) => Frame.kind(words, slot + SLOT_FRAME) === FrameKind.OPERATION)
      .map((slot) => new SectorOperation(this.#view, slot, asOf));
  }

  /** Rereads a part; undefined if it has ended and its slot is free or reused. */
  reread(part: SectorOperation): SectorOperation | undefined {
    const { words, doubles } = this.#view.custody;
    const at = part.slot + SLOT_FRAME;
    const isSame =
      Frame.kind(words, at) === FrameKind.OPERATION &&
      Frame.operation(doubles, at) === part.operation &&
      Frame.target(words, at) === part.coordinator;
    if (!isSame) return undefined;
    return new SectorOperation(this.#view, part.slot, this.#control[CONTROL_COMMITTED_F64]);
  }
}
