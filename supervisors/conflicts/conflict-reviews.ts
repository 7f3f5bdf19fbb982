import type { InboxItem } from "../../base/api/services/conflict-api.ts";
import type { Conflict, ConflictLog } from "../../base/api/services/conflict-log.ts";
import type {
  ConflictRecord,
  Resolution,
} from "../../base/coordination/conflicts/conflict-entry.ts";
import type { QuestionInbox } from "./human-inbox.ts";
import type { Finding } from "./strategies/conflict-resolver.ts";

/** The inbox item kind of a review. */
const KIND = "conflict-review";
/** By priority: time allowed for a review before reminders, ms. */
const WITHIN_MS: readonly number[] = [7 * 86_400_000, 86_400_000, 3_600_000, 600_000, 60_000];

/** The id of the conflict that an inbox item reviews; undefined if it is not a review. */
export function reviewedConflict({ kind, about }: InboxItem): string | undefined {
  if (kind !== KIND) return undefined;
  return (about as { readonly conflictId?: string } | null)?.conflictId;
}

/** The item id of a conflict's first review. Later reviews add a dash and their number. */
function firstIdOf(conflictId: string): string {
  return `review-${conflictId}`;
}

/** Keeps one open inbox item for each conflict that awaits human review. */
export class ConflictReviews {
  readonly #inbox: QuestionInbox;
  readonly #log: ConflictLog;

  constructor(inbox: QuestionInbox, log: ConflictLog) {
    this.#inbox = inbox;
    this.#log = log;
  }

  /** Opens a review, and adds a step with its item id to the finding. */
  async open(record: ConflictRecord, finding: Finding): Promise<Finding> {
    const { conflictId, type, agent, priority } = record;
    let found: string;
    try {
      const { itemId } =
        this.#questionOf(conflictId) ??
        (await this.#inbox.open({
          kind: KIND,
          itemId: await this.#nextId(conflictId),
          text: `${type} at ${agent}: ${finding.outcome}`,
          about: { conflictId },
          withinMs: WITHIN_MS[priority],
        }));
      found = `put into the inbox as ${itemId}`;
    } catch (error) {
      found = `not put into the inbox: ${(error as Error).message}`;
    }
    return { ...finding, steps: [...finding.steps, { step: "Human review", found }] };
  }

  /** Closes the review of a resolved conflict. */
  async close({ conflictId, by, outcome }: Resolution): Promise<void> {
    const question = this.#questionOf(conflictId);
    if (question !== undefined) await this.#inbox.close(question.itemId, { by, comment: outcome });
  }

  /** Finds resolved conflicts whose review is still open, because the process ended between the two writes. */
  async resolvedInBetween(unresolved: readonly Conflict[]): Promise<readonly Conflict[]> {
    const known = new Set(unresolved.map(({ record }) => record.conflictId));
    const found: Conflict[] = [];
    for (const item of await this.#inbox.list()) {
      const conflictId = reviewedConflict(item);
      if (conflictId === undefined || known.has(conflictId)) continue;
      const conflict = await this.#log.get(conflictId);
      if (conflict?.state === "resolved") found.push(conflict);
    }
    return found;
  }

  /** Finds decisions on these conflicts that were recorded but not carried out before the process ended. */
  async notCarriedOut(conflicts: readonly Conflict[]): Promise<readonly InboxItem[]> {
    if (conflicts.length === 0) return [];
    const last = new Map<string, InboxItem>();
    const ids = conflicts.map(({ record }) => firstIdOf(record.conflictId));
    for (const item of await this.#inbox.withIdPrefixes(ids)) {
      const conflictId = reviewedConflict(item);
      if (conflictId === undefined) continue;
      const other = last.get(conflictId);
      if (other === undefined || other.openedMs < item.openedMs) last.set(conflictId, item);
    }
    const found: InboxItem[] = [];
    for (const { record } of conflicts) {
      const item = last.get(record.conflictId);
      if (item?.state !== "approved" && item?.state !== "denied") continue;
      const { decidedMs = 0 } = item;
      const { resolutions = [] } = (await this.#log.get(record.conflictId)) ?? {};
      // If it was resolved since and is in review again, that decision belongs to the earlier review.
      if (!resolutions.some(({ state, atMs }) => state === "resolved" && atMs >= decidedMs))
        found.push(item);
    }
    return found;
  }

  #questionOf(conflictId: string): InboxItem | undefined {
    return this.#inbox.findOpen((item) => reviewedConflict(item) === conflictId);
  }

  /** The id is stable until the review is recorded, so that a restarted strategy opens only one item. */
  async #nextId(conflictId: string): Promise<string> {
    const resolutions = (await this.#log.get(conflictId))?.resolutions ?? [];
    const reviews = resolutions.filter(({ state }) => state === "review").length;
    return reviews === 0 ? firstIdOf(conflictId) : `${firstIdOf(conflictId)}-${reviews + 1}`;
  }
}
