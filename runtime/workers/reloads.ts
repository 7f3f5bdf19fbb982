import { basename } from "node:path";
import { fileURLToPath } from "node:url";
import type { MessagePort } from "node:worker_threads";
import { InvalidOptionError } from "../../actors/errors.ts";
import type { Log } from "../../actors/ports.ts";
import { createTopology, type Topology } from "../../coordination/topology.ts";
import type { ReloadOptions, ReloadResult } from "../api/reload-api.ts";
import type { SavedState } from "../dispatch/requests.ts";
import { isUsersFile } from "../plan/agent-modules.ts";
import type { MeshPlan } from "../plan/memory.ts";
import type { ModuleVersions } from "./module-versions.ts";
import { ModuleWatch } from "./module-watch.ts";
import { orderVersion, type VersionOrder, type VersionReply } from "./version-line.ts";
import { tryVersion } from "./version-trial.ts";
import { type Failures, VersionWatch } from "./version-watch.ts";

/** A version that is not loaded within this time is refused, ms. */
const LOAD_MS = 20_000;
/** A worker that has not changed over within this time has failed to, ms. */
const ORDER_MS = 10_000;
const WINDOW_MS = 2000;
const MAX_WINDOW_MS = 3_600_000;

/** What reloads need of their mesh. */
export interface ReloadPorts {
  readonly plan: MeshPlan;
  readonly log: Log;
  readonly workers: {
    /** Lines to those that run now, by thread. */
    readonly lines: ReadonlyMap<number, MessagePort>;
    /** Ends one, whose successor begins with the versions that hold. */
    kill(thread: number, reason: string): void;
  };
  readonly failures: Failures;
  readonly onResult: (result: ReloadResult) => void;
  /** Throws while the mesh stands still. */
  readonly mustGo: (what: string) => void;
}

/** Why a version may not stay that has got through its window here, or has not (`why`); undefined when it may. */
export type Agree = (why: string | undefined) => Promise<string | undefined>;

/**
 * Changes agents over to new versions of their modules: a new version is loaded apart first, all workers change over
 * or none does, and for a while a failure of its agents or their workers takes it back.
 */
