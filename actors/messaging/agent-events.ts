import { InvalidOptionError } from "../../api/actor/errors.ts";
import type { EmittedEvent } from "../../api/mesh/mesh-api.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { Posts } from "../sending/posts.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { ReplyRouter } from "./reply-router.ts";

/** Events that one turn may hold back until its end. */
const MAX_EVENTS_A_TURN = 100_000;

const TOO_MANY = `events of ctx.emit were dropped, because one turn may emit at most ${MAX_EVENTS_A_TURN}`;
const BEHIND =
  "events of ctx.emit were dropped, because the main thread does not keep up with them";

/** Sends the events of `ctx.emit` to main. They are posted in the cycle that ends their turn, and so commit with it. */
export class AgentEvents {
  readonly #thread: ThreadContext;
  readonly #posts: Posts;
  readonly #replyRouter: ReplyRouter;

  constructor(thread: ThreadContext, posts: Posts, replyRouter: ReplyRouter) {
    this.#thread = thread;
    this.#posts = posts;
    this.#replyRouter = replyRouter;
  }

  /** See `ActorContext.emit`. */
  emit(cell: AgentCell, name: string, value: unknown): void {
    if (typeof name !== "string" || name === "")
      throw new InvalidOptionError("name", name, "the name of an event, before its value");
    const event: EmittedEvent = { agent: cell.label, name, value };
    if (cell.slot === 0) {
      this.#post(cell, event);
      this.#thread.nudge();
      return;
    }
    const copy = this.#replyRouter.copyOf(event, "event") as EmittedEvent;
    const { more } = cell;
    more.hasWaitsOrEvents = true;
    more.events ??= [];
    if (more.events.length === MAX_EVENTS_A_TURN) {
      this.#thread.drops.note(TOO_MANY, cell.label);
      return;
    }
    more.events.push(copy);
    if (cell.busy) more.awaitedEvents++;
  }

  /** Sends the events of a turn that has ended. */
  send(cell: AgentCell, events: readonly EmittedEvent[]): void {
    for (const event of events) this.#post(cell, event);
  }

  #post(cell: AgentCell, event: EmittedEvent): void {
    if (!this.#posts.event(cell.self, event)) this.#thread.drops.note(BEHIND, cell.label);
  }
}
