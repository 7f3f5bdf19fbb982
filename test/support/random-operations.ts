// Random operations in a simulated mesh of one node, amid everything that can happen while they wait. The ledger judges.
import type { Cut } from "../../base/api/mesh/cut.ts";
import { conflict, defineAgent, ready } from "../../dist/index.js";
import { withoutOperations } from "../../dist/runtime/backups/without-operations.js";
import { readTestOptions } from "../../dist/testing/options.js";
import { SeededRandom } from "../../dist/testing/simulator/random.js";
import { TestRun } from "../../dist/testing/test-run.js";
import { type Effect, OperationLedger, type Plan, type Violation } from "./operation-ledger.ts";
import { drawSchedules, keyOfOccurrence, type Occurrence } from "./random-schedules.ts";

const STEPS = 30;
const MINUTE = 60_000;
/** By weight. */
const ACTIONS = Object.entries({
  ...{ call: 8, wait: 10, join: 3, cancel: 2, abort: 1, route: 2, quarantine: 1, freeze: 1 },
  ...{ crashWorker: 2, crash: 3, stop: 1, backUp: 1, restore: 1, changeTree: 1 },
  ...{ mode: 1, breaker: 1, stepClock: 2, cancelOccurrence: 1 },
}).flatMap(([name, weight]) => Array(weight).fill(name));
/** Errors that say that a call has no result. Any other is a violation. */
const REFUSALS = ["MESH_STOPPED", "MESH_NOBODY", "MESH_NOBODY_IN_TIME", "MESH_NOTHING_LEFT"];
/** The agent that is quarantined at times. */
const FAILING = "feeder-2/charger-2";
/** It has every agent of every tree. */
const LARGEST = { clusters: 3, chargers: 3, pumps: 3, pumpRole: "pump" };
const EFFECTS: readonly Effect[] = ["tell", "durable tell", "event"];

/** An operation, and what the driver needs to call it again. */
interface Call {
  readonly plan: Plan;
  readonly operation: { readonly id?: string; readonly at?: number };
  readonly options: { readonly strategy?: string };
  /** What its selection's agents have in their names. */
  readonly words: readonly string[];
  id: string | undefined;
  /** Those of its callers in this process. */
  controllers: AbortController[];
  isCancelled?: true;
  isOver?: true;
}

/** Runs one seed, and returns what it has broken. `log` gets every step, act and result. */
export async function runRandomOperations(
  seed: number,
  log: (...words: unknown[]) => void = () => {},
): Promise<Violation[]> {
  const driver = new OperationDriver(seed, log);
  await driver.run();
  return driver.ledger.violations;
}

/** The ledger knows an agent by its first name. */
function ledgerName(name: string): string {
  return name.replace("valve", "pump");
}

/** Whether the same call would join it, or else start what was lost or be refused. */
function canJoin({ operation, isCancelled, isOver }: Call): boolean {
  return operation.id !== undefined && operation.at !== undefined && !isCancelled && !isOver;
}

