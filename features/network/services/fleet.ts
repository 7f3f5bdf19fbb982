import { isDeepStrictEqual } from "node:util";
import type {
  ProbedHealth,
  ServiceRepair,
  ServiceWatch,
} from "../../../actors/inspection/service-watch.ts";
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import type { ListedAgent } from "../../../base/api/mesh/inspection-api.ts";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import type { RemoteKind } from "../../../base/api/named/devices.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import type {
  EngineStatus,
  MemberChanges,
  OutageQuery,
  ServiceOutage,
  ServiceState,
} from "../../../base/api/named/services.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import { describeRestartEnd } from "../../../base/coordination/registry/agent-health.ts";
import { wallNowMs, wallOffsetMs } from "../../../base/platform/clock.ts";
import { retentionDateMs } from "../../../base/platform/dates.ts";
import { Semaphore } from "../../../base/platform/http/semaphore.ts";
import { pauseOn } from "../../../base/platform/promises.ts";
import { runCommand } from "../../../base/platform/run-command.ts";
import type { LocalDevices } from "../devices/hub/hub.ts";
import type { KeyRecords } from "../devices/key-records.ts";
import { ServiceBridge, type ServiceBridgePorts } from "./bridge.ts";
import { ContainerBridge } from "./container-bridge.ts";
import type { Trouble } from "./kind-supervisor.ts";
import type { MemberSource } from "./member-source.ts";
import { readMembers } from "./options.ts";
import { listOutages } from "./outage-history.ts";
import { MAX_COMMAND_MS } from "./restart-policy.ts";
import { SupervisedService } from "./supervised-service.ts";

/** Restart commands that one node runs at once. */
const MAX_COMMANDS = 2;
/** After its command, `heal` waits for a service for its `startupMs` and two heartbeats, but at most this long, ms. */
const MAX_HEAL_WAIT_MS = 30_000;
const HEAL_POLL_MS = 100;
/** How often the records of removed members are revisited, ms. Containers come and go without a restart of the mesh. */
const RETIRE_MS = 86_400_000;
const UNPROBED = {
  state: "unknown",
  failure: undefined,
  failingSinceMs: 0,
  remedy: "none",
  bootingSinceMs: undefined,
} as const;

/** What the mesh around the services provides. */
export interface FleetSurroundings
  extends Pick<
    ServiceBridgePorts,
    "log" | "alerts" | "isUnderMaintenance" | "recovered" | "isRestored"
  > {
  /** Only on several nodes. */
  readonly listAgents: Mesh["listAgents"] | undefined;
}

/** The dependencies of {@link ServiceFleet}. */
export interface FleetPorts
  extends FleetSurroundings,
    Pick<ServiceBridgePorts, "clock" | "later" | "tags"> {
  readonly records: KeyRecords;
}

/** The services and containers of all kinds, on one node. */
export class ServiceFleet implements ServiceWatch {
  /** By kind. */
  readonly bridges: Map<string, MemberSource> = new Map();
  readonly #hub: LocalDevices;
  readonly #records: KeyRecords;
  readonly #ports: Omit<ServiceBridgePorts, "troubleElsewhere">;
  #cancelRetire: (() => void) | undefined;
  #isStopped = false;

