// The invariants about how often a message takes effect.
import type { History, Send, Turn } from "../history.ts";
import type { Invariant, Verdict } from "./invariant.ts";
import { mayRepeat, meetsLoss, promisesOf, whyUndelivered } from "./promised.ts";

/** The worst fault that a message has met, which decides the guarantee that covers it. */
function hazardOf(history: History, send: Send): "loss" | "stop" | "worker" {
  if (meetsLoss(history, send)) return "loss";
  return history.faultsAround(send, ["stop"]).length > 0 ? "stop" : "worker";
}

/** Checks the messages whose worst fault is `hazard`, and counts those that one of `kinds` has caught on their way. */
function checkExactlyOnce(history: History, { fail, saw }: Verdict, hazard, kinds): void {
  for (const { send, promised } of promisesOf(history).values()) {
    if (hazardOf(history, send) !== hazard) continue;
    if (hazard === "loss" && promised !== "always") continue;
    if (hazard === "stop" && send.message.via === "ask") continue;
    const why = whyUndelivered(history, send, promised);
    if (why !== undefined) fail(`${send.key} ${why}`, send);
    const turns = history.all("turn", send.key);
    const isAfter = ({ seq }) => send.seq < seq && seq < turns.at(-1)?.seq;
    if (!history.faultsAround(send, kinds).some(isAfter)) continue;
    saw(
      send.turn === undefined ? "the app's message is under way" : "an agent's tell is under way",
    );
    if (turns.filter(({ part }) => part === "continuation").length > 1) saw("a later is open");
  }
  const changed = [...history.states.values()].flat().map(({ turn }) => turn);
  const kept = Map.groupBy(changed, ({ key, part }) => `${key} ${part}`);
  for (const [first, second] of kept.values()) {
    if (second === undefined || hazardOf(history, first.send) !== hazard) continue;
    if (mayRepeat(history, first.send)) continue;
    fail(`${first.key} changes the state twice`, first, second);
  }
}

const UNDER_WAY = ["the app's message is under way", "an agent's tell is under way"];

export const onceAfterWorkerDeath: Invariant = {
  name: "4: exactly once if a worker dies",
  needs: UNDER_WAY,
  check: (history, verdict) => checkExactlyOnce(history, verdict, "worker", ["worker"]),
};

export const onceAfterCrash: Invariant = {
  name: "5: exactly once if the process crashes",
  needs: [...UNDER_WAY, "a later is open"],
  check: (history, verdict) => checkExactlyOnce(history, verdict, "loss", ["crash", "kill"]),
};

export const stopKeepsTells: Invariant = {
  name: "10: a graceful stop stores the tells that wait",
  needs: UNDER_WAY,
  check: (history, verdict) => checkExactlyOnce(history, verdict, "stop", ["stop"]),
};

export const stableOriginId: Invariant = {
  name: "originId is unique, and no crash changes it",
  needs: ["a stored turn's tell is redelivered"],
  check(history, { fail, saw }) {
    const byId = new Map<string, Turn>();
    for (const turn of history.all("turn")) {
      const { key, originId, send, message } = turn;
      if (originId === undefined) continue;
      const other = byId.get(originId) ?? turn;
      byId.set(originId, turn);
      if (other.key !== key) fail(`${other.key} and ${key} have one originId`, other, turn);
      const [first] = history.all("turn", key);
      if ((message.isKept || first.send === send) && first.originId !== originId)
        fail(`${key} has two originIds`, first, turn);
      if (!send.isAtomic || message.via !== "tell" || send.turn.change === undefined) continue;
      if (first.host !== turn.host) saw("a stored turn's tell is redelivered");
      // If the sender's turn is undone, its caller's retry makes the tell again with another id.
      if (!message.durable && !history.stands(send.turn))
        fail(`the originId of ${key} is read, and the turn that sent it is undone`, turn);
    }
  },
};
