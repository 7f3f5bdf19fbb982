import type { Clock } from "../../base/api/actor/ports.ts";
import { Listeners } from "../../base/api/mesh/listeners.ts";
import type { MeshEvents } from "../../base/api/mesh/mesh-events.ts";
import type { LiveEvent, LiveEvents } from "../../base/api/services/live-api.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { wallNowMs } from "../../base/platform/clock.ts";

/** Maximum events that are kept of each name, so that a burst of one does not push out the others. */
const MAX_PER_NAME = 50;
/** The events of `mesh.on` that are kept as they are. */
const PLAIN = [
  "restart",
  "workerBack",
  "circuit",
  "quorumMissed",
  "mode",
  "frozen",
  "thawed",
] as const;

/** The latest events of a mesh, for a dashboard that is opened after them. */
export class LiveEventHistory {
  readonly watchers: Listeners<{ event: LiveEvent }> = new Listeners();
  readonly #clock: Clock;
  readonly #byName = new Map<keyof LiveEvents, { event: LiveEvent; place: number }[]>();
  #count = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records the events of `mesh.on`, which include those of other nodes. Call it once, before the mesh starts. */
  follow(events: Pick<Listeners<MeshEvents>, "on">): void {
    for (const name of PLAIN) events.on(name, (detail) => this.add(name, detail));
    events.on("deadLetter", ({ id, target, reason }) => {
      if (reason === "poison") this.add("poison", { id, target });
    });
  }

  /** Keeps only the counts of a result, which has a row for each agent. */
  addEnd({ id, schedule, result, error }: MeshEvents["operationEnded"]): void {
    const counts = result && {
      status: result.status,
      ready: result.ready,
      selected: result.selected,
      skippedBy: result.skippedBy,
    };
    this.add("operationEnded", { id, ...defined({ schedule, result: counts, error }) });
  }

  /** Records an event that happens now. */
  add<Name extends keyof LiveEvents>(name: Name, detail: LiveEvents[Name]): void {
    const event = { name, atMs: wallNowMs(this.#clock), detail } as LiveEvent;
    const kept = getOrCreate(this.#byName, name, () => []);
    if (kept.push({ event, place: this.#count++ }) > MAX_PER_NAME) kept.shift();
    this.watchers.emit("event", event);
  }

  /** Oldest first. */
  list(): LiveEvent[] {
    const all = [...this.#byName.values()].flat();
    return all.sort((a, b) => a.place - b.place).map(({ event }) => event);
  }
}
