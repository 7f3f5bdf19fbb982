// The invariants about watches, and about what start hooks begin.
import { SENSORS } from "../../../agents/program-agents.ts";
import type { Invariant } from "./invariant.ts";

export const oneTerminated: Invariant = {
  name: "8: a watch gets one terminated, after the last message",
  needs: ["terminated follows a message"],
  check(history, { fail, saw }) {
    const watches = history.all("watch");
    const isOf = (signal, { turn, child }) => signal.agent === turn.agent && signal.child === child;
    for (const watch of watches) {
      const isHeard = history.all("terminated").some((signal) => isOf(signal, watch));
      if (watch.hasLasted && watch.turn.end.how === "returned" && !isHeard)
        fail(`the watch of ${watch.child} gets no terminated`, watch);
    }
    for (const signal of history.all("terminated")) {
      const { agent, child } = signal;
      // A redelivered turn watches again.
      const own = watches.filter((watch) => isOf(signal, watch) && watch.seq < signal.seq);
      const isEarlier = (each) =>
        each.agent === agent && each.child === child && each.seq < signal.seq;
      if (history.all("terminated").filter(isEarlier).length >= own.length)
        fail(`${agent} gets terminated for ${child} without a watch`, signal, ...own);
      for (const { key, from, message } of history.all("send")) {
        const [turn] = from === child && message.to === agent ? history.all("turn", key) : [];
        if (turn === undefined) continue;
        if (turn.seq < signal.seq) saw("terminated follows a message");
        else fail(`terminated overtakes ${key}`, signal, turn, ...own);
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