class OperationDriver {
  readonly ledger = new OperationLedger(() => this.#mesh.wallMs);
  readonly #chance: SeededRandom;
  readonly #log: (...words: unknown[]) => void;
  readonly #run: TestRun;
  readonly #mesh;
  readonly #behaviors;
  readonly #calls: Call[] = [];
  /** The occurrences that the ledger expects, with their plans. */
  readonly #occurrences: (Occurrence & { readonly plan: Plan })[];
  /** By agent: the state of its latest incarnation. */
  readonly #states = new Map<string, number[]>();
  readonly #inboxes = new Map<string, number[]>();
  /** By target: what ends the ledger's fault. */
  readonly #avoided = new Map<string, () => void>();
  readonly #quarantined = new Map<string, () => void>();
  #endFreeze: (() => void) | undefined;
  #shape = { clusters: 2, chargers: 2, pumps: 3, pumpRole: "pump" };
  #backup: Cut | undefined;
  /** Set during a change of the tree, whose first acts can come before the start has returned. */
  #followTree: (() => void) | undefined;
  #openCallers = 0;
  /** The keys of the operations that have had an act, and the mesh clock's time of the latest act. */
  readonly #acted = new Set<number>();
  #actedMs = 0;
  /** The latest change of the routes. A crash may lose one that has not reached the disk. */
  #routedMs = 0;

  constructor(seed: number, log: (...words: unknown[]) => void) {
    const chance = new SeededRandom(seed, "operations");
    this.#chance = chance;
    this.#behaviors = { gateway: this.#gateway(), actor: this.#actor(chance.happens(0.3)) };
    const faults = chance.happens(0.2) ? "crashes" : "none";
    const { startMs, schedules, occurrences } = drawSchedules(chance, (key) => ({
      key,
      effects: EFFECTS,
      prepareMs: 30,
      actMs: 0,
      declining: [],
    }));
    const options = { seed, faults, workers: 1 + chance.below(2), log: "silent", startMs };
    const small = { topology: { spawnCapacity: 0 }, maxPayloadBytes: 16_384 };
    this.#run = new TestRun(
      readTestOptions({ ...options, ...small, schedules, ...this.#code(this.#shape) }),
    );
    this.#mesh = this.#run.mesh;
    this.#log = (...words) => log((this.#mesh.wallMs - startMs).toFixed(1), ...words);
    this.#log(options, schedules);
    this.#occurrences = occurrences.map((occurrence) => {
      const { schedule, arrivalMs, windowMs, word } = occurrence;
      const plan = {
        key: keyOfOccurrence(schedule, arrivalMs),
        schedule,
        arrivalMs,
        windowMs,
        aheadMs: 0,
        phases: 1,
        agents: this.#agents(word),
        effects: EFFECTS,
        catchesUp: true,
        isAmple: true,
        isAsync: false,
      };
      this.ledger.called(plan);
      return { ...occurrence, plan };
    });
    if (faults !== "none") this.ledger.fault("worker");
  }

