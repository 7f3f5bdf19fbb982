import { PayloadTooLargeError, TurnLimitError } from "../../base/api/actor/errors.ts";
import type { EmittedEvent } from "../../base/api/mesh/mesh-events.ts";
import { sectorOf } from "../../base/coordination/topology/topology.ts";
import type { WordMemory } from "../../mailbox/copy.ts";
import { endOfEmbargo, NO_EMBARGO } from "../../mailbox/embargo.ts";
import { FrameFlag, frameFlags } from "../../mailbox/frame.ts";
import { CONTROL_EVENT_FILL_F64 } from "../../mailbox/layout.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { Hooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { Posts } from "./posts.ts";

/** Maximum encoded bytes of a worker's events that wait: for their turn's end, the disk, the main thread or T. */
export const MAX_WAITING_EVENT_BYTES: number = 32 * 1024 * 1024;

/** The delay of an agent's next turn after an event, when the limit is reached, ms. */
const MAX_DELAY_MS = 1000;

/**
 * The events of `ctx.emit`. They are posted to main in the cycle that ends their turn, and so commit with it. None is dropped:
 * as more of them wait, the agents that emit are slowed, and at the limit `emit` throws.
 */
export class AgentEvents {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "journal" | "operations">;
  readonly #posts: Posts;
  /** The encoded bytes of the events that wait on main for their T, and the latest such T, ms of the mesh clock. */
  #embargoedBytes = 0;
  #embargoEndMs = 0;

  constructor(thread: ThreadContext, hooks: Pick<Hooks, "journal" | "operations">, posts: Posts) {
    this.#thread = thread;
    this.#hooks = hooks;
    this.#posts = posts;
  }

  /** The encoded bytes of the events that have been posted, and wait for the disk, their lane or T. */
  get waitingBytes(): number {
    if (this.#embargoEndMs < this.#thread.nowMs) this.#embargoedBytes = 0;
    return this.#embargoedBytes + this.#posts.waitingEventBytes;
  }

  /**
   * Encodes an event into the codec's scratch buffer and returns its length, bytes. `stagedBytes` are those of the events of open
   * turns. Throws what encoding throws, PayloadTooLargeError or TurnLimitError.
   */
  encode(cell: AgentCell, event: EmittedEvent, stagedBytes: number): number {
    const { codec, plan, view } = this.#thread;
    const fill = view.threadDoubles[0][CONTROL_EVENT_FILL_F64];
    if (fill > 0) this.#checkBacklog(cell, event, fill);
    const length = codec.encode(event, "event");
    if (length > plan.maxPayloadBytes) throw new PayloadTooLargeError(length, plan.maxPayloadBytes);
    if (stagedBytes + this.waitingBytes + length <= MAX_WAITING_EVENT_BYTES) return length;
    throw new TurnLimitError(
      `the event ${JSON.stringify(event.name)} of ${event.agent} was refused, because ${MAX_WAITING_EVENT_BYTES} bytes of its worker's ` +
        "events wait for the disk, the main thread or T; emit less at once, or make the listeners faster",
    );
  }

  /**
   * At the backlog's limit, only the turns of agents that have a backlog are refused. A throw outside a turn would crash the
   * agent, so that waits for twice the limit, where every event is refused.
   */
  #checkBacklog({ self, slot }: AgentCell, { agent, name }: EmittedEvent, fill: number): void {
    const hasBacklog = slot !== 0 && this.#thread.view.gauge.hasEventBacklog[self] === 1;
    if (this.#thread.isRehearsing || (fill < 2 && !hasBacklog)) return;
    throw new TurnLimitError(
      `the event ${JSON.stringify(name)} of ${agent} was refused, because the backlog of events is full; ` +
        'repair the listener of mesh.on("emit") that `health` reports, or make it faster',
    );
  }

  /** Sends main an event, whose `length` encoded bytes are at word `at` of `from`. For `embargo`, see `mailbox/embargo.ts`. */
  post(cell: AgentCell, from: WordMemory, at: number, length: number, embargo: number): void {
    const { view, nowMs } = this.#thread;
    const { journal, operations } = this.#hooks;
    const { self, slot } = cell;
    const isMarked = cell.isMarked || journal?.flush?.isAheadOfDisk(self) === true;
    const isOfOperation = slot !== 0 && operations.has(slot);
    const isAct = isOfOperation && (operations.isActing(slot, self) || this.#thread.isRehearsing);
    // Only an act's events can leave before their turn is stored, and so repeat with it.
    const repeat = isAct ? frameFlags(view.custody.typeOf(slot)) & FrameFlag.REDELIVERED : 0;
    const flags = (isMarked ? FrameFlag.MARKED | repeat : 0) | (isAct ? FrameFlag.OF_ACT : 0);
    const sector = sectorOf(view.topology, cell.identity);
    this.#posts.event(self, sector, from, at, length, embargo, flags);
    if (embargo !== NO_EMBARGO) {
      this.#embargoedBytes += length;
      this.#embargoEndMs = Math.max(this.#embargoEndMs, endOfEmbargo(embargo, nowMs));
    }
    const fill = this.#posts.waitingEventBytes / MAX_WAITING_EVENT_BYTES;
    const delayMs = fill * fill * MAX_DELAY_MS;
    const { delayedUntilMs } = view.gauge;
    if (delayMs > 1) delayedUntilMs[self] = Math.max(delayedUntilMs[self], nowMs + delayMs);
  }
}