  constructor(hub: LocalDevices, ports: FleetPorts) {
    const { records, clock, later, listAgents } = ports;
    const stopped = new AbortController();
    const { signal } = stopped;
    this.#hub = hub;
    this.#records = records;
    this.#ports = {
      ...ports,
      readSent: (name) => records.sent(name),
      readOutages: (name) => records.outages(name),
      wallMs: () => wallNowMs(clock),
      retentionDateMs: (retentionMs) => retentionDateMs(clock, retentionMs),
      warn: (fields, text) => void (signal.aborted || hub.warn(fields, text)),
      commands: new Semaphore(MAX_COMMANDS),
      run: (command) => runCommand(command, { timeoutMs: MAX_COMMAND_MS, signal, later }),
    };
    hub.onStop(() => {
      this.#isStopped = true;
      this.#cancelRetire?.();
      stopped.abort("the mesh stopped");
    });
    for (const kind of hub.kinds.values()) {
      if (kind.docker !== undefined)
        this.bridges.set(
          kind.name,
          new ContainerBridge(hub, kind, { ...this.#ports, troubleElsewhere: undefined }),
        );
      if (kind.http === undefined) continue;
      const filter = { within: `${kind.name}:*`, limit: Number.MAX_SAFE_INTEGER };
      const troubleElsewhere =
        listAgents && (async () => this.#troubleElsewhere(await listAgents(filter)));
      this.bridges.set(
        kind.name,
        new ServiceBridge(hub, kind, { ...this.#ports, troubleElsewhere }),
      );
    }
  }

  /** See `Services.states`. */
  states(): Map<string, ServiceState> {
    const all = [...this.bridges.values()].flatMap(({ supervisor }) => [...supervisor.services]);
    return new Map(all.map(([name, { health }]) => [name, health.state]));
  }

  /** See `Services.engines`. */
  engines(): EngineStatus[] {
    return [...this.bridges.values()].flatMap((each) =>
      each instanceof ContainerBridge ? each.status() : [],
    );
  }

  /** See `Services.outages`. */
  outages(query: OutageQuery): Promise<ServiceOutage[]> {
    return listOutages({ ...this.#ports, records: this.#records, bridges: this.bridges }, query);
  }

  /**
   * Ends the outages and alerts of members that were removed while the mesh was stopped, and deletes their records once
   * those are too old. Call it once the members are known. Never rejects.
   */
  async retireRemovedMembers(): Promise<void> {
    if (this.#isStopped) return;
    this.#cancelRetire = this.#ports.later(RETIRE_MS, () => void this.retireRemovedMembers());
    const settings = { restart: undefined, startupMs: 0 };
    try {
      for (const [kind, bridge] of this.bridges)
        for (const name of await this.#records.withOutages(kind))
          if (!bridge.enrolment.valid.has(name) && this.#hub.isHere(name))
            await new SupervisedService(name, settings, UNPROBED, this.#ports).remove();
    } catch (error) {
      const fields = { error: thrownMessage(error, 500) };
      this.#ports.warn(fields, "the outages of removed services stay open for another day");
    }
  }

  /** Throws InvalidOptionError unless `next` differs from the running kinds only in what a reload can change. */
  checkReload(
    next: readonly Omit<RemoteKind, "joinToken">[],
    capabilities: readonly string[],
  ): void {
    const { kinds } = this.#hub;
    const restart = "because that change requires a restart of the mesh";
    const [running, given] = [[...kinds.keys()], next.map(({ name }) => name)];
    if (!isDeepStrictEqual(running.toSorted(), given.toSorted()))
      throw new InvalidOptionError(
        "remoteKinds",
        given.join(", "),
        `the kinds ${running.join(", ")}, ${restart}`,
      );
    for (const kind of next) {
      const at = `remoteKinds.${kind.name}`;
      const field = fixedFieldThatDiffers(kinds.get(kind.name) as RemoteKind, kind);
      if (field !== undefined)
        throw new InvalidOptionError(at, field, `no change of ${field}, ${restart}`);
      for (const member of readMembers(kind.name, kind)) {
        const added = member.capabilities.find((name) => !capabilities.includes(name));
        if (added !== undefined)
          throw new InvalidOptionError(
            `${at}.http.members.${member.key}.capabilities`,
            added,
            `no new capability, ${restart}`,
          );
      }
    }
  }

  /** Switches to the members that the hub's kinds now have. Resolves when those that answer promptly are up. */
  async reload(): Promise<MemberChanges> {
    const all = await Promise.all(
      Array.from(this.bridges, async ([name, bridge]) => {
        if (!(bridge instanceof ServiceBridge)) return { added: [], changed: [], removed: [] };
        const changes = bridge.setMembers(
          readMembers(name, this.#hub.kinds.get(name) as RemoteKind),
        );
        await bridge.opened([...changes.added, ...changes.changed]);
        return changes;
      }),
    );
    return {
      added: all.flatMap(({ added }) => added),
      changed: all.flatMap(({ changed }) => changed),
      removed: all.flatMap(({ removed }) => removed),
    };
  }

  healthOf(name: string): ProbedHealth | undefined {
    const bridge = this.bridges.get(kindOfName(name));
    if (bridge === undefined) return undefined;
    const { log, lastRestart, health } = bridge.supervisor.services.get(name) ?? {};
    const { state, failure } = health ?? {};
    const open = state === "down" ? log?.open : undefined;
    return {
      isDown: state === "down",
      ...bridge.remarksOn(name),
      ...defined({ lastRestart }),
      ...(state === "up" && failure !== undefined && { isSuspect: true }),
      ...(open && { downSinceMs: open.startMs - wallOffsetMs(this.#ports.clock) }),
      ...(open?.isGivenUp && { isGivenUp: true }),
      ...(bridge.supervisor.withholdsRestarts &&
        this.isRestartable(name) && { isRestartWithheld: true }),
    };
  }

  *notDown(): Iterable<string> {
    for (const bridge of this.bridges.values())
      for (const name of bridge.enrolment.valid)
        if (bridge.supervisor.services.get(name)?.health.state !== "down") yield name;
  }

  isRestartable(name: string): boolean {
    return (
      this.bridges.get(kindOfName(name))?.supervisor.services.get(name)?.isRestartable === true
    );
  }

  async restart(name: string): Promise<ServiceRepair> {
    const { clock, later } = this.#ports;
    const bridge = this.bridges.get(kindOfName(name));
    const service = bridge?.supervisor.services.get(name);
    if (bridge === undefined || service === undefined) return { hasRun: false };
    if (service.member.restart && service.health.remedy === "none" && !service.restarting)
      return {
        hasRun: false,
        problem: "is unreachable, and was not restarted, because that would not help now",
      };
    const end = service.isRestartable ? await bridge.supervisor.restartNow(service) : undefined;
    if (end === undefined) return { hasRun: false };
    if (end.exitCode !== 0)
      return {
        hasRun: false,
        problem: `is still down, and its restart command failed (${describeRestartEnd(end)}; see logs)`,
      };
    const waitMs = Math.min(MAX_HEAL_WAIT_MS, service.member.startupMs + 2 * this.#hub.heartbeatMs);
    const endMs = clock.nowMs() + waitMs;
    const isWatched = (): boolean => !this.#isStopped && bridge.supervisor.services.has(name);
    while (isWatched() && !bridge.isInUse(name) && clock.nowMs() < endMs)
      await pauseOn(later, HEAL_POLL_MS);
    if (bridge.isInUse(name)) return { hasRun: true };
    return {
      hasRun: true,
      problem: `was restarted, but is not up after ${Math.round(waitMs / 1000)} s`,
    };
  }

  #troubleElsewhere(rows: readonly ListedAgent[]): Trouble {
    const others = rows.filter(
      ({ agentId, isAvoided }) => !isAvoided && !this.#hub.isHere(agentId),
    );
    const down = others.filter(({ downReason }) => downReason === "unreachable").length;
    return { down, failing: down + others.filter(({ isSuspect }) => isSuspect).length };
  }
}

/** The first option of a kind, other than its members and their settings, that is not as before. */
function fixedFieldThatDiffers(
  running: RemoteKind,
  next: Omit<RemoteKind, "joinToken">,
): string | undefined {
  if ((running.http === undefined) !== (next.http === undefined)) return "http";
  const [before, after] = [Object(running), Object(next)];
  // The running kind has a generated join token if it was given none.
  return Object.keys({ ...before, ...after }).find(
    (field) =>
      field !== "http" &&
      !(field === "joinToken" && after.joinToken === undefined) &&
      !isDeepStrictEqual(before[field], after[field]),
  );
}
