// The invariants about when a turn begins.
import type { History, Send, Turn } from "../history.ts";
import { LOSSES } from "../program.ts";
import type { Invariant } from "./invariant.ts";
import { mayBeSplit, mayRepeat } from "./promised.ts";

/** Between nodes: the longest way of a message, and the error of a converted deadline, ms. */
const TRANSIT_MS = 10;
/** The longest delay of a turn because its agent's sends overflow, with a restart's pause and a slow write, ms. */
const SLOWED_MS = 1000 + 400;

/** The faults after which sectors may move between nodes. */
const MOVES = [...LOSSES, "stop"];

const isReceive = (turn: Turn): boolean => turn.part !== "continuation";

/** The turn in which a message first reached its agent. */
const firstTurnOf = (history: History, { key }: Send): Turn | undefined =>
  history.all("turn", key)[0];

const groups = (items, keyOf) => [...Map.groupBy(items, keyOf).values()];

export const oneAtATime: Invariant = {
  name: "1: one message at a time",
  needs: ["a message waits for an open turn"],
  check(history, { fail, saw }) {
    const turns = history.all("turn").filter(isReceive);
    for (const own of groups(turns, ({ agent, host }) => `${agent} ${host}`))
      for (const [i, next] of own.slice(1).entries()) {
        const { seq, end } = own[i];
        if (end === undefined || end.how === "interrupted") continue;
        if (next.seq < end.seq) fail(`turn ${next.seq} begins in turn ${seq}`, own[i], next);
        if (next.send.atMs < end.atMs) saw("a message waits for an open turn");
      }
  },
};

export const priorities: Invariant = {
  name: "1: higher priorities first",
  needs: ["a message overtakes one of a lower priority"],
  check(history, { fail, saw }) {
    const { hasNodes, hasSmallMailboxes } = history.program;
    // A message that waits for room is not in the mailbox.
    if (hasSmallMailboxes) return;
    const turns = history.all("turn").filter(isReceive);
    for (const send of history.all("send")) {
      const urgent = firstTurnOf(history, send);
      if (urgent === undefined || history.faultsAround(send).length > 0) continue;
      const isLocalTell = !hasNodes && send.message.via === "tell" && !send.message.durable;
      const leftMs = send.turn && isLocalTell ? send.turn.end?.atMs : send.acceptedMs;
      if (leftMs === undefined) continue;
      for (const turn of turns) {
        if (turn.agent !== urgent.agent || turn.message.priority >= send.message.priority) continue;
        if (turn.seq > urgent.seq && turn.send.seq < send.seq)
          saw("a message overtakes one of a lower priority");
        if (turn.seq < urgent.seq && turn.atMs > leftMs + (hasNodes ? TRANSIT_MS : 0))
          fail(`${turn.key} begins while ${send.key} waits`, turn, urgent);
      }
    }
  },
};

export const senderOrder: Invariant = {
  name: "2: one sender's messages stay in order",
  needs: ["two messages wait together", "two messages wait through a fault"],
  check(history, { fail, saw }) {
    // A stash puts a message aside on purpose. A repeated durable tell does not say which send it is.
    const isOrdered = ({ key, message, part }: Turn) =>
      message.via !== "timer" &&
      (part === "whole" ? !message.beforeStash : part === "before later") &&
      (!message.durable || history.all("send", key).length === 1);
    // The copy of an agent that a lost node has run is a second sender, also after that node has rejoined.
    const senderOf = (send) =>
      mayBeSplit(history, send) ? `${send.from} ${send.turn?.host} ${send.turn?.life}` : send.from;
    const channelOf = ({ send, agent, message }: Turn) =>
      `${senderOf(send)} ${agent} ${message.priority}`;
    const turns = history.all("turn").filter(isOrdered);
    // Each life of an agent must see the order, and so must the stored state that all its lives have made.
    const lives = groups(turns, (turn) => `${channelOf(turn)} ${turn.host} ${turn.life}`);
    const kept = [...history.states.values()].flat().map(({ turn }) => turn);
    for (const channel of [...lives, ...groups(kept.filter(isOrdered), channelOf)])
      for (const [i, second] of channel.slice(1).entries()) {
        const first = channel[i];
        if (mayRepeat(history, second.send) && second !== firstTurnOf(history, second.send))
          continue;
        if (first.send.seq > second.send.seq)
          fail(`${first.key} overtakes ${second.key}`, first, second);
        if (second.send.seq > first.seq) continue;
        saw("two messages wait together");
        const isBetween = ({ seq }) => second.send.seq < seq && seq < second.seq;
        if (history.all("fault").some(isBetween)) saw("two messages wait through a fault");
      }
  },
};

