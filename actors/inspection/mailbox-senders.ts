/** Finds the main senders of a long mailbox, for `why`. */
import type { Sender } from "../../base/api/services/why-api.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { isOverflowed } from "../../mailbox/overflow-store.ts";
import { addressIn } from "../thread/addresses.ts";
import type { ThreadContext } from "../thread/context.ts";
import { isOutside } from "../thread/message-id.ts";

/** A mailbox is long from this many messages. */
const MIN_MESSAGES = 10;
/** Maximum messages that are read, because each may be in the overflow's file. */
const MAX_READ = 1_000;
const MAX_SENDERS = 3;
const PRIORITIES = [0, 1, 2, 3];
/** Steps of this share never fall in with senders that take turns, as every nth message would. */
const GOLDEN_SHARE = 0.618_033_988_749_895;

/** The senders with the most messages in an agent's mailbox, most first; undefined if it is short. */
export function mainSenders(
  { view, mailboxes }: ThreadContext,
  agent: number,
): Sender[] | undefined {
  const { custody, overflow, topology } = view;
  const depth = mailboxes.depth[agent];
  if (depth < MIN_MESSAGES) return undefined;
  const counts = new Map<number, number>();
  let [seen, read] = [0, 0];
  const count = (entry: number): boolean => {
    if ((seen++ * GOLDEN_SHARE) % 1 >= MAX_READ / depth) return false;
    const { words } = isOverflowed(entry) ? overflow.read(entry) : custody;
    const source = Frame.source(words, (isOverflowed(entry) ? 0 : entry) + SLOT_FRAME);
    const sender = isOutside(topology, source) ? -1 : source;
    counts.set(sender, (counts.get(sender) ?? 0) + 1);
    read++;
    return false;
  };
  for (const priority of PRIORITIES) mailboxes.some(agent, priority, count);
  return [...counts]
    .sort(([, a], [, b]) => b - a)
    .slice(0, MAX_SENDERS)
    .map(([row, messages]) => ({
      ...(row >= 0 && { address: addressIn(view, row) }),
      share: messages / read,
    }));
}
