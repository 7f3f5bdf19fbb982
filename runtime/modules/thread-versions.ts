import type { Behavior } from "../../base/api/actor/behavior.ts";
import type { AgentModule } from "../../base/api/mesh/agent-api.ts";
import { Deferred } from "../../base/platform/promises.ts";
import type { ModelPorts } from "../../features/named/llm/thread-model.ts";
import type { NamedModuleOptions } from "../../features/named/module-options.ts";
import { isReadyMade } from "../config/agent-modules.ts";
import type { Dispatcher } from "../dispatch/dispatcher.ts";
import { CONFIGURE_MS, catalogOf, loadBehavior, type ModuleHost } from "./behavior-modules.ts";
import { type Changed, ConfigureTimeout, type VersionOrder } from "./reload-channel.ts";

/** A version of a module that this thread has configured. */
interface Version {
  readonly url: string;
  readonly module: AgentModule;
  readonly behavior: Behavior;
  /** Aborts the signal that its `configure` got. */
  readonly life: AbortController;
}

/** The versions of the agent modules on one worker: it loads them, switches its agents between them, and retires them. */
export class ThreadVersions {
  readonly #dispatcher: Dispatcher;
  readonly #hostOf: (place: number) => ModuleHost;
  /** By module. */
  #active: Version[] = [];
  /** During a reload: the version from before it, which stays configured for a rollback. */
  #previous: Version | undefined;

  constructor(dispatcher: Dispatcher, hostOf: (place: number) => ModuleHost) {
    this.#dispatcher = dispatcher;
    this.#hostOf = hostOf;
  }

  /** Loads the thread's first versions, and returns their behaviors. Rejects with MeshError. */
  async begin(urls: readonly string[]): Promise<readonly Behavior[]> {
    this.#active = await Promise.all(urls.map((url, place) => this.#load(place, url)));
    this.#dispatcher.resourceSnapshots.catalog = catalogOf(
      this.#active.map(({ module }) => module),
    );
    return this.#active.map(({ behavior }) => behavior);
  }

  /** Executes a version command from main. It runs between two cycles, when the thread yields to the event loop. */
  async change(order: VersionOrder): Promise<Changed> {
    const { behaviorSwap } = this.#dispatcher;
    if (order.step === "settle" || (order.step === "back" && this.#isBack(order))) {
      behaviorSwap.settle();
      this.#retire(this.#previous);
      this.#previous = undefined;
      return { agents: 0, unreadable: [] };
    }
    const { module: place, url } = order;
    const current = this.#active[place];
    if (order.step === "back") {
      // A successor that started with the new version has no previous one.
      const old = this.#previous ?? (await this.#load(place, url));
      this.#previous = undefined;
      const changed = this.#activate(place, old, (own) =>
        behaviorSwap.back(own, old.behavior, order.unreadable),
      );
      this.#retire(current);
      return changed;
    }
    this.#previous = current;
    const next = await this.#load(place, url, "refuse");
    try {
      return this.#activate(place, next, (own) => behaviorSwap.forward(own, next.behavior));
    } finally {
      this.#retire(next);
    }
  }

  /** Retires all versions. Call it once the agents have stopped. */
  close(): void {
    for (const version of [this.#previous, ...this.#active]) version?.life.abort();
  }

  /** Whether this thread has never left the previous version, or is a successor that started with it. */
  #isBack({ module, url }: { readonly module: number; readonly url: string }): boolean {
    const active = this.#active[module];
    return active === this.#previous || active.url === url;
  }

  async #load(place: number, url: string, ifSlow: "warn" | "refuse" = "warn"): Promise<Version> {
    const life = new AbortController();
    const options = this.#dispatcher.plan.moduleOptions[place];
    const host: ModuleHost & ModelPorts = { ...this.#hostOf(place), hostOf: this.#hostOf };
    const refused = new Deferred<never>();
    const onSlow = (): void => {
      // The package's module of the named agents calls the `configure` of the kinds.
      const module =
        (isReadyMade(url) && (options as NamedModuleOptions | undefined)?.kinds) || url;
      const text = `configure of ${module} has not finished after ${CONFIGURE_MS / 1000} s; check what it awaits`;
      if (ifSlow === "refuse") refused.reject(new ConfigureTimeout(text));
      else host.log.warn({ module }, `${text}. This worker's agents wait for it`);
    };
    try {
      const loading = loadBehavior(url, options, host, life.signal, onSlow);
      return { url, life, ...(await Promise.race([loading, refused.promise])) };
    } catch (error) {
      life.abort();
      throw error;
    }
  }

  /** Synchronous, so that main gets the reply before the new version can crash this thread. */
  #activate(place: number, version: Version, swap: (agents: Iterable<number>) => number): Changed {
    const { behaviorSwap, lifecycle, resourceSnapshots } = this.#dispatcher;
    const agents = lifecycle.change(place, version.behavior, swap);
    // Main forgets the earlier states when it gets the reply, so a successor must find the snapshots taken here.
    this.#dispatcher.commitBetweenCycles();
    this.#active[place] = version;
    const { origins, behaviors } = catalogOf(this.#active.map(({ module }) => module));
    // Live children keep the version that spawned them.
    const known = resourceSnapshots.catalog.origins;
    resourceSnapshots.catalog = { origins: new Map([...known, ...origins]), behaviors };
    return { agents, unreadable: behaviorSwap.unreadable };
  }

  /** Aborts a version's signal, unless it is active. */
  #retire(version: Version | undefined): void {
    if (version !== undefined && !this.#active.includes(version)) version.life.abort();
  }
}