  #code({ clusters, chargers, pumps, pumpRole }) {
    const { gateway, actor } = this.#behaviors;
    const agents = {
      gateway: 1,
      charger: { count: chargers, class: "CLASS_A_EDGE" },
      [pumpRole]: { count: pumps, class: "CLASS_C_PERSISTENT" },
    };
    const agent = { gateway, charger: actor, [pumpRole]: actor };
    return { agent, tree: { feeder: { clusters, agents } } };
  }

  #gateway() {
    const keep = (state, ctx) => this.#inboxes.set(ctx.name, state) && state;
    return defineAgent({
      init: (ctx) => keep([], ctx),
      restore: keep,
      snapshot: (state) => state,
      receive: (state, effect) => void state.push(this.#onEffect(effect)),
    });
  }

  #onEffect({ key, agent, effect }, redelivered = false): number {
    this.#log("effect", key, agent, effect);
    return this.ledger.arrived(key, agent, effect, redelivered);
  }

  #audit(): void {
    this.ledger.audit(this.#states, [...this.#inboxes.values()].flat());
  }

  #actor(durable: boolean) {
    const keep = (state, ctx) => this.#states.set(ledgerName(ctx.name), state) && state;
    return defineAgent({
      durable,
      init: (ctx) => keep([], ctx),
      restore: keep,
      snapshot: (state) => state,
      receive: (_, message, ctx) => {
        if (message === "throw") throw new Error("on purpose");
        this.#log("receive", message.key, ctx.name);
        if (message.declining.includes(ctx.name)) return conflict({ type: "CONTEXT_DIVERGENCE" });
        const isSlow = message.prepareMs > 0 && ctx.name.endsWith("-1");
        return isSlow ? ctx.timers.sleep(message.prepareMs).then(() => ready()) : ready();
      },
      act: (state, message, ctx) => this.#act(state, message, ctx),
    });
  }

  #act(state: number[], { key, effects, actMs, sendsFirst }, ctx): Promise<void> | undefined {
    const agent = ledgerName(ctx.name);
    const { redelivered, operation } = ctx.envelope;
    this.#log("act", key, agent, redelivered);
    const { wallMs, nowMs } = this.#mesh;
    this.#followTree?.();
    this.#acted.add(key);
    this.#actedMs = nowMs;
    const dateMs = operation.arrivalMs && operation.arrivalMs + wallMs - nowMs;
    const number = this.ledger.act(key, agent, redelivered, dateMs);
    const send = (): void => {
      for (const effect of effects) {
        const gateway = `feeder-${1 + (key % 2)}/gateway`;
        if (effect === "event") ctx.emit("acted", { key, agent, effect });
        else
          ctx.tell(
            gateway,
            { key, agent, effect },
            effect === "tell" ? undefined : { durable: true },
          );
      }
    };
    const finish = (): undefined => {
      if (!sendsFirst) send();
      state.push(number);
    };
    if (sendsFirst) send();
    return actMs === 0 ? finish() : ctx.timers.sleep(actMs).then(finish);
  }

  async run(): Promise<void> {
    await this.#run.start();
    this.#mesh.on("emit", ({ value, redelivered }) => this.#onEffect(value, redelivered));
    for (let step = 0; step < STEPS; step++) await this[this.#chance.pick(ACTIONS)]();
    await this.#thaw();
    const lastMs = Math.max(
      0,
      ...this.#calls.map(({ plan }) => plan.arrivalMs - this.#mesh.wallMs || 0),
    );
    await this.#mesh.advance(lastMs + 30 * MINUTE);
    this.#audit();
    const open = this.#mesh.operations.list().filter(({ id }) => !id.includes("@")).length;
    if (open + this.#openCallers > 0)
      this.#accuse(`${open} operations and ${this.#openCallers} callers never end`);
    // What the results have counted is on disk.
    await this.#restart("crash", () => this.#mesh.crash());
    await this.#mesh.endFaults();
    this.#audit();
    await this.#mesh.stop();
  }

  #accuse(detail: string): void {
    this.ledger.violations.push({ rule: "calls", detail });
  }

  /** The ledger's names of the agents that act, or of those with this word in their name. */
  #agents(word = "", { clusters, chargers, pumps } = this.#shape): string[] {
    const names = (role, count) => Array.from({ length: count }, (_, i) => `${role}-${i + 1}`);
    const roles = [...names("charger", chargers), ...names("pump", pumps)];
    const all = names("feeder", clusters).flatMap((feeder) =>
      roles.map((role) => `${feeder}/${role}`),
    );
    return all.filter((name) => name.includes(word));
  }

  #meshName(name: string): string {
    return name.replace("pump", this.#shape.pumpRole);
  }

  async call(): Promise<void> {
    const chance = this.#chance;
    const key = this.#calls.length;
    const leadMs = chance.pick([undefined, 50, 700, 3000, 15_000, 20_000, 5 * MINUTE, 6 * MINUTE]);
    const arrivalMs = leadMs && Math.round(this.#mesh.wallMs + leadMs + chance.below(200));
    const words = chance.pick([
      ["charger", "pump"],
      ["charger", "pump"],
      ["charger"],
      ["feeder-1/charger", "pump"],
    ]);
    const agents = words.flatMap((word) => this.#agents(word));
    const strategy = chance.pick([undefined, "wave", "parallel", "priority-first"]);
    const windowMs = chance.pick([50, 500, 500, 5000, 10 * MINUTE, 10 * MINUTE]);
    const aheadMs = chance.pick([0, 0, 0, 100, 500, 5000]);
    const catchUp = leadMs !== undefined && chance.happens(0.4);
    const payload = {
      key,
      effects: EFFECTS.filter(() => chance.happens(0.5)),
      prepareMs: chance.pick([0, 0, 30, 300]),
      actMs: chance.pick([0, 0, 0, 20, 200]),
      sendsFirst: chance.happens(0.5),
      declining: chance.happens(0.15) ? ["feeder-1/charger-2"] : [],
    };
    const plan = {
      ...{ key, arrivalMs, windowMs, aheadMs, agents, effects: payload.effects },
      declining: payload.declining,
      phases: strategy === "priority-first" ? words.length : 1,
      isAmple: leadMs >= 15_000 && windowMs >= 5000 && strategy !== "priority-first",
      isAsync: payload.actMs > 0,
      catchesUp: catchUp,
    };
    // The id of an operation that has ended is free.
    const before = new Set(this.#mesh.operations.list().map((each) => each.id));
    const freed = this.#calls.find(
      ({ isOver, id }) => isOver && id?.startsWith("plan") && !before.has(id),
    );
    const id = chance.happens(0.7) ? (freed?.id ?? `plan-${key}`) : undefined;
    if (freed !== undefined && id === freed.id) freed.id = undefined;
    const priority = chance.below(4);
    const operation = { id, payload, at: arrivalMs, priority, ...(aheadMs > 0 && { aheadMs }) };
    const select = words.map((word) => this.#meshName(word));
    const options = { select, windowMs, strategy, catchUp };
    const call = { plan, operation, options, words, id, controllers: [] };
    this.#calls.push(call);
    this.#log("call", key, { leadMs, ...operation }, options);
    this.ledger.called(plan);
    this.#issue(call);
    await this.#mesh.advance(0);
    const listed = this.#mesh.operations
      .list()
      .find(({ id }) => !before.has(id) && !id.includes("@"));
    call.id ??= listed?.id;
    plan.arrivalMs ??= listed?.arrivalMs;
  }

  #issue(call: Call): void {
    const { plan, operation, options } = call;
    const controller = new AbortController();
    const { signal } = controller;
    const { strategy, ...others } = options;
    const result =
      strategy === undefined
        ? this.#mesh.scatterGather(operation, { ...others, signal })
        : this.#mesh.cascade(operation, { ...options, signal });
    call.controllers.push(controller);
    this.#openCallers++;
    const onResult = (counts): void => {
      const { status, ready, transit, skippedBy, coverage } = counts;
      this.#log("result", plan.key, { status, ready, transit, skippedBy, coverage });
      call.isOver = true;
      this.ledger.ended(plan.key, counts);
    };
    const onError = (error): void => {
      this.#log("rejected", plan.key, String(error));
      if (error.code === "MESH_CANCELLED" || error === "aborted") {
        call.isOver = true;
        this.ledger.cancelled(plan.key);
      } else if (
        ["MESH_FROZEN", "MESH_MODE"].includes(error.code) ||
        /^select: expected at least/.test(error.message)
      )
        this.ledger.mayHaveEnded(plan.key);
      else if (!REFUSALS.includes(error.code)) this.#accuse(`operation ${plan.key}: ${error}`);
    };
    this.#whenSettled(result, onResult, onError);
  }

  #whenSettled(promise: Promise<unknown>, onValue, onError): void {
    // A test mesh lets time pass for a call that is awaited, and its own `then` notes that.
    Promise.prototype.then.call(promise, onValue, onError).finally(() => this.#openCallers--);
  }

  #pickOpen(isFit: (call: Call) => boolean = () => true): Call | undefined {
    const open = this.#calls.filter((call) => !call.isOver && isFit(call));
    return open.length === 0 ? undefined : this.#chance.pick(open);
  }

  join(): void {
    const call = this.#pickOpen(canJoin);
    if (call !== undefined) this.#join(call);
  }

  #join(call: Call): void {
    this.#log("join", call.plan.key);
    // If it has ended unnoticed, this call starts another operation, which is refused after T.
    const isListed = this.#mesh.operations.list().some(({ id }) => id === call.id);
    if (!isListed && call.plan.arrivalMs <= this.#mesh.wallMs) {
      if (call.plan.catchesUp) this.ledger.calledAgain(call.plan.key);
      else call.id = undefined;
    }
    this.#issue(call);
  }

  cancel(): void {
    const call = this.#pickOpen(({ id }) => id !== undefined);
    if (call !== undefined) this.#cancel(call);
  }

  /** Cancels the next occurrence of a schedule, or one on which agents still catch up. */
  cancelOccurrence(): void {
    const listed = this.#mesh.operations.list().map(({ id }) => id);
    const open = this.#occurrences.filter(({ id }) => listed.includes(id));
    if (open.length > 0) this.#cancel(this.#chance.pick(open));
  }

  #cancel(call: Pick<Call, "plan" | "id" | "isCancelled" | "isOver">): void {
    const { key } = call.plan;
    this.#log("cancel", key);
    call.isCancelled = true;
    this.#openCallers++;
    const onValue = ({ acted }): void => {
      this.#log("cancelled", key, acted);
      call.isOver = true;
      this.ledger.cancelled(key, acted);
      this.#widenWindowBefore(call.plan);
    };
    this.#whenSettled(this.#mesh.operations.cancel(call.id), onValue, (error) => {
      if (error.code === "MESH_STOPPED") this.ledger.mayHaveEnded(key);
      else if (error.code !== "MESH_UNKNOWN_OPERATION") this.#accuse(`cancel ${key}: ${error}`);
    });
  }

  /** A schedule's default window lasts until the next occurrence that is not cancelled. */
  #widenWindowBefore({ schedule, arrivalMs, windowMs }: Plan): void {
    if (schedule !== "often" || windowMs < 10 * MINUTE || arrivalMs <= this.#mesh.wallMs) return;
    for (const { plan } of this.#occurrences)
      if (plan.schedule === schedule && plan.arrivalMs + plan.windowMs === arrivalMs)
        plan.windowMs += windowMs;
  }

  abort(): void {
    const call = this.#pickOpen(({ controllers }) => controllers.length > 0);
    if (call === undefined) return;
    this.#log("abort", call.plan.key);
    call.isCancelled = true;
    this.ledger.mayHaveEnded(call.plan.key);
    this.#chance.pick(call.controllers).abort("aborted");
  }

  /** A time to wait: mostly until about the acts, the T or the end of the window of an operation, ms. */
  #drawWaitMs(): number {
    const chance = this.#chance;
    const { wallMs } = this.#mesh;
    const isAhead = ({ plan }): boolean => plan.arrivalMs > wallMs;
    const occurrence = chance.happens(0.3) ? this.#occurrences.find(isAhead) : undefined;
    const { plan } = occurrence ?? this.#pickOpen(isAhead) ?? {};
    if (plan === undefined || chance.happens(0.3)) return chance.pick([0, 1, 10, 100, 3000]);
    const markMs =
      plan.arrivalMs + chance.pick([-plan.aheadMs, -plan.aheadMs, 0, 0, plan.windowMs]);
    return Math.max(0, markMs - wallMs + chance.pick([-2000, -100, -5, 0, 1, 10, 60, 250, 2000]));
  }

  wait(): Promise<void> {
    return this.#mesh.advance(this.#drawWaitMs());
  }

  async route(): Promise<void> {
    const target = this.#chance.pick(["feeder-1", "feeder-2", "feeder-1/charger-1"]);
    const end = this.#avoided.get(target);
    this.#log(end ? "allow" : "avoid", target);
    if (end === undefined) {
      this.#routedMs = this.#mesh.nowMs;
      this.#mesh.route.avoid(target);
      this.#avoided.set(target, this.ledger.fault("route", this.#agents(target, LARGEST)));
    } else this.#allow(target);
  }

  #allow(target: string): void {
    this.#routedMs = this.#mesh.nowMs;
    this.#mesh.route.allow(target);
    this.#avoided.get(target)?.();
    this.#avoided.delete(target);
  }

  async quarantine(): Promise<void> {
    const name = FAILING;
    const end = this.#quarantined.get(name);
    if (this.#endFreeze !== undefined) return;
    this.#log(end ? "heal" : "quarantine", name);
    if (end !== undefined) {
      await this.#mesh.restart(name, { keepState: true });
      this.#quarantined.delete(name);
      return end();
    }
    this.#quarantined.set(name, this.ledger.fault("quarantine", [name]));
    for (let i = 0; i < 20 && this.#mesh.status().agents.quarantined === 0; i++) {
      this.#mesh.tell(name, "throw");
      await this.#mesh.advance(500);
    }
  }

  async freeze(): Promise<void> {
    if (this.#endFreeze !== undefined) return this.#thaw();
    const scope = this.#chance.pick([undefined, "feeder-1"]);
    this.#log("freeze", scope);
    this.#endFreeze = this.ledger.fault("freeze");
    await this.#mesh.freeze(scope);
    if (this.#chance.happens(0.3)) return;
    await this.wait();
    await this.#thaw();
  }

  async #thaw(): Promise<void> {
    if (this.#endFreeze === undefined) return;
    this.#log("thaw");
    await this.#mesh.thaw();
    this.#endFreeze();
    this.#endFreeze = undefined;
  }

  async mode(): Promise<void> {
    if (this.#endFreeze !== undefined) return;
    const mode = this.#chance.pick(["DEGRADED_MODERATE", "DEGRADED_SEVERE", "EMERGENCY"]);
    this.#log("mode", mode);
    const end = this.ledger.fault("mode");
    await this.#mesh.mode.set(mode);
    await this.wait();
    this.#log("mode auto");
    await this.#mesh.mode.auto();
    end();
  }

  async breaker(): Promise<void> {
    const target = this.#chance.pick(["feeder-1", "feeder-2"]);
    this.#log("trip", target);
    const end = this.ledger.fault("breaker", this.#agents(target, LARGEST));
    await this.#mesh.circuits.trip(target);
    await this.wait();
    this.#log("reset", target);
    await this.#mesh.circuits.reset(target);
    end();
  }

  /** After a step back, time passes until the clock is where it was, so that the ledger's periods stay in order. */
  async stepClock(): Promise<void> {
    const chance = this.#chance;
    // A T that the mesh has chosen is no date, so the ledger could not follow it.
    const listed = this.#mesh.operations.list().map(({ id }) => id);
    const hasChosenT = ({ operation, plan }: Call) => !operation.at || plan.phases > 1;
    if (this.#calls.some((call) => hasChosenT(call) && listed.includes(call.id))) return;
    // The journal records a step in whole seconds.
    const ms =
      1000 *
      (chance.happens(0.6) ? Math.round(this.#drawWaitMs() / 1000) : -chance.pick([1, 3, 300]));
    // Effects that wait for T keep their moment, and a crash would hide that T had been reached.
    if (ms < 0 && this.#mesh.nowMs < this.#actedMs + 6000) return;
    this.#log("step clock", ms);
    if (ms < 0) this.ledger.settingBack();
    const end = this.ledger.fault("clock");
    this.#mesh.stepWallClock(ms);
    if (ms < 0 && chance.happens(0.5)) await this.#restart("crash", () => this.#mesh.crash());
    await this.#mesh.advance(Math.max(0, -ms) + 1100);
    end();
  }

  async crashWorker(): Promise<void> {
    const name = this.#chance.pick([undefined, "feeder-1/gateway", "feeder-2/gateway"]);
    this.#log("crash worker", name);
    const end = this.ledger.fault("worker");
    await this.#mesh.crashWorker(name);
    end();
  }

  #drawDownMs(): number {
    return this.#chance.pick([0, this.#drawWaitMs(), this.#drawWaitMs(), 7 * MINUTE]);
  }

  crash(): Promise<void> {
    const downMs = this.#drawDownMs();
    return this.#restart("crash", () => this.#mesh.crash({ downMs }), downMs);
  }

  stop(): Promise<void> {
    return this.#restart("stop", async () => {
      await this.#run.stop(this.#chance.pick([3000, 10_000]));
      await this.#mesh.advance(this.#drawDownMs());
      this.ledger.starting(this.#mesh.wallMs);
      await this.#run.start();
    });
  }

  /** A restart ends freezes and quarantines, and keeps the routes. */
  async #restart(
    fault: "crash" | "stop",
    restart: () => Promise<unknown>,
    downMs = 0,
  ): Promise<void> {
    this.#log(fault, downMs);
    const ends = [this.ledger.fault(fault), this.#endFreeze, ...this.#quarantined.values()];
    const hasSettledRoutes = fault === "stop" || this.#mesh.nowMs > this.#routedMs + 1000;
    if (!hasSettledRoutes) for (const end of this.#avoided.values()) end();
    if (fault === "crash") this.ledger.starting(this.#mesh.wallMs + downMs);
    const isRestored = (await restart()) === "restored";
    this.#log("started");
    for (const end of ends) end?.();
    this.#endFreeze = undefined;
    this.#quarantined.clear();
    for (const call of this.#calls) call.controllers = [];
    const targets = this.#mesh.route.list().map(({ target }) => target);
    if (hasSettledRoutes && !isRestored) {
      const [found, wanted] = [targets, [...this.#avoided.keys()]].map((each) => `${each.sort()}`);
      if (found !== wanted) this.#accuse(`a restart has the routes [${found}], not [${wanted}]`);
    } else for (const target of [...targets, ...this.#avoided.keys()]) this.#allow(target);
    // A program may issue its plan at every start.
    if (this.#chance.happens(0.4)) for (const call of this.#calls.filter(canJoin)) this.#join(call);
  }

  async backUp(): Promise<void> {
    if (this.#endFreeze !== undefined) return;
    this.#log("back up");
    const end = this.ledger.fault("freeze");
    const onBackedUp = this.ledger.backingUp();
    this.#backup = withoutOperations((await this.#mesh.liveCut()).cut);
    onBackedUp();
    end();
  }

  async restore(): Promise<void> {
    const backup = this.#backup;
    if (backup === undefined) return;
    this.#audit();
    await this.#restart("stop", async () => {
      await this.#run.stop(0);
      await this.#mesh.advance(this.#drawDownMs());
      this.#log("restore");
      this.ledger.restoring();
      for (const call of this.#calls) call.isOver = true;
      await this.#run.start(backup);
      return "restored";
    });
    // A snapshot keeps a quarantine.
    if (this.#mesh.status().agents.quarantined > 0)
      this.#quarantined.set(FAILING, this.ledger.fault("quarantine", [FAILING]));
  }

  async changeTree(): Promise<void> {
    const old = this.#shape;
    const isIdle = this.#mesh.operations.list().length === 0;
    const shape = {
      ...old,
      ...this.#chance.pick([
        { clusters: 3 },
        { chargers: 3 },
        { pumpRole: "valve" },
        // The ledger keeps a removed agent's last state.
        isIdle ? { pumps: 2 } : {},
      ]),
    };
    const treeChanges = {
      renamed: shape.pumpRole === "valve" ? { pump: "valve" } : {},
      removed: [old.pumpRole],
    };
    this.#log("change tree", shape);
    const count = this.#mesh.select("all").length;
    this.#followTree = () => {
      if (this.#mesh.select("all").length === count) return;
      this.#followTree = undefined;
      this.#selectAgain(shape);
    };
    await this.#restart("stop", async () => {
      try {
        await this.#mesh.redeploy({ ...this.#code(shape), treeChanges });
      } catch (error) {
        if (isIdle || !/an operation is unfinished/.test(error.message)) throw error;
        await this.#mesh.redeploy();
        return;
      } finally {
        this.#followTree?.();
        this.#followTree = undefined;
        this.ledger.starting(this.#mesh.wallMs);
      }
      if (JSON.stringify(shape) === JSON.stringify(old)) return;
      this.#shape = shape;
      this.#backup = undefined;
      for (const { words, options } of this.#calls)
        options.select = words.map((word) => this.#meshName(word));
    });
  }

  /** An operation that has not begun selects the agents of the new tree. */
  #selectAgain(shape: typeof LARGEST): void {
    const open = this.#mesh.operations.list();
    const hasBegun = ({ id, plan }): boolean =>
      this.#acted.has(plan.key) || open.some((each) => each.id === id && each.missing > 0);
    for (const each of this.#occurrences)
      if (!hasBegun(each) && each.plan.arrivalMs + each.windowMs > this.#mesh.wallMs)
        each.plan.agents = this.#agents(each.word, shape);
    for (const call of this.#calls)
      if (!call.isOver && !hasBegun(call))
        call.plan.agents = call.words.flatMap((word) => this.#agents(word, shape));
  }
}
