// The agents of a random program for members. They do what each message says, and note it in the history.
import { defineAgent, later, ready } from "../../index.ts";
import type { Identity, MemberHistory, Send } from "../support/member-programs/history.ts";
import {
  clusterOf,
  type Message,
  type Step,
  type Target,
} from "../support/member-programs/program.ts";

const TICK_MS = 400;
/** The timeout of an ask, ms. */
const ASK_MS = 1000;

/** What the agents need of the test. */
export interface Surroundings {
  hostOf(): string;
  /** Resolves after `ms`, unless the worker that runs the agent has died. */
  sleep(ref: number, ms: number): Promise<void>;
}

/** The app or an agent. */
type Sender = Pick<
  Parameters<Parameters<typeof defineAgent>[0]["init"]>[0],
  "ref" | "tell" | "ask"
>;

/** The `seq` of the send or cascade that a payload stands for. */
export const causeOf = (payload): number | undefined =>
  typeof payload === "number" ? payload : payload?.cause;

/** The ref that a name has now; undefined if there is no such agent. */
export function refOf(sender: Sender, name: string): number | undefined {
  try {
    return sender.ref(name);
  } catch (error) {
    if (error.code !== "MESH_UNKNOWN_ACTOR") throw error;
    return undefined;
  }
}

/** What to send to, and the ref of the agent that this means; undefined if there is none. */
function resolve(history: MemberHistory, sender: Sender, target: Target, by?) {
  if (target.by === "name") return { to: target.name, meant: refOf(sender, target.name) };
  if (target.by === "self") return { to: sender.self, meant: by.ref };
  // The history knows the sender, whatever the envelope says.
  if (target.by === "sender")
    return { to: by.sender, meant: by.sender === undefined ? undefined : by.cause.by?.ref };
  const named = history.firstStarts.filter(({ name }) => name.endsWith(target.name));
  const ref = named.at(-1 - target.back)?.ref;
  return { to: ref, meant: ref };
}

/** Sends a message of the app, or of the turn or start `by`. The outcome of an ask resolves at its end, and never rejects. */
export function send(history: MemberHistory, sender: Sender, message: Message, by?, isAtomic?) {
  const { to, meant } = resolve(history, sender, message.to, by);
  if (meant === undefined) return undefined;
  const { via, priority, durable, delayMs } = message;
  const key = `${history.entries.length}`;
  const entry: Send = history.note("send", { key, message, meant, by, isAtomic });
  const payload = message.isNumber ? entry.seq : { cause: entry.seq };
  if (via === "timer" || via === "idle") {
    history.busyUntilMs = Math.max(history.busyUntilMs, entry.atMs + delayMs);
    return void sender.timers[via === "timer" ? "once" : "idle"](delayMs, payload);
  }
  if (via === "ask") {
    const hear = ({ state, value }) =>
      state === 1 && history.note("answer", { key, turn: history.entries[value] });
    const outcome = sender.ask(to, payload, { priority, timeoutMs: ASK_MS }).then(hear, () => {});
    return { entry, outcome };
  }
  // Tells without options have a separate path.
  const options =
    priority === 1 && !durable ? undefined : { priority, ...(durable && { durable }) };
  const outcome = sender.tell(to, payload, options);
  entry.status = outcome.status;
  return { entry, outcome };
}

