import { randomBytes } from "node:crypto";
import type { MeshFreezer } from "../../base/api/mesh/mesh-services.ts";
import type { HumanInbox } from "../../base/api/services/conflict-api.ts";
import type { ApprovalRequest } from "../../base/api/services/mode-api.ts";
import { frozenFile, writeCut } from "../../storage/freeze/cut-file.ts";

/** Time that a person has to approve an operation before it is refused, ms. */
const APPROVAL_MS = 600_000;
/** Id prefix of these approval requests, which are void once the process that asked has ended. */
const CONSENT = "consent-";

/**
 * Requests human approval through the inbox. Resolves to true if approved, and to false if denied, undecided after ten
 * minutes, or aborted by the caller. The inbox item is closed when the wait ends.
 */
export async function approvalFrom(inbox: HumanInbox, request: ApprovalRequest): Promise<boolean> {
  const { operation, agents, priority, mode, signal } = request;
  const { itemId } = await inbox.open({
    itemId: `${CONSENT}${randomBytes(8).toString("hex")}`,
    kind: "approval",
    text: `${operation} over ${agents} agents, priority ${priority}: the mode is ${mode}`,
    about: { operation, agents, priority, mode },
    withinMs: APPROVAL_MS,
  });
  const decided = inbox.decision(itemId).then(({ state }) => state === "approved");
  return new Promise((resolve, reject) => {
    const giveUp = (): void => {
      withdraw(inbox, itemId);
      resolve(false);
    };
    const forget = inbox.on("overdue", (item) => item.itemId === itemId && giveUp());
    signal.addEventListener("abort", giveUp, { once: true });
    // The signal may have fired while the item was being written, before the listener was added.
    if (signal.aborted) giveUp();
    decided.then(resolve, reject).finally(() => {
      forget();
      signal.removeEventListener("abort", giveUp);
    });
  });
}

/** Closes the approval requests of an earlier process, since no caller waits for them. */
export async function withdrawConsents(
  inbox: HumanInbox,
  items?: readonly { readonly itemId: string }[],
): Promise<void> {
  for (const { itemId } of items ?? (await inbox.list()))
    if (itemId.startsWith(CONSENT)) withdraw(inbox, itemId);
}

function withdraw(inbox: HumanInbox, itemId: string): void {
  const decision = { by: "mesh", comment: "the caller is no longer waiting" };
  // This fails if a person is deciding right now or the log is down. The next start closes any item left open.
  inbox.close(itemId, decision).catch(() => {});
}

/**
 * Returns a function that saves the mesh's state to the data directory. The mesh resumes before the file is written, so
 * that operators can intervene meanwhile.
 */
export function preserverIn(dataDir: string, freezerOf: () => MeshFreezer): () => Promise<void> {
  return async () => {
    const freezer = freezerOf();
    // A frozen mesh has already been saved.
    if (freezer.isFrozen) return;
    const { cut } = await freezer.liveCut();
    await writeCut(frozenFile(dataDir, cut.takenMs), cut);
  };
}
