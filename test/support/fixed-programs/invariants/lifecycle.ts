// The invariants about watches, and about what start hooks begin.
import { SENSORS } from "../../../agents/program-agents.ts";
import type { History, Watch } from "../history.ts";
import { LOSSES, MORTAL_ROLE, roleOf } from "../program.ts";
import type { Invariant } from "./invariant.ts";
import { mayBeSplit } from "./promised.ts";

/** Whether the watched agent must have ended while the watch was set. */
function isDue(history: History, watch: Watch): boolean {
  if (!watch.hasLasted || watch.turn.end.how !== "returned") return false;
  if (roleOf(watch.watched) !== MORTAL_ROLE) return true;
  // The start of a process starts a stopped agent again, and the loss of a node can undo its end.
  const undoing = history.program.hasNodes ? LOSSES : ["crash", "stop"];
  return history.faultsAround(watch, undoing).length === 0;
}

export const oneTerminated: Invariant = {
  name: "8: a watch gets one terminated, after the last message",
  needs: ["terminated follows a child's message", "terminated follows a fixed agent's message"],
  check(history, { fail, saw }) {
    const pairOf = ({ agent, turn, watched }) => `${agent ?? turn.agent} ${watched}`;
    const signalsOf = Map.groupBy(history.all("terminated"), pairOf);
    const watchesOf = Map.groupBy(history.all("watch"), pairOf);
    for (const watch of history.all("watch"))
      if (isDue(history, watch) && !signalsOf.has(pairOf(watch)))
        fail(`the watch of ${watch.watched} gets no terminated`, watch);
    const sendsOf = Map.groupBy(
      history.all("send"),
      ({ from, message }) => `${message.to} ${from}`,
    );
    for (const [pair, signals] of signalsOf)
      for (const [earlier, signal] of signals.entries()) {
        // A redelivered turn watches again.
        const watches = watchesOf.get(pair)?.filter(({ seq }) => seq < signal.seq) ?? [];
        if (earlier >= watches.length) fail("terminated comes without a watch", signal, ...watches);
        const who = roleOf(signal.watched) === MORTAL_ROLE ? "a fixed agent" : "a child";
        for (const send of sendsOf.get(pair) ?? []) {
          const turn = history.all("turn", send.key).find((each) => each.send === send);
          if (turn === undefined || send.seq > signal.seq) continue;
          // The loss of a node has undone that end, and the signal is for the end on the next node.
          const isOtherEnd = (each) => each.host !== send.turn.host && each.seq < signal.seq;
          if (mayBeSplit(history, send) && history.all("turn", send.turn.key).some(isOtherEnd))
            continue;
          if (turn.seq < signal.seq) saw(`terminated follows ${who}'s message`);
          else fail(`terminated overtakes ${send.key}`, signal, turn, ...watches);
        }
      }
  },
};

export const oneLoop: Invariant = {
  name: "a start hook's loop of tells runs once",
  needs: ["a poller is counted after a fault"],
  check(history, { fail, saw }) {
    for (const entry of history.all("loops")) {
      if (entry.count !== 1) fail(`${entry.agent} has ${entry.count} loops`, entry);
      if (history.faultsAround(entry).length > 0) saw("a poller is counted after a fault");
    }
  },
};

export const childrenOnce: Invariant = {
  name: "a start hook's children run once",
  needs: ["children are counted after a reload"],
  check(history, { fail, saw }) {
    for (const entry of history.all("children")) {
      if (entry.count !== SENSORS) fail(`${entry.agent} has ${entry.count} children`, entry);
      if (history.faultsAround(entry, ["reload"]).length > 0)
        saw("children are counted after a reload");
    }
  },
};