export class Reloads {
  readonly #versions: ModuleVersions;
  readonly #ports: ReloadPorts;
  readonly #topology: Topology;
  #watch: ModuleWatch | undefined;
  /** One at a time. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(ports: ReloadPorts, versions: ModuleVersions) {
    this.#ports = ports;
    this.#topology = createTopology(ports.plan.topology);
    this.#versions = versions;
  }

  /** Reloads the modules that `name` fits, as {@link placesOf} has it. */
  reload(
    name: string | undefined,
    options: ReloadOptions = {},
    agree: Agree = async (why) => why,
  ): Promise<readonly ReloadResult[]> {
    const { windowMs = WINDOW_MS } = options;
    if (!(windowMs >= 0 && windowMs <= MAX_WINDOW_MS))
      throw new InvalidOptionError("windowMs", windowMs, `ms from 0 to ${MAX_WINDOW_MS}`);
    const places = this.placesOf(name);
    const turn = this.#last.then(async () => {
      this.#ports.mustGo("reload");
      const results: ReloadResult[] = [];
      for (const place of places) results.push(await this.#reload(place, windowMs, agree));
      return results;
    });
    this.#last = turn.catch(() => {});
    return turn;
  }

  /** Reloads what changes on disk from now on. */
  watch(options: ReloadOptions): void {
    const { plan, log } = this.#ports;
    const files = this.placesOf(undefined).map((place) => plan.modules[place]);
    this.#watch = new ModuleWatch(files, log, (url) => {
      this.reload(url, options).catch((error: Error) =>
        log.warn({ module: url, error: error.message }, "not reloaded"),
      );
    });
  }

  close(): void {
    this.#watch?.close();
  }

  /** Paths of the modules that `name` fits. */
  filesOf(name: string | undefined): readonly string[] {
    return this.placesOf(name).map((place) => fileURLToPath(this.#ports.plan.modules[place]));
  }

  /** Places of the modules with this URL, path or file name, or of all that are files; InvalidOptionError when none. */
  placesOf(name: string | undefined): readonly number[] {
    const { modules } = this.#ports.plan;
    const files = modules.map((url) => (isUsersFile(url) ? fileURLToPath(url) : undefined));
    const places = modules.flatMap((url, place) => {
      const file = files[place];
      if (file === undefined) return [];
      const fits = name === undefined || name === url || file === name || basename(file) === name;
      return fits ? [place] : [];
    });
    if (places.length > 0) return places;
    const known = files.filter((file) => file !== undefined).map((file) => basename(file));
    throw new InvalidOptionError(
      "module",
      name,
      known.length > 0
        ? `one of ${known.join(", ")}`
        : "agents of a module file, not isolated ones: this mesh has none",
    );
  }

  async #reload(place: number, windowMs: number, agree: Agree): Promise<ReloadResult> {
    const { log, plan } = this.#ports;
    const module = plan.modules[place];
    const result = await this.#attempt(place, windowMs, agree);
    const { outcome, agents, why } = result;
    if (outcome === "reloaded") log.info({ module, agents }, "module reloaded");
    else log.warn({ module, why }, `new version of the module ${outcome}`);
    this.#ports.onResult({ module, ...result });
    return { module, ...result };
  }

  async #attempt(
    place: number,
    windowMs: number,
    agree: Agree,
  ): Promise<Omit<ReloadResult, "module">> {
    const module = this.#ports.plan.modules[place];
    const { copies } = this.#versions;
    let old: string;
    let next: string;
    try {
      old = await this.#versions.pin(place);
      next = await copies.now(module);
    } catch (error) {
      return { outcome: "refused", agents: 0, why: (error as Error).message };
    }
    const refused = await this.#look(place, next);
    if (refused !== undefined) {
      await copies.drop(next);
      return { outcome: "refused", agents: 0, why: refused.replaceAll(next, module) };
    }
    const { agents, why } = await this.#change(place, next, old, windowMs, agree);
    await copies.drop(why === undefined ? old : next);
    return why === undefined
      ? { outcome: "reloaded", agents }
      : { outcome: "reverted", agents, why };
  }

  /** Changes all workers over to `next`, and back to `old` when it may not stay: `why`. */
  async #change(
    place: number,
    next: string,
    old: string,
    windowMs: number,
    agree: Agree,
  ): Promise<{ readonly agents: number; readonly why: string | undefined }> {
    const { plan, failures, workers } = this.#ports;
    const { sources, states } = this.#versions;
    const unreadable = new Map<number, readonly SavedState[]>();
    const goBack = (): void => {
      // Once: a successor may have gone on from those states since.
      if (sources[place] === old) return;
      sources[place] = old;
      for (const [thread, of] of unreadable) states.set(thread, of);
    };
    const watch = new VersionWatch(place, next, plan, this.#topology, failures, goBack);
    // Before the order: a worker that begins meanwhile begins with it.
    sources[place] = next;
    const forward = (): VersionOrder => ({ step: "forward", module: place, url: next });
    const back = (thread: number): VersionOrder => {
      return { step: "back", module: place, url: old, unreadable: unreadable.get(thread) ?? [] };
    };
    let agents = 0;
    let refusal: string | undefined;
    await this.#order(forward, (thread, reply) => {
      if ("why" in reply) refusal ??= reply.why;
      else {
        agents += reply.agents;
        unreadable.set(thread, reply.unreadable);
        // Another one has failed before this one had answered.
        if (sources[place] === old) states.set(thread, reply.unreadable);
        watch.changed(thread);
      }
    });
    const own = refusal ?? (await watch.first(windowMs));
    watch.close();
    const why = await agree(own);
    if (why === undefined) {
      await this.#order(() => ({ step: "settle" }));
      return { agents, why };
    }
    goBack();
    await this.#order(back, (thread, reply) => {
      // Its successor begins with the old version.
      if ("why" in reply) workers.kill(thread, `it did not change back: ${reply.why}`);
      // From now on what it leaves counts.
      else states.delete(thread);
    });
    return { agents, why };
  }

  /** Why the version cannot be loaded, or the mesh may not have it; undefined when all is well. */
  async #look(place: number, url: string): Promise<string | undefined> {
    const { topology, threads, moduleOptions, capabilities } = this.#ports.plan;
    const trial = { url, options: moduleOptions[place], topology, threads };
    const end = await tryVersion(trial, LOAD_MS);
    if ("why" in end) return end.why;
    const unknown = end.capabilities.find((name) => !capabilities.includes(name));
    if (unknown === undefined) return undefined;
    const known = `among ${capabilities.join(", ")}`;
    return new InvalidOptionError("capabilities", unknown, known).message;
  }

  /** Gives an order to all workers; `hear` has the answers of those that live to give one. */
  async #order(
    orderOf: (thread: number) => VersionOrder,
    hear: (thread: number, reply: VersionReply) => void = () => {},
  ): Promise<void> {
    const lines = [...this.#ports.workers.lines];
    await Promise.all(
      lines.map(async ([thread, line]) => {
        const reply = await orderVersion(line, orderOf(thread), ORDER_MS);
        if (reply !== undefined) hear(thread, reply);
      }),
    );
  }
}
