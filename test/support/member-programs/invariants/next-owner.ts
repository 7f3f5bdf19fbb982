// Guarantee 14: nothing that was meant for a member reaches a later one.
import { NO_MEMBER_REF } from "../../../../base/coordination/topology/member-record.ts";
import type { Invariant } from "../../fixed-programs/invariants/invariant.ts";
import type { MemberHistory, Send } from "../history.ts";
import { labelOf } from "../story.ts";

type OfMembers = Invariant<MemberHistory>;

/** The ways in which a message can be for a member whose place has the next owner. */
const WAYS: Record<string, (send: Send) => boolean> = {
  "a tell by name": ({ message }) => message.via === "tell" && message.to.by === "name",
  "a tell by ref": ({ message }) => message.via === "tell" && message.to.by === "ref",
  "an ask": ({ message }) => message.via === "ask",
  "a number": ({ message }) => message.isNumber,
  "a durable tell": ({ message }) => message.via === "tell" && message.durable,
  "a marked tell": ({ message, by }) => !message.durable && by?.cause?.message?.changes,
  "a reply": ({ message }) => message.to.by === "sender",
  "the tell of an act that ran ahead": ({ by }) => by?.cause?.aheadMs !== undefined,
};

export const messagesReachTheirMember: OfMembers = {
  name: "14: no message, timer or replayed letter reaches another member",
  needs: [
    ...Object.keys(WAYS),
    "a message is under way at a handover",
    "the next owner has the same key",
    "the next owner has another key",
    "a timer is set at a handover",
    "a letter of the last owner is replayed",
    "a letter is replayed to its own member",
    "a handler outlasts its member",
  ],
  check(history, { fail, saw }) {
    for (const tick of history.all("tick")) fail(`${labelOf(tick)} gets another's tick`, tick);
    for (const send of history.all("send")) {
      const { key, meant, message, by } = send;
      const [turns, letters] = [history.all("turn", key), history.all("letter", key)];
      const [own, next] = [history.startOf(meant), history.successorOf(meant)];
      for (const turn of turns) {
        if (turn.ref !== meant) fail(`${key} reaches ${labelOf(turn)}`, send);
        if (message.to.by === "name" && !turn.name.endsWith(message.to.name))
          fail(`${key} was for the name ${message.to.name}`, send);
        const mayBeNobody = by !== undefined && history.presentAfter(turn, by.ref) === undefined;
        if (![undefined, by?.ref, mayBeNobody && NO_MEMBER_REF].includes(turn.sender))
          fail(`the envelope of ${key} has the sender ${turn.sender}`, send);
        if (turn.end?.seq > next?.seq && message.sleepsOutside)
          saw("a handler outlasts its member");
      }
      for (const { turn } of history.all("answer", key))
        if (turn.cause !== send) fail(`${key} gets the answer to ${turn.key}`, send, turn);
      for (const { target } of letters)
        if (own !== undefined && target !== own.name && target !== "removed-member")
          fail(`the dead letter of ${key} has the target ${target}`, send);
      const replays = history.all("replay").filter((replay) => replay.letters.includes(key));
      if (typeof own?.owner === "number" && turns.at(-1)?.seq > replays[0]?.seq)
        saw("a letter is replayed to its own member");
      if (next === undefined) continue;
      if (replays.at(-1)?.seq > next.seq) saw("a letter of the last owner is replayed");
      if (send.atMs < next.atMs && next.atMs < send.atMs + message.delayMs)
        saw("a timer is set at a handover");
      if (!(letters[0]?.seq > next.seq)) continue;
      if (send.seq < next.seq) saw("a message is under way at a handover");
      saw(`the next owner has ${next.name === own.name ? "the same" : "another"} key`);
      for (const [way, is] of Object.entries(WAYS)) if (is(send)) saw(way);
    }
  },
};

export const statesStayWithTheirMember: OfMembers = {
  name: "14: no state reaches another member",
  needs: ["the last owner had changed its state", "the next owner starts again before any change"],
  check(history, { fail, saw }) {
    for (const start of history.all("start"))
      if ((start.restores ?? start.owner) !== start.owner)
        fail(`${labelOf(start)} is restored from the state of member ${start.restores}`, start);
    for (const turn of history.all("turn"))
      if (turn.stateOf !== turn.owner)
        fail(`${labelOf(turn)} has the state of member ${turn.stateOf}`, turn);
    for (const rest of history.all("rest"))
      for (const agent of rest.agents)
        for (const turn of agent.turns)
          if (turn.ref !== agent.ref)
            fail(`${labelOf(agent)} has a change of ${labelOf(turn)}`, turn, rest);
    const firstChangeOf = (ref) =>
      history.all("turn").find((turn) => turn.ref === ref && turn.cause.message?.changes);
    for (const { ref } of history.firstStarts) {
      const next = history.successorOf(ref);
      if (next === undefined || firstChangeOf(ref) === undefined) continue;
      saw("the last owner had changed its state");
      const again = history
        .all("start")
        .find((each) => each.ref === next.ref && each.host !== next.host);
      if (again && !(firstChangeOf(next.ref)?.seq < again.seq))
        saw("the next owner starts again before any change");
    }
  },
};

