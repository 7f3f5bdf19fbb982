/** The events of `ctx.emit`. They are posted to main in the cycle that ends their turn, and so commit with it. */

import type { EmittedEvent } from "../../api/mesh/mesh-api.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { Posts } from "./posts.ts";

/** Events that one turn may hold back until its end. */
const MAX_EVENTS_A_TURN = 100_000;

const TOO_MANY = `events of ctx.emit were dropped, because one turn may emit at most ${MAX_EVENTS_A_TURN}`;
const BEHIND =
  "events of ctx.emit were dropped, because the main thread does not keep up with them";

/** Keeps the runtime's own copy of an event until the cell's turn ends. For `hold`, see `mailbox/hold.ts`. */
export function keepEvent(
  { drops }: ThreadContext,
  cell: AgentCell,
  event: EmittedEvent,
  hold: number,
): void {
  const { more } = cell;
  more.hasWaitsOrEvents = true;
  more.events ??= [];
  if (more.events.length === MAX_EVENTS_A_TURN) {
    drops.note(TOO_MANY, cell.label);
    return;
  }
  more.events.push(event);
  more.eventsHold ||= hold;
  if (cell.busy) more.awaitedEvents++;
}

/** Sends main an event. Throws if it cannot be encoded or is too long. */
export function postEvent(
  { drops }: ThreadContext,
  posts: Posts,
  cell: AgentCell,
  event: unknown,
  hold: number,
): void {
  if (!posts.event(cell.self, event, hold)) drops.note(BEHIND, cell.label);
}
