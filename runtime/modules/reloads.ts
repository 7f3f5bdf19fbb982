import { basename } from "node:path";
import { fileURLToPath } from "node:url";
import type { MessagePort } from "node:worker_threads";
import type { MeshPlan } from "../../actors/thread/memory.ts";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { Log } from "../../base/api/actor/ports.ts";
import type { ReloadOptions, ReloadResult } from "../../base/api/services/reload-api.ts";
import { createTopology, type Topology } from "../../base/coordination/topology/topology.ts";
import { SerialTasks, withinMs } from "../../base/platform/promises.ts";
import { isUsersFile } from "../config/agent-modules.ts";
import { CONFIGURE_MS } from "./behavior-modules.ts";
import type { ModuleVersions } from "./module-versions.ts";
import { watchModules } from "./module-watch.ts";
import { orderVersion, type VersionOrder, type VersionReply } from "./reload-channel.ts";
import { tryVersion } from "./reload-preflight.ts";
import { OwnedStates, presentOwners } from "./rollback-states.ts";
import { type Failures, watchVersion } from "./version-watch.ts";

/** A version that does not load within this time is refused, ms. */
const LOAD_MS = 20_000;
/** A worker that has not switched versions within this time, besides that for `configure`, has failed, ms. */
const ORDER_MS = 10_000;
const WINDOW_MS = 2000;
const MAX_WINDOW_MS = 3_600_000;
const LISTEN_HINT =
  "the old version still listens while the new one starts, so listen in a turn: see docs/fixed-reference.md#reload";

/** The parts of the mesh that reloads use. */
export interface ReloadPorts {
  readonly plan: MeshPlan;
  readonly log: Log;
  readonly workers: {
    /** The ports of the running workers, by thread. */
    readonly lines: ReadonlyMap<number, MessagePort>;
    /** Terminates a worker; its successor starts with the active versions. */
    kill(thread: number, reason: string): void;
  };
  readonly failures: Failures;
  readonly onResult: (result: ReloadResult) => void;
  /** Throws while the mesh is frozen. */
  readonly assertNotFrozen: (what: string) => void;
}

/** Decides whether a new version stays. Takes the local failure, if any; resolves to a reason to roll back, if any. */
export type Agree = (why: string | undefined) => Promise<string | undefined>;

/**
 * Hot-reloads agent modules. A new version is first loaded on a separate thread, then all workers switch or none does.
 * During a window after that, a failure of its agents or their workers rolls it back.
 */
export class Reloads {
  readonly #versions: ModuleVersions;
  readonly #ports: ReloadPorts;
  readonly #topology: Topology;
  #stopWatching: (() => void) | undefined;
  /** Serializes reloads. */
  readonly #reloads = new SerialTasks();

  constructor(ports: ReloadPorts, versions: ModuleVersions) {
    this.#ports = ports;
    this.#topology = createTopology(ports.plan.topology);
    this.#versions = versions;
  }

