// The agents of a random program. They do what each message's steps say, and note it in the history.
import { defineAgent, later, ready, refuse } from "../../index.ts";
import type { History, Turn } from "../support/fixed-programs/history.ts";
import { changes, type Message, type Step } from "../support/fixed-programs/program.ts";

/** The children that a parent starts in `init` and `restore`. */
export const SENSORS = 2;
export const SENSOR_PERIOD_MS = 500;
const POLL_MS = 200;
const STASH_MS = 30;
const MAX_STASHES = 2;

/** What the app can learn from the agents without a message. */
export class Observations {
  /** By parent: the children that have reported since this was cleared. */
  readonly sensors = new Map<string, Set<object>>();
  /** The watches of this period, each with the context that set it. */
  readonly watches = [];
}

export function optionsOf({ via, priority, durable, limitMs }: Message): object {
  const limit = limitMs && { [via === "ask" ? "timeoutMs" : "ttlMs"]: limitMs };
  return { priority, ...(durable && { durable }), ...limit };
}

/** A simulated worker can die before it has taken a handler's promise, whose code then still runs. */
function handled(promise: Promise<unknown>): Promise<unknown> {
  promise.catch(() => {});
  return promise;
}

/** The roles of one process, which `hostOf` names. */
export function programAgents(history: History, seen: Observations, hostOf: () => string): object {
  const { program } = history;
  /** By process and ref: the name of each watched agent. A later process reuses the refs of children. */
  const watchedNames = new Map<string, string>();
  let lives = 0;

  const start = ({ changes = [], stashed = [], begun = [] } = {}, ctx) => ({
    ...{ changes, stashed, begun },
    life: ++lives,
    // A rollback or a reload renews this signal, so it is aborted only when the incarnation has ended.
    isAlive: () => !ctx.signal.aborted,
  });

  function receive(state, payload, ctx, originId?: string) {
    if (payload === "read") return ready({ changes: state.changes, begun: state.begun });
    if (payload === "unstash") return ctx.unstashAll();
    const { key, sentAs } = payload;
    const send = history.entries[sentAs] ?? history.all("send", key).at(-1);
    const { message } = send;
    const fields = { key, message, send, agent: ctx.name, host: hostOf(), life: state.life };
    const begin = (part) => {
      const turn = history.note("turn", { ...fields, part, originId });
      const shows = [...(payload.shows ?? []), ...state.changes.slice(-1)];
      return { turn, state, ctx, shows, child: payload.child };
    };
    // An agent that forgets what it has stashed would otherwise never finish.
    const mayStash = history.all("turn", key).length < MAX_STASHES;
    if (message.beforeStash && mayStash && !state.stashed.includes(key)) {
      return finish(begin("before stash"), message.beforeStash, "return");
    }
    if (message.beforeLater) {
      finish(begin("before later"), message.beforeLater, "return");
      return later(handled(awaitAndFinish(begin("continuation"))));
    }
    const run = begin("whole");
    return message.early.length > 0
      ? handled(awaitAndFinish(run))
      : finish(run, message.last, message.ends);
  }

  async function awaitAndFinish(run) {
    const { turn, state } = run;
    const { early, last, ends } = turn.message;
    // A change before an `await` must be rolled back with the rest.
    if (turn.part === "whole" && changes(last)) state.begun.push(turn.seq);
    try {
      for (const step of early) {
        const awaited = perform(run, step, false);
        if (awaited !== undefined) await awaited;
        if (!state.isAlive()) throw new Error("the incarnation has ended");
      }
    } catch (error) {
      noteEnd(run, "threw");
      throw error;
    }
    return finish(run, last, ends);
  }

  /** Runs the steps after the last `await`. */
  function finish(run, steps: Step[], ends: Message["ends"]) {
    const { turn, shows } = run;
    try {
      if (run.child?.host === hostOf()) watch(run, run.child.ref, run.child.name);
      for (const step of steps) perform(run, step, turn.part !== "continuation");
      if (ends === "throw") throw new Error("thrown by the program");
      if (ends === "refuse") throw refuse("REFUSED", "by the program");
    } catch (error) {
      noteEnd(run, "threw");
      throw error;
    }
    noteEnd(run, "returned");
    return ready({ turn: turn.seq, shows: turn.change ? [...shows, turn.change.seq] : shows });
  }

  function noteEnd({ turn, state }, how): void {
    turn.end = history.note("end", { turn, how: state.isAlive() ? how : "interrupted" });
  }

  /** Returns what the turn has to await, if anything. */
  function perform(run, step: Step, isAtomic: boolean) {
    const { turn, state, ctx } = run;
    switch (step.do) {
      case "change":
        turn.change = history.note("change", { turn });
        state.changes.push(turn.change.seq);
        // Another turn's rollback can undo a continuation's change, and not what the continuation has sent.
        if (isAtomic) run.shows.push(turn.change.seq);
        return undefined;
      case "emit":
        ctx.emit("shown", { turn: turn.seq, shows: run.shows });
        return void history.note("emit", { turn });
      case "sleep":
        history.busyUntilMs = Math.max(history.busyUntilMs, history.nowMs() + step.ms);
        return ctx.timers.sleep(step.ms);
      case "stash":
        state.stashed.push(turn.key);
        ctx.timers.once(STASH_MS, "unstash");
        return ctx.stash();
      case "watch":
        return watch(run, ctx.ref(step.agent), step.agent);
      case "stop":
        return ctx.stop();
      case "spawn":
        return spawn(run, step, isAtomic);
      case "send": {
        const sent = send(run, step.message, isAtomic);
        if (step.message.via !== "ask") return step.awaitsReceipt ? sent : undefined;
        const hear = ({ value }) => run.shows.push(...(value?.shows ?? []));
        return sent.then(hear, () => {});
      }
    }
  }

  function send({ turn, ctx, shows }, message: Message, isAtomic: boolean, extra = {}) {
    const { to = message.to, child } = extra;
    const isOnce = isAtomic && message.via === "tell" && !("to" in extra || "child" in extra);
    const key = `${message.id}${isOnce && isHandledOnce(turn) ? attemptOf(turn) : `#${turn.seq}`}`;
    const entry = history.note("send", { key, message, from: turn.agent, turn, isAtomic });
    // A durable tell must have the same content when its turn is repeated.
    const payload = message.durable ? { key } : { key, sentAs: entry.seq, shows, child };
    if (message.via === "timer") return ctx.timers.once(message.limitMs, payload);
    if (message.via === "ask") return ctx.ask(to, payload, optionsOf(message));
    const receipt = ctx.tell(to, payload, optionsOf(message));
    entry.status = receipt.status;
    return receipt;
  }

  /** False where the manual lets the turn take effect twice. */
  function isHandledOnce({ part, message, change }: Turn): boolean {
    // The message returns after a restart, and only a stored change remembers that it was stashed.
    if (part === "before stash" && change === undefined) return false;
    return message.isKept || !program.hasNodes;
  }

  const attemptOf = ({ key }: Turn): string => key.replace(/^\d+/, "");

  function spawn(run, { message, notice }, isAtomic: boolean): void {
    const name = `child-${run.turn.seq}`;
    const ref = run.ctx.spawn(child, { name });
    watch(run, ref, name);
    if (notice) send(run, notice, isAtomic, { child: { ref, name, host: hostOf() } });
    send(run, message, isAtomic, { to: ref });
  }

  function watch({ turn, state, ctx }, ref, name: string): void {
    watchedNames.set(`${hostOf()} ${ref}`, name);
    ctx.watch(ref);
    const entry = history.note("watch", { turn, watched: name });
    seen.watches.push({ entry, isAlive: state.isAlive });
  }

  function signal(_, { type, actor }, ctx): void {
    if (type !== "terminated") return;
    history.note("terminated", {
      agent: ctx.name,
      watched: watchedNames.get(`${hostOf()} ${actor}`),
    });
  }

  const plain = {
    init: (ctx) => start(undefined, ctx),
    receive: (state, payload, ctx) => receive(state, payload, ctx),
    signal,
  };
  const stored = {
    ...plain,
    snapshot: ({ changes, stashed, begun }) => ({ changes, stashed, begun }),
    restore: start,
  };
  // Only cashiers read `originId`, because the wait for the disk that this causes would hide other faults.
  const cashier = {
    receive: (state, payload, ctx) => receive(state, payload, ctx, ctx.envelope.originId),
  };
  const child = defineAgent(plain);

  const sensor = defineAgent({
    init: (ctx) => ({ timer: ctx.timers.every(SENSOR_PERIOD_MS, "report") }),
    receive: (state, _, ctx) => void seen.sensors.get(ctx.name)?.add(state),
  });
  function startParent(snapshot, ctx) {
    if (program.cast.includes(ctx.name))
      for (let i = 0; i < SENSORS; i++) ctx.spawn(sensor, { name: ctx.name });
    return start(snapshot, ctx);
  }

  function startPoller(polls, ctx) {
    if (program.pollers.includes(ctx.name)) ctx.tell(ctx.self, "poll");
    return { polls, counted: 0 };
  }
  const poller = {
    init: (ctx) => startPoller(0, ctx),
    async receive(state, message, ctx) {
      if (message === "poll") {
        await ctx.timers.sleep(POLL_MS);
        state.polls++;
        state.counted++;
        ctx.tell(ctx.self, "poll");
      } else if (message === "count") {
        // Each loop has one message in the mailbox now, ahead of this one.
        state.counted = 0;
        ctx.tell(ctx.self, "counted");
      } else history.note("loops", { agent: ctx.name, count: state.counted });
    },
  };

  return {
    stored: defineAgent(stored),
    durable: defineAgent({ ...stored, durable: true }),
    parent: defineAgent({
      ...stored,
      init: (ctx) => startParent(undefined, ctx),
      restore: startParent,
    }),
    storedCashier: defineAgent({ ...stored, ...cashier }),
    plain: defineAgent(plain),
    mortal: defineAgent(plain),
    plainCashier: defineAgent({ ...plain, ...cashier }),
    storedPoller: defineAgent({ ...poller, snapshot: ({ polls }) => polls, restore: startPoller }),
    plainPoller: defineAgent(poller),
  };
}