export const cascadesKeepTheirMembers: OfMembers = {
  name: "14: a cascade reaches no member that was added after it began",
  needs: ["a member is added between READY and T", "a member that was READY has left by T"],
  check(history, { fail, saw }) {
    for (const cascade of history.all("cascade")) {
      const turns = history.all("turn", cascade.key);
      for (const turn of turns) {
        if (turn.owner > turns[0].seq) fail(`${labelOf(turn)} gets ${cascade.key}`, cascade, turn);
        const own = turns.filter(({ ref }) => ref === turn.ref);
        if (own[0].isAct) fail(`${labelOf(turn)} acts, and was never READY`, cascade, turn);
        const hasLeft = history.presentAfter(turn, turn.ref) === undefined;
        if (hasLeft && !own.some(({ isAct }) => isAct) && turns.some(({ isAct }) => isAct))
          saw("a member that was READY has left by T");
      }
      const isBetween = ({ seq }) => turns[0]?.seq < seq && seq < turns.at(-1).seq;
      if (history.firstStarts.some(isBetween)) saw("a member is added between READY and T");
    }
  },
};

export const watchesKeepTheirMembers: OfMembers = {
  name: "8, 14: a watch gets one terminated, for its own watcher and member",
  needs: ["a watched member leaves", "a removed ref is watched", "a watcher leaves first"],
  check(history, { fail, saw }) {
    const between = (watcher, watched) => ({
      watches: history
        .all("watch")
        .filter((each) => each.by.ref === watcher && each.watched === watched),
      signals: history
        .all("terminated")
        .filter((each) => each.ref === watcher && each.watched === watched),
    });
    for (const signal of history.all("terminated")) {
      const { watches, signals } = between(signal.ref, signal.watched);
      if (signals.indexOf(signal) >= watches.filter(({ seq }) => seq < signal.seq).length)
        fail(`${labelOf(signal)} gets a terminated without a watch`, ...watches, ...signals);
      const stayed = history.presentAfter(signal, signal.watched);
      if (stayed === undefined) continue;
      // A crash can undo a removal that has stopped its member, also the one that follows a failed `init`.
      const add = history.entries[stayed.owner];
      const ends = [...history.removalsOf(stayed), ...(add?.init.throws ? [add] : [])];
      const isUndone = ({ seq, end }) =>
        end?.outcome === "MESH_STOPPED" && seq < signal.seq && signal.seq < end.seq;
      if (!ends.some(isUndone))
        fail(`${labelOf(signal)} gets terminated for an agent that stays`, ...watches, signal);
    }
    for (const watch of history.all("watch")) {
      const { by, watched } = watch;
      if (history.presentAfter(watch, watched) !== undefined) continue;
      const next = history.successorOf(watched);
      if (history.successorOf(by.ref)?.seq < next?.seq && watch.seq < next.seq)
        saw("a watcher leaves first");
      if (!watch.hasLasted || by.end?.how !== "returned") continue;
      saw(next?.seq < watch.seq ? "a removed ref is watched" : "a watched member leaves");
      if (!between(by.ref, watched).signals.some(({ seq }) => seq > watch.seq))
        fail(`${labelOf(by)} gets no terminated`, watch);
    }
  },
};

export const refsAreUnique: OfMembers = {
  name: "14: a member keeps its ref, name and arguments, and no other gets them",
  needs: [
    "a member is added after a start without the latest one",
    "a member starts in a later process",
  ],
  check(history, { fail, saw }) {
    const starts = history.all("start");
    const present = history
      .all("rest")
      .flatMap(({ agents }) => agents.filter(({ owner }) => owner !== undefined));
    for (const agent of [...starts, ...history.all("turn"), ...present]) {
      const first = history.startOf(agent.ref);
      const entry = agent.type ? [agent] : [];
      if (first === undefined || labelOf(first) !== labelOf(agent))
        fail(`${labelOf(agent)} has the ref of another`, first ?? starts[0], ...entry);
      else if (agent.type === "start" && agent.host !== first.host && agent.owner !== agent.name)
        saw("a member starts in a later process");
    }
    const members = history.firstStarts.filter(({ name }) => !name.endsWith("clerk"));
    for (const [i, start] of members.entries()) {
      if (history.entries[start.owner]?.name !== start.name.replace(/\/hub$/, ""))
        fail(`${labelOf(start)} has the arguments of another`, start);
      const twin = members.find(({ owner }) => owner === start.owner);
      if (twin !== start) fail(`${labelOf(start)} has two refs`, twin, start);
      const isBack = (each) => each.ref === members[i - 1].ref && each.host === start.host;
      if (i > 0 && !starts.some(isBack))
        saw("a member is added after a start without the latest one");
    }
  },
};
