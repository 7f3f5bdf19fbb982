import type { Clock, Log } from "../../base/api/actor/ports.ts";
import type { AdapterService } from "../../base/api/mesh/agent-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { MeshStatus } from "../../base/api/mesh/status-api.ts";
import { type Scheduler, systemLater } from "../../base/platform/scheduler.ts";
import type { LimitService } from "../../features/llm/limit/limit-service.ts";
import type { MainModule } from "../modules/behavior-modules.ts";

/** The main-thread services of the agent modules, one per module. They are open while the mesh runs. */
export class AdapterServices {
  /** The services by module. Calls that agents make before they open wait for this promise. */
  readonly opened: Promise<readonly AdapterService[]>;
  readonly #modules: readonly MainModule[];
  readonly #options: readonly unknown[];
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #later: Scheduler;
  #services: readonly AdapterService[] = [];
  #open: (services: readonly AdapterService[]) => void = () => {};

  constructor(
    modules: readonly MainModule[],
    options: readonly unknown[],
    log: Log,
    clock: Clock,
    later: Scheduler = systemLater,
  ) {
    this.#later = later;
    this.#log = log;
    this.#clock = clock;
    this.#modules = modules;
    this.#options = options;
    this.opened = new Promise((resolve) => {
      this.#open = resolve;
    });
  }

  open(mesh: Mesh): void {
    // Only built-in modules know of `later`, which keeps their timers in a test's virtual time.
    const host = { log: this.#log, clock: this.#clock, later: this.#later };
    this.#services = this.#modules.map(
      ({ module, shared }, place) =>
        module.attend?.(mesh, this.#options[place], { ...host, module: place, shared }) ?? {},
    );
    this.#open(this.#services);
  }

  /** What the built-in services of models add to the mesh's status. */
  status(): Pick<MeshStatus, "modelPauses"> {
    const modelPauses = this.#services.flatMap(
      (service) => (service as Partial<LimitService>).longPauses?.() ?? [],
    );
    return modelPauses.length > 0 ? { modelPauses } : {};
  }

  async close(): Promise<void> {
    await Promise.all(this.#services.map((service) => service.close?.()));
  }
}