export function memberProgramAgents(history: MemberHistory, around: Surroundings): object {
  const identityOf = (ctx): Identity => ({
    ...{ owner: ctx.args?.add ?? ctx.name, ref: ctx.self },
    ...{ name: ctx.name, place: ctx.address },
  });

  /** By turn or start: whether its incarnation is alive. */
  const lives = new Map<object, () => boolean>();

  /** Returns the ends of the asks. */
  function perform(steps: Step[], ctx, by, isAtomic = false): Promise<unknown>[] {
    return steps.flatMap((step) => {
      if (step.do === "send") {
        const sent = send(history, ctx, step.message, by, isAtomic);
        return sent && step.message.via === "ask" ? [sent.outcome] : [];
      }
      const { meant } = resolve(history, ctx, step.target, by);
      if (meant === undefined || meant === by.ref) return [];
      ctx.watch(meant);
      history.note("watch", { by, watched: meant, isAlive: lives.get(by) });
      return [];
    });
  }

  function sleep(ctx, ms: number, isOutside = false): Promise<void> {
    history.busyUntilMs = Math.max(history.busyUntilMs, history.nowMs() + ms);
    return isOutside ? around.sleep(ctx.self, ms) : ctx.timers.sleep(ms);
  }

  /** A simulated worker can die before it has taken a handler's promise, whose code then still runs. */
  function handled(promise: Promise<unknown>): Promise<unknown> {
    promise.catch(() => {});
    return promise;
  }

  function begin(ctx, snapshot?) {
    const hub = ctx.name.includes("sensor") ? refOf(ctx, `${clusterOf(ctx.name)}/hub`) : undefined;
    const fields = { ...identityOf(ctx), host: around.hostOf(), restores: snapshot?.owner, hub };
    const start = history.note("start", fields);
    if (history.entries[start.owner]?.init.ticks) ctx.timers.every(TICK_MS, { setBy: start.owner });
    const { owner, turns } = snapshot ?? { owner: start.owner, turns: [] };
    const isAlive = () => !ctx.signal.aborted;
    lives.set(start, isAlive);
    return { start, state: { owner, turns, isAlive } };
  }

  function init(ctx) {
    const isFirst = history.startOf(ctx.self) === undefined;
    const { start, state } = begin(ctx);
    const add = history.entries[start.owner];
    if (add === undefined) return state;
    // Only once, or members that tell each other something that throws would restart for ever.
    if (isFirst) perform(add.init.steps, ctx, start);
    // A later process may have the member of an open call. There it fails once, so that the mesh can rest.
    const here = history
      .all("start")
      .filter((each) => each.ref === start.ref && each.host === start.host);
    const throws = add.init.throws && (add.host === start.host || here.length === 1);
    const end = () => {
      if (throws) throw new Error("thrown by an init");
      return state;
    };
    return add.init.sleepMs === undefined ? end() : handled(sleep(ctx, add.init.sleepMs).then(end));
  }

  function beginTurn(state, payload, ctx, isAct?) {
    const cause = history.entries[causeOf(payload)];
    const fields = { key: cause.key, cause, isAct, stateOf: state.owner };
    const turn = history.note("turn", {
      ...identityOf(ctx),
      ...fields,
      sender: ctx.envelope.sender,
    });
    lives.set(turn, state.isAlive);
    return turn;
  }

  function noteEnd(turn, state, how): void {
    turn.end = history.note("end", { turn, how: state.isAlive() ? how : "interrupted" });
  }

  /** Runs the steps after the last `await`. */
  function finish(turn, state, ctx, { last, changes, throwsOnce, isLater }: Partial<Message>) {
    try {
      if (changes) state.turns.push(turn.seq);
      perform(last, ctx, turn, !isLater);
      if (throwsOnce && history.all("turn", turn.key)[0] === turn)
        throw new Error("thrown by the program");
    } catch (error) {
      noteEnd(turn, state, "threw");
      throw error;
    }
    noteEnd(turn, state, "returned");
    return ready(turn.seq);
  }

  async function awaitAndFinish(turn, state, ctx, message: Message) {
    try {
      for (const answer of perform(message.early, ctx, turn)) await answer;
      await sleep(ctx, message.sleepMs, message.sleepsOutside);
    } catch (error) {
      noteEnd(turn, state, "threw");
      throw error;
    }
    return finish(turn, state, ctx, message);
  }

  function receive(state, payload, ctx) {
    if (payload === "read") return ready({ ...identityOf(ctx), turns: state.turns });
    if (payload.setBy !== undefined) {
      if (payload.setBy !== identityOf(ctx).owner)
        history.note("tick", { ...identityOf(ctx), ...payload });
      return undefined;
    }
    const turn = beginTurn(state, payload, ctx);
    const { message = { last: [] } } = turn.cause;
    if (message.sleepMs === undefined) return finish(turn, state, ctx, message);
    const result = handled(awaitAndFinish(turn, state, ctx, message));
    return message.isLater ? later(result) : result;
  }

  const plain = {
    init,
    receive,
    act(state, payload, ctx) {
      const turn = beginTurn(state, payload, ctx, true);
      return finish(turn, state, ctx, { last: turn.cause.act, changes: true });
    },
    signal(_, { type, actor }, ctx): void {
      if (type === "terminated") history.note("terminated", { ...identityOf(ctx), watched: actor });
    },
  };
  const stored = {
    ...plain,
    snapshot: ({ owner, turns }) => ({ owner, turns }),
    restore: (snapshot, ctx) => begin(ctx, snapshot).state,
  };
  return {
    clerk: defineAgent(stored),
    hub: defineAgent(stored),
    sensor: defineAgent(stored),
    meter: defineAgent({ ...stored, durable: true }),
    gauge: defineAgent(plain),
  };
}
