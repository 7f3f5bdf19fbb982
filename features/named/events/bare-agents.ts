/**
 * Subscribers are stored as table rows of their agent, so a subscription stores an agent that no call has created. Such
 * an agent is called bare, and is deleted when its last subscription ends. Its schedule has `bareAt`, the revision at
 * which it is bare, so any commit that does not update `bareAt` makes it an ordinary agent.
 */
import type { StateCodec } from "../state/state-codec.ts";
import { encodeScalar } from "../stores/ordered-keys.ts";
import type { Transaction } from "../transaction.ts";
import { keepUnchanged } from "../unchanged-agents.ts";
import { SUBSCRIBE, SWEEP, UNSUBSCRIBE } from "./notices.ts";
import { SUBSCRIBER_TABLE, type Subscribers } from "./subscribers.ts";

const OWN_ACTIONS: readonly string[] = [SUBSCRIBE, UNSUBSCRIBE, SWEEP];
const OWN_ROWS = encodeScalar(SUBSCRIBER_TABLE);

/** Call it before a transaction of an agent with subscribers commits: keeps the agent bare, deletes it, or creates it. */
export function settleBareAgent(transaction: Transaction, codec: StateCodec): void {
  const { activation, action, events } = transaction;
  const subscribers = activation.subscribers as Subscribers;
  const isBare =
    subscribers.bareAt === activation.revision || (action === SUBSCRIBE && !activation.exists);
  if (transaction.isDestroying) return;
  if (!OWN_ACTIONS.includes(action) || hasHookChanged(transaction, codec)) {
    // A call creates its agent even if it changes nothing.
    if (isBare) activation.mustCommit = true;
    return;
  }
  if (!isBare) {
    if ((transaction.rowWrites ?? transaction.newSchedule) !== undefined)
      keepUnchanged(transaction);
    return;
  }
  if (events?.leaving !== undefined && subscribers.byId.size === 1) {
    transaction.isDestroying = true;
    return;
  }
  const bareAt = activation.revision + 1;
  transaction.newSchedule = { ...(transaction.newSchedule ?? activation.schedule), bareAt };
  transaction.whenCommitted(() => {
    subscribers.bareAt = bareAt;
  });
}

function hasHookChanged(transaction: Transaction, codec: StateCodec): boolean {
  const { activation, events, rowWrites, newSchedule } = transaction;
  if (activation.runs?.byId.size || events?.events.length || newSchedule?.lastId) return true;
  const hasRows = [...(rowWrites?.keys() ?? [])].some((key) => !key.startsWith(OWN_ROWS));
  return hasRows || transaction.hasChangedState(codec);
}
