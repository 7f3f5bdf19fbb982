// The guarantees of fixed agents about tells, for senders and receivers that come and go.
import type { Invariant } from "../../fixed-programs/invariants/invariant.ts";
import type { MemberHistory, Send, Turn } from "../history.ts";
import { isStored } from "../program.ts";
import { labelOf } from "../story.ts";

type OfMembers = Invariant<MemberHistory>;

/** The time that `remove` gives the earlier messages, ms. */
const DRAIN_MS = 5000;

/** Whether the turn's change is in its agent's state at the next rest. */
const stands = (history: MemberHistory, turn: Turn): boolean =>
  isStored(turn.name) && history.presentAfter(turn, turn.ref)?.turns.includes(turn) === true;

/** Whether the mesh has promised to deliver the tell, through the faults that it has met. */
function isPromised(history: MemberHistory, send: Send): boolean {
  const { message, by, status } = send;
  if (message.via !== "tell" || status === "rejected") return false;
  const meetsCrash = history.faultsAround(send, ["crash"]).at(-1)?.seq > send.seq;
  if (by === undefined) return status === "accepted" && (message.durable || !meetsCrash);
  if (by.end?.how !== "returned") return false;
  return (send.isAtomic && stands(history, by)) || history.faultsAround(send).length === 0;
}

/** Why the tell does not count as delivered; undefined if it does. */
function whyUndelivered(history: MemberHistory, send: Send): string | undefined {
  const { key, message, meant } = send;
  const [turns, letters] = [history.all("turn", key), history.all("letter", key)];
  const receiver = history.presentAfter(send, meant);
  // A member that has left shows no state.
  const mustStand = message.changes && receiver !== undefined && isStored(receiver.name);
  const isDone = (turn) => (mustStand ? stands(history, turn) : turn.end?.how === "returned");
  if (message.isLater ? turns.length > 0 : turns.some(isDone)) return undefined;
  const isCutShort = (turn) =>
    turn.end?.how !== "returned" &&
    (receiver === undefined || history.faultsAround(turn, ["restart"]).length > 0);
  const hasFailed = turns.some((turn) => turn.end?.how === "threw" || isCutShort(turn));
  // Only a stored agent's failed tell leaves a dead letter.
  if (hasFailed && !isStored(turns[0].name)) return undefined;
  const excuses = {
    failed: hasFailed,
    stopped: receiver === undefined,
    "unknown-actor": receiver === undefined,
    "dropped-oldest": message.priority === 0,
    "mailbox-full": message.priority === 0,
  };
  if (letters.length === 0) return "is neither handled nor a dead letter";
  return letters.some(({ reason }) => excuses[reason])
    ? undefined
    : `is the dead letter ${letters[0].reason}`;
}

export const tellsAreDelivered: OfMembers = {
  name: "4, 5, 10: an accepted tell is handled or is a dead letter",
  needs: [
    ...["worker", "crash", "stop"].map((kind) => `a tell to a member meets the fault ${kind}`),
    "its receiver leaves first",
    "its sender leaves first",
    "it has waited for room when its receiver leaves",
  ],
  check(history, { fail, saw }) {
    for (const send of history.all("send").filter((each) => isPromised(history, each))) {
      const why = whyUndelivered(history, send);
      if (why !== undefined) fail(`${send.key} ${why}`, send);
      const [turn, letter] = [
        history.all("turn", send.key).at(-1),
        history.all("letter", send.key)[0],
      ];
      if (history.successorOf(send.by?.ref)?.seq < turn?.seq) saw("its sender leaves first");
      if (history.startOf(send.meant)?.name.endsWith("clerk")) continue;
      for (const { seq, kind } of history.faultsAround(send))
        if (send.seq < seq && seq < (turn ?? letter)?.seq)
          saw(`a tell to a member meets the fault ${kind}`);
      if (turn !== undefined || letter === undefined) continue;
      saw("its receiver leaves first");
      if (history.program.hasSmallMailboxes && letter.atMs - send.atMs >= DRAIN_MS)
        saw("it has waited for room when its receiver leaves");
    }
  },
};

export const changesStandOnce: OfMembers = {
  name: "2, 4, 9: a member's changes are stored once, in order, and before their answers",
  needs: ["a member's turn is repeated", "a crash follows a member's answer"],
  check(history, { fail, saw }) {
    const rests = history.all("rest");
    for (const rest of rests)
      for (const agent of rest.agents.filter(({ name }) => isStored(name))) {
        // A `later` that has failed keeps its change, and its letter can be replayed.
        const turns = agent.turns.filter(({ cause }) => !cause.message?.isLater);
        for (const [key, same] of Map.groupBy(turns, ({ key }) => key)) {
          if (same.length > 1) fail(`${key} changes the state twice`, ...same);
          const isRepeat = history.all("turn", key)[0] !== same[0] && !same[0].isAct;
          if (isRepeat && agent.owner !== agent.name) saw("a member's turn is repeated");
        }
        const told = turns.filter(
          ({ cause, key }) =>
            cause.message?.via === "tell" && history.all("letter", key).length === 0,
        );
        // The tells of an act that ran ahead wait for T, so those of other turns may overtake them.
        const laneOf = ({ cause: { by, message } }) =>
          `${by?.ref} ${message.priority} ${by?.cause?.aheadMs && by.key}`;
        for (const lane of Map.groupBy(told, laneOf).values())
          for (const [i, turn] of lane.entries())
            if (lane[i + 1]?.cause.seq < turn.cause.seq)
              fail(`${turn.key} overtakes ${lane[i + 1].key}`, turn, lane[i + 1]);
        const before = rests[rest.period - 1]?.agents.find(({ ref }) => ref === agent.ref);
        const lost = before?.turns.find((turn) => !agent.turns.includes(turn));
        if (lost !== undefined) fail(`${labelOf(agent)} has lost a change`, lost, rest);
      }
    for (const answer of history.all("answer")) {
      const { turn } = answer;
      const { message, by } = turn.cause;
      if (by !== undefined || !message.changes || message.isLater || !isStored(turn.name)) continue;
      if (history.presentAfter(turn, turn.ref) === undefined) continue;
      if (!stands(history, turn)) fail(`the answered change of ${turn.key} is lost`, turn);
      if (
        turn.owner !== turn.name &&
        history.faultsAround(turn, ["crash"]).at(-1)?.seq > answer.seq
      )
        saw("a crash follows a member's answer");
    }
  },
};

export const removeDrains: OfMembers = {
  name: "remove gives the earlier tells 5 s",
  needs: ["a tell is handled after the call", "the time is up"],
  check(history, { fail, saw }) {
    for (const send of history.all("send")) {
      const member = history.startOf(send.meant);
      if (send.accepted === undefined || history.entries[member?.owner]?.end?.outcome !== true)
        continue;
      const [removal] = history.removalsOf(member);
      if (
        !(send.accepted.seq <= removal?.seq) ||
        history.faultsAround(send, ["crash", "stop"]).length > 0
      )
        continue;
      if (history.all("turn", send.key)[0]?.seq > removal.seq)
        saw("a tell is handled after the call");
      const [letter] = history.all("letter", send.key);
      if (letter?.reason !== "stopped" && letter?.reason !== "unknown-actor") continue;
      if (letter.atMs - removal.atMs >= DRAIN_MS) saw("the time is up");
      else fail(`${send.key} becomes a dead letter too early`, send, removal);
    }
  },
};