  /** Reloads the modules that match `name`; see {@link placesOf}. */
  reload(
    name: string | undefined,
    options: ReloadOptions = {},
    agree: Agree = async (why) => why,
  ): Promise<readonly ReloadResult[]> {
    const { windowMs = WINDOW_MS } = options;
    if (!(windowMs >= 0 && windowMs <= MAX_WINDOW_MS))
      throw new InvalidOptionError("windowMs", windowMs, `ms from 0 to ${MAX_WINDOW_MS}`);
    const places = this.placesOf(name);
    return this.#reloads.run(async () => {
      this.#ports.assertNotFrozen("reload");
      const results: ReloadResult[] = [];
      for (const place of places) results.push(await this.#reload(place, windowMs, agree));
      return results;
    });
  }

  /** Starts reloading modules whenever their files change. */
  watch(options: ReloadOptions): void {
    const { plan, log } = this.#ports;
    const files = this.placesOf(undefined).map((place) => plan.modules[place]);
    this.#stopWatching = watchModules(files, log, (url) => {
      this.reload(url, options).catch((error: Error) =>
        log.warn({ module: url, error: error.message }, "not reloaded"),
      );
    });
  }

  close(): void {
    this.#stopWatching?.();
  }

  /** Paths of the modules that match `name`. */
  filesOf(name: string | undefined): readonly string[] {
    return this.placesOf(name).map((place) => fileURLToPath(this.#ports.plan.modules[place]));
  }

  /**
   * Indexes of the modules with this URL, path or file name; without a name, of all user files. Throws
   * InvalidOptionError when none matches.
   */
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
        : this.#topology.named > 0
          ? "a reloadable agent module, but kinds cannot be reloaded: stop and start the mesh, which keeps their stored states"
          : "a reloadable agent module, but this mesh has none (isolated agents cannot be reloaded): start it with --agent FILE",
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
    const refused = await this.#validateVersion(place, next);
    if (refused !== undefined) {
      await copies.drop(next);
      return { outcome: "refused", agents: 0, why: refused.replaceAll(next, module) };
    }
    const { outcome, agents, why } = await this.#change(place, next, old, windowMs, agree);
    await copies.drop(why === undefined ? old : next);
    if (why === undefined) return { outcome, agents };
    if (outcome === "refused") return { outcome, agents, why: why.replaceAll(next, module) };
    const hint = why.includes("EADDRINUSE") ? `; ${LISTEN_HINT}` : "";
    return { outcome, agents, why: why + hint };
  }

  /** Switches all workers to `next`. On failure it rolls back to `old` and returns the reason as `why`. */
  async #change(
    place: number,
    next: string,
    old: string,
    windowMs: number,
    agree: Agree,
  ): Promise<Omit<ReloadResult, "module">> {
    const { plan, failures, workers } = this.#ports;
    const { sources, states } = this.#versions;
    const unreadable = new Map<number, OwnedStates>();
    const isSameOwner = presentOwners(plan);
    const goBack = (): void => {
      // Only once: a successor may already have resumed from those states.
      if (sources[place] === old) return;
      sources[place] = old;
      for (const [thread, of] of unreadable) states.set(thread, of);
    };
    const watch = watchVersion(place, next, plan, this.#topology, failures, goBack);
    // Set before the command, so that a worker that starts meanwhile loads the new version.
    sources[place] = next;
    const forward = (): VersionOrder => ({ step: "forward", module: place, url: next });
    const back = (thread: number): VersionOrder => {
      return {
        step: "back",
        module: place,
        url: old,
        unreadable: unreadable.get(thread)?.current ?? [],
      };
    };
    let agents = 0;
    let refusal: string | undefined;
    let isRefused = false;
    await this.#broadcastCommand(forward, (thread, reply) => {
      if ("why" in reply) {
        refusal ??= reply.why;
        isRefused ||= reply.isRefused === true;
      } else {
        agents += reply.agents;
        const owned = new OwnedStates(reply.unreadable, isSameOwner);
        unreadable.set(thread, owned);
        // Another worker failed before this one answered.
        if (sources[place] === old) states.set(thread, owned);
        watch.changed.add(thread);
      }
    });
    const own = refusal ?? (await withinMs(watch.failure, windowMs));
    watch.close();
    const why = await agree(own);
    if (why === undefined) {
      await this.#broadcastCommand(() => ({ step: "settle" }));
      return { outcome: "reloaded", agents };
    }
    goBack();
    await this.#broadcastCommand(back, (thread, reply) => {
      // Its successor starts with the old version.
      if ("why" in reply) workers.kill(thread, `it did not roll back: ${reply.why}`);
      // From now on the worker's own snapshots apply.
      else states.delete(thread);
    });
    return { outcome: isRefused && agents === 0 ? "refused" : "reverted", agents, why };
  }

  /** The reason why the version cannot be loaded or is not allowed in this mesh; undefined if it is fine. */
  async #validateVersion(place: number, url: string): Promise<string | undefined> {
    const { topology, threads, moduleOptions, moduleRoles, capabilities } = this.#ports.plan;
    const trial = {
      url,
      options: moduleOptions[place],
      roles: moduleRoles?.[place],
      topology,
      threads,
    };
    const end = await tryVersion(trial, LOAD_MS);
    if ("why" in end) return end.why;
    const unknown = end.capabilities.find((name) => !capabilities.includes(name));
    if (unknown === undefined) return undefined;
    const known = `among ${capabilities.join(", ")}`;
    return new InvalidOptionError("capabilities", unknown, known).message;
  }

  /** Sends a command to all workers. `hear` receives the replies of those that survive to answer. */
  async #broadcastCommand(
    orderOf: (thread: number) => VersionOrder,
    hear: (thread: number, reply: VersionReply) => void = () => {},
  ): Promise<void> {
    const lines = [...this.#ports.workers.lines];
    await Promise.all(
      lines.map(async ([thread, line]) => {
        const order = orderOf(thread);
        const limitMs = order.step === "forward" ? CONFIGURE_MS + ORDER_MS : ORDER_MS;
        const reply = await orderVersion(line, order, limitMs);
        if (reply !== undefined) hear(thread, reply);
      }),
    );
  }
}
