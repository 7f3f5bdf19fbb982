// Which messages the mesh has promised to deliver, and whether it has.
import type { History, Send, Turn } from "../history.ts";
import { CHILD, changes, isStored, LOSSES, type Message } from "../program.ts";

/** `always`: also across a crash. `while running`: across anything but the loss of a process. */
export type Promised = "always" | "while running";

/** The promise for each key, with the send that got it. */
export function promisesOf(history: History): Map<string, { send: Send; promised: Promised }> {
  const promises = new Map();

  function promiseOf(send: Send): Promised | undefined {
    const { turn, message, status } = send;
    if (message.via === "timer" || message.to === CHILD) return undefined;
    if (message.via === "ask") return turn === undefined ? "while running" : undefined;
    if (turn === undefined && status !== "accepted") return undefined;
    if (turn === undefined) return message.durable ? "always" : "while running";
    if (turn.end?.how !== "returned" || status === "rejected") return undefined;
    if (turn.part !== "continuation" && history.stands(turn)) return "always";
    if (history.faultsAround(send).length === 0) return "while running";
    // If this attempt is lost, the next one sends the same key. So the tell is as safe as its cause.
    const isRepeated = !send.key.endsWith(`#${turn.seq}`) && turn.change === undefined;
    const mayFail = turn.message.limitMs !== undefined || turn.message.via === "ask";
    if (!isRepeated || mayFail || history.all("letter", turn.key).length > 0) return undefined;
    if (history.all("turn", turn.key).some((each) => isEndedByRestart(history, each)))
      return undefined;
    return promises.get(turn.key)?.promised;
  }

  for (const send of history.all("send")) {
    const promised = promiseOf(send);
    if (promised !== undefined && promises.get(send.key)?.promised !== "always")
      promises.set(send.key, { send, promised });
  }
  return promises;
}

/** Whether a process was lost while the mesh was working on the message. A node can stay lost for a while. */
export function meetsLoss(history: History, send: Send): boolean {
  const losses = history.faultsAround(send, LOSSES);
  return losses.some(({ seq }) => history.program.hasNodes || seq > send.seq);
}

/** Whether a lost node may have continued to run an agent that another node had taken over. */
export function mayBeSplit(history: History, send: Send): boolean {
  return history.program.hasNodes && meetsLoss(history, send);
}

/** Whether the manual lets the message be handled twice: it is neither durable nor marked, and a node was lost. */
export function mayRepeat(history: History, send: Send): boolean {
  return !send.message.isKept && mayBeSplit(history, send);
}

function isEndedByRestart(history: History, turn: Turn): boolean {
  const restarts = history.faultsAround(turn, ["restart"]);
  return turn.end?.how === "interrupted" && restarts.some(({ agent }) => agent === turn.agent);
}

/** A continuation's first step still runs in the turn. */
function hasEffectsBeforeLater({ beforeLater, early }: Message): boolean {
  return beforeLater.length > 0 || early[0].do === "send";
}

/** Why the message does not count as delivered; undefined if it does. */
export function whyUndelivered(
  history: History,
  send: Send,
  promised: Promised,
): string | undefined {
  const { key, message } = send;
  const turns = history.all("turn", key);
  // Only a durable or marked message outlasts its turn, until its `later` has settled.
  const isHeld = message.beforeLater !== undefined && promised === "always" && message.isKept;
  const part = message.beforeLater ? (isHeld ? "continuation" : "before later") : "whole";
  const attempts = turns.filter((turn) => turn.part === part);
  const isChange = part !== "before later" && changes(message.last);
  const isDone = (turn) => (isChange ? history.stands(turn) : turn.end?.how === "returned");
  if (attempts.some(isDone)) return undefined;
  // A promise that gives up at the deadline has settled too.
  const hasGivenUp = ({ end }) => end?.how === "threw" && message.limitMs !== undefined;
  if (isHeld && attempts.some(hasGivenUp)) return undefined;

  const hasThrown = turns.some(
    (turn) => turn.end?.how === "threw" || isEndedByRestart(history, turn),
  );
  // Only a stored agent's failed tell leaves a dead letter.
  if (hasThrown && (message.via === "ask" || !isStored(message.to))) return undefined;
  const excuses = {
    // A continuation also fails if another turn's failure ends its incarnation or replaces its state.
    failed: hasThrown || (isHeld && attempts.length > 0),
    // A repeat would double what the turn had done before it returned `later`.
    uncertain: isHeld && turns.length > 0 && hasEffectsBeforeLater(message),
    refused: message.ends === "refuse",
    expired: message.limitMs !== undefined || message.via === "ask",
    "dropped-oldest": message.priority === 0,
    "mailbox-full": message.priority === 0,
  };
  const letters = history.all("letter", key);
  const isStoredLetter = history.storedLetters.has(key);
  if (letters.length === 0 && !isStoredLetter) return "is neither handled nor a dead letter";
  if (letters.length > 0 && !letters.some(({ reason }) => excuses[reason]))
    return `is the dead letter ${letters[0].reason}`;
  return promised === "always" && message.isKept && !isStoredLetter
    ? "has lost its dead letter"
    : undefined;
}
