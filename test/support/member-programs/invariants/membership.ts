// Guarantee 13: which members there are, and that each call ends.
import type { Invariant } from "../../fixed-programs/invariants/invariant.ts";
import type { Call, MemberHistory, Rest } from "../history.ts";
import { clusterOf, ownNameOf } from "../program.ts";
import { labelOf } from "../story.ts";

/** What a key has: the `add` of its member, or undefined. */
type Holder = Call | undefined;

/** What a key can have after a call. It is empty if the call's outcome is impossible with `holder`. */
function after(call: Call, holder: Holder): Holder[] {
  const cluster = clusterOf(call.name);
  const isHere =
    holder !== undefined && (cluster === undefined || cluster === clusterOf(holder.name));
  const only = (isPossible, next) => (isPossible ? [next] : []);
  const outcome = call.end?.outcome ?? "MESH_STOPPED";
  if (call.verb === "remove") {
    if (outcome === "MESH_STOPPED") return [holder, ...only(isHere, undefined)];
    return only(outcome === isHere, isHere ? undefined : holder);
  }
  switch (outcome) {
    case true:
      return only(holder === undefined && !call.init.throws, call);
    case false:
      return only(isHere, holder);
    case "MESH_STOPPED":
      return [holder, holder ?? call];
    case "MESH_KEY_TAKEN":
      return only(holder !== undefined && !isHere, holder);
    case "MESH_NO_ROOM":
      return only(holder === undefined, holder);
    case "MESH_START_FAILED":
      return only(holder === undefined && call.init.throws, holder);
    // Its site does not exist.
    case "MESH_INVALID_OPTION":
      return only(call.name.includes("/sensor"), holder);
    default:
      return [];
  }
}

/** Whether the member is a sensor whose site has left by the rest, at a call that began before `seq`. */
function mayHaveLostSite(history: MemberHistory, holder: Holder, seq: number, rest: Rest): boolean {
  if (!holder?.name.includes("/sensor")) return false;
  const hub = history.all("start").find(({ owner }) => owner === holder.seq)?.hub;
  if (rest.agents.some(({ ref }) => ref === hub)) return false;
  const site = clusterOf(holder.name);
  const removes = (call) =>
    call.verb === "remove" && call.name === site && call.end?.outcome !== false;
  return history
    .all("call")
    .some((call) => removes(call) && call.seq < seq && !(call.end?.seq < holder.seq));
}

const holderAt = (history: MemberHistory, rest: Rest | undefined, key: string): Holder =>
  history.entries[rest?.agents.find(({ name }) => ownNameOf(name) === key)?.owner];

/** Follows the calls for one key in a period. Those take effect in their order. */
function checkKey(history: MemberHistory, rest: Rest, key: string, fail): void {
  const calls = history
    .all("call")
    .filter(({ period, name }) => period === rest.period && ownNameOf(name) === key);
  let holders = [holderAt(history, history.all("rest")[rest.period - 1], key)];
  const orWithoutSite = (seq) =>
    holders.some((holder) => mayHaveLostSite(history, holder, seq, rest))
      ? [...holders, undefined]
      : holders;
  for (const call of calls) {
    const possible = orWithoutSite(call.end?.seq ?? rest.seq);
    holders = [...new Set(possible.flatMap((holder) => after(call, holder)))];
    if (holders.length > 0) continue;
    fail(`call ${call.seq} cannot give ${call.end.outcome}`, call);
    return;
  }
  const holder = holderAt(history, rest, key);
  if (!orWithoutSite(rest.seq).includes(holder))
    fail(`${key} is ${holder ? `the member of call ${holder.seq}` : "missing"}`, rest);
}

/** The kinds of fault that have come while a call was open. */
const faultsDuring = (history: MemberHistory, call: Call): string[] =>
  history
    .faultsAround(call)
    .filter(({ seq }) => call.seq < seq && seq < call.end?.seq)
    .map(({ kind }) => kind);

const REFUSALS = ["MESH_KEY_TAKEN", "MESH_NO_ROOM", "MESH_START_FAILED", "MESH_INVALID_OPTION"];

export const membersFollowTheCalls: Invariant<MemberHistory> = {
  name: "13: the members are those that were added and not removed",
  needs: [
    ...REFUSALS,
    "an open add has taken effect",
    "an open add has not taken effect",
    "a crash follows an add",
    "a crash follows a remove",
    "a site takes a member along",
    "a call waits for another of its key",
  ],
  check(history, { fail, saw }) {
    const calls = history.all("call");
    for (const rest of history.all("rest")) {
      const keys = rest.agents.map(({ name }) => ownNameOf(name)).filter((key) => key !== "clerk");
      if (new Set(keys).size < keys.length) fail("two members have one key", rest);
      for (const key of new Set([...keys, ...calls.map(({ name }) => ownNameOf(name))]))
        checkKey(history, rest, key, fail);
      for (const agent of rest.agents) {
        if (agent.owner === undefined) fail(`${agent.name} does not answer`, rest);
        const hub = history.startOf(agent.ref)?.hub;
        if (hub !== undefined && history.presentAfter(rest, hub) === undefined)
          fail(`${labelOf(agent)} has outlasted its site`, rest);
      }
      for (const agent of history.all("rest")[rest.period - 1]?.agents ?? [])
        if (mayHaveLostSite(history, history.entries[agent.owner], rest.seq, rest))
          saw("a site takes a member along");
    }
    for (const call of calls) {
      const { verb, end } = call;
      if (call.mustFit && end?.outcome !== true) fail(`a place for ${call.name} is lost`, call);
      if (REFUSALS.includes(end?.outcome)) saw(end.outcome);
      const isOfKey = ({ name }) => ownNameOf(name) === ownNameOf(call.name);
      if (calls.some((each) => isOfKey(each) && each.seq < call.seq && call.seq < each.end?.seq))
        saw("a call waits for another of its key");
      if (end?.outcome === true && history.faultsAround(call, ["crash"]).at(-1)?.seq > end.seq)
        saw(`a crash follows ${verb === "add" ? "an add" : "a remove"}`);
      if (end?.outcome !== "MESH_STOPPED") continue;
      if (!faultsDuring(history, call).some((kind) => kind === "crash" || kind === "stop"))
        fail(`call ${call.seq} gives MESH_STOPPED in a mesh that runs`, call);
      const isBack = history
        .all("start")
        .some(({ owner, host }) => owner === call.seq && host !== call.host);
      if (verb === "add") saw(`an open add has ${isBack ? "" : "not "}taken effect`);
    }
  },
};

const KINDS = ["worker", "crash", "stop", "restart", "reload"];

export const callsSettle: Invariant<MemberHistory> = {
  name: "each add and remove settles, and the mesh comes to rest",
  needs: ["add", "remove"].flatMap((verb) => KINDS.map((kind) => `${kind} during ${verb}`)),
  check(history, { fail, saw }) {
    for (const call of history.all("call")) {
      if (call.end?.period !== call.period) fail(`call ${call.seq} does not settle`, call);
      for (const kind of faultsDuring(history, call)) saw(`${kind} during ${call.verb}`);
    }
    for (const rest of history.all("rest")) if (!rest.isReached) fail("the mesh stays busy", rest);
  },
};