export const causalOrder: Invariant = {
  name: "a tell arrives before what its turn's later sends cause",
  needs: ["a stored agent's ask causes a message to the receiver of its tell"],
  check(history, { fail, saw }) {
    // A tell that waits for room can be overtaken by another sender's.
    if (history.program.hasSmallMailboxes) return;
    const isTell = ({ message }: Send) => message.via === "tell" && !message.durable;
    const tellsOf = Map.groupBy(history.all("send").filter(isTell), ({ turn }) => turn);
    for (const effect of history.all("turn")) {
      if (effect !== firstTurnOf(history, effect.send)) continue;
      // Messages between nodes take different ways.
      for (let cause = effect.send; cause.turn?.host === effect.host; cause = cause.turn.send)
        for (const tell of tellsOf.get(cause.turn) ?? []) {
          const { to, priority } = tell.message;
          if (tell.seq >= cause.seq || to !== effect.agent) continue;
          const told = history.all("turn", tell.key).find(({ send }) => send === tell);
          if (told?.host !== effect.host || priority < effect.message.priority) continue;
          if (history.program.hasNodes && history.faultsAround(tell, MOVES).length > 0) continue;
          if (cause.message.via === "ask" && cause !== effect.send && history.states.has(tell.from))
            saw("a stored agent's ask causes a message to the receiver of its tell");
          if (effect.seq < told.seq) fail(`${effect.key} overtakes ${tell.key}`, effect, told);
        }
    }
  },
};

export const deadlines: Invariant = {
  name: "3: no turn begins after its deadline",
  needs: ["a message expires"],
  check(history, { fail, saw }) {
    const errorMs = history.program.hasNodes ? TRANSIT_MS : 0;
    for (const turn of history.all("turn").filter(isReceive)) {
      const { via, limitMs = via === "ask" ? 5000 : Number.POSITIVE_INFINITY } = turn.message;
      const lateMs = turn.atMs - turn.send.atMs - limitMs;
      if (via !== "timer" && lateMs > errorMs) fail(`${turn.key} begins ${lateMs} ms late`, turn);
    }
    for (const { reason } of history.all("letter"))
      if (reason === "expired") saw("a message expires");
  },
};

export const noWaitForMailbox: Invariant = {
  name: "7: a turn never waits for another agent's mailbox",
  needs: ["an agent with a waiting tell takes its next message"],
  check(history, { fail, saw }) {
    for (const rest of history.all("rest"))
      if (!rest.isReached) fail("a finite program does not finish", rest);
    const waiting = history.all("send").filter(({ status }) => status === "waiting");
    for (const own of groups(history.all("turn").filter(isReceive), ({ agent }) => agent))
      for (const [i, turn] of own.entries()) {
        if (history.faultsAround(turn).length > 0) continue;
        if (turn.end === undefined) fail(`turn ${turn.seq} never ends`, turn);
        const before = own[i - 1];
        if (before?.end === undefined || turn !== firstTurnOf(history, turn.send)) continue;
        const idleMs = turn.atMs - Math.max(before.end.atMs, turn.send.acceptedMs);
        if (idleMs > SLOWED_MS) fail(`${turn.agent} is idle for ${idleMs} ms`, before, turn);
        const isWaiting = (send) =>
          send.turn === before && firstTurnOf(history, send)?.seq > turn.seq;
        if (idleMs >= 0 && waiting.some(isWaiting))
          saw("an agent with a waiting tell takes its next message");
      }
  },
};
