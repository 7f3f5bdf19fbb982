// The invariants about what listeners that fail, hang and come late get of `ctx.emit`.
import type { History, ListenerCall, Turn } from "../history.ts";
import { LOSSES } from "../program.ts";
import type { Invariant } from "./invariant.ts";

/** The calls of each listener for each fixed agent. A continuation's event has no place among those of the turns. */
function linesOf(history: History): ListenerCall[][] {
  const calls = history
    .all("call")
    .filter(({ agent, turn }) => agent === turn.agent && turn.part !== "continuation");
  return [...Map.groupBy(calls, ({ listener, agent }) => `${listener} ${agent}`).values()];
}

const isFinished = ({ end }: ListenerCall): boolean =>
  end !== undefined && end.outcome !== "failed";

/** Whether a fault between two calls has made the events start again: in another process, or after their sector has moved. */
function isRestarted(history: History, before: ListenerCall, call: ListenerCall): boolean {
  if (before.host !== call.host) return true;
  if (!history.program.hasNodes) return false;
  const faultsAround = (entry) => history.faultsAround(entry, [...LOSSES, "stop"]);
  // The sector may leave and return while an event is unfinished.
  const finishedAt = isFinished(before) ? before.end.seq : call.seq;
  const isDuringBefore = ({ seq }) => seq > before.seq && seq < finishedAt;
  return faultsAround(call).length > 0 || faultsAround(before).some(isDuringBefore);
}

/** Whether a call begins while one that a move has left on a live node is still open. */
function overlaps(history: History, before: ListenerCall, call: ListenerCall): boolean {
  const hasEndedNode = history
    .all("fault")
    .some(({ kind, host }) => host === before.host && [...LOSSES, "stop"].includes(kind));
  return history.program.hasNodes && !hasEndedNode && before.end?.seq > call.seq;
}

export const eventsInOrder: Invariant = {
  name: "11: a listener gets each agent's events in order, one at a time",
  needs: [
    "an event waits for an open call",
    "an event waits for a retry",
    "a restart repeats two events",
  ],
  check(history, { fail, saw }) {
    for (const calls of linesOf(history)) {
      for (const [at, call] of calls.entries()) {
        const before = calls[at - 1];
        if (before === undefined) continue;
        const isRepeat = calls.slice(0, at).some(({ turn }) => turn === call.turn);
        if (isRepeat && !call.redelivered) fail("a repeat lacks `redelivered`", call);
        if (isRestarted(history, before, call)) {
          if (overlaps(history, before, call)) fail("a move overlaps two calls", before, call);
          if (call.redelivered && calls[at + 1]?.redelivered && calls[at + 1].turn !== call.turn)
            saw("a restart repeats two events");
          continue;
        }
        if (!(before.end?.seq < call.seq)) fail("two calls overlap", before, call);
        else if (!isFinished(before) && call.turn !== before.turn)
          fail("a failed event is skipped", before, call);
        else if (isFinished(before) && call.turn.seq <= before.turn.seq)
          fail("an event is out of order", before, call);
        if (call.turn === before.turn || !(call.turn.end?.seq < before.end?.seq)) continue;
        saw(before.redelivered ? "an event waits for a retry" : "an event waits for an open call");
      }
    }
  },
};

export const lastEventIsLatest: Invariant = {
  name: "11: a listener's last event of an agent is the latest that it has seen",
  needs: ["an earlier event is repeated after a later one was passed"],
  check(history, { fail, saw }) {
    for (const calls of linesOf(history)) {
      const latest = calls.reduce((a, b) => (b.turn.seq >= a.turn.seq ? b : a));
      const last = calls.at(-1);
      if (calls.some(({ turn }, at) => turn.seq < calls[at - 1]?.turn.seq))
        saw("an earlier event is repeated after a later one was passed");
      if (last.turn !== latest.turn) fail("an earlier event has the last word", latest, last);
    }
  },
};

export const deliveredOrDead: Invariant = {
  name: "12: each listener finishes an event, or it is a dead letter",
  needs: [
    "a failed event succeeds after a loss",
    "a failed event succeeds after a stop",
    "a late listener gets an event that it had failed on",
    "a refused event is a dead letter",
  ],
  check(history, { fail, saw }) {
    if (!history.program.hasTroubledListeners) return;
    const callsOf = (turn: Turn, listener: string): ListenerCall[] =>
      history.all("call").filter((call) => call.turn === turn && call.listener === listener);
    for (const emit of history.all("emit")) {
      const { turn } = emit;
      const meets = (kinds) => history.faultsAround(emit, kinds).length > 0;
      const hasArrived = history.all("event").some((event) => event.turn === turn);
      // A loss may take an event that shows no stored change, as it may take the turn.
      const isKept = turn.part !== "continuation" && history.stands(turn);
      if (!isKept && (!hasArrived || meets(LOSSES))) continue;

      const calls = callsOf(turn, "webhook");
      const finished = calls.filter(isFinished);
      if (finished.length === 0) fail(`the event of turn ${turn.seq} is lost`, emit, ...calls);
      else if (finished.every(({ end }) => end.outcome === "refused")) {
        if (history.eventLetters.has(turn.seq)) saw("a refused event is a dead letter");
        else fail(`the refused event of turn ${turn.seq} is no dead letter`, ...calls);
      } else if (!isFinished(calls[0]) && calls[0].host !== finished[0].host)
        saw(`a failed event succeeds after a ${meets(LOSSES) ? "loss" : "stop"}`);

      // A stop does not wait for listeners that have yet to be added.
      const late = callsOf(turn, "late");
      if (late.length === 0 || meets(["stop"])) continue;
      if (!late.some(isFinished)) fail(`the late listener misses turn ${turn.seq}`, ...late);
      else if (late.find(isFinished).host !== late[0].host)
        saw("a late listener gets an event that it had failed on");
    }
  },
};
