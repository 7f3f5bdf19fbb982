import { resolve } from "../../actors/cell/resolve.ts";
import type { StatusReader } from "../../actors/inspection/status.ts";
import { REQUEST_MS } from "../../actors/messaging/control-sender.ts";
import { addressIn } from "../../actors/thread/addresses.ts";
import type { InspectReply } from "../../actors/thread/control-requests.ts";
import { InvalidOptionError, MeshError, UnknownActorError } from "../../base/api/actor/errors.ts";
import type { Inspection } from "../../base/api/mesh/inspection-api.ts";
import type { BrowsedPage, BrowseQuery } from "../../base/api/named/browse.ts";
import type { HealOptions, HealResult } from "../../base/api/services/heal-api.ts";
import { BY_OPERATOR, type Incident } from "../../base/api/services/incident-api.ts";
import type { RestartOptions, RestartResult } from "../../base/api/services/restart-api.ts";
import type { CoordinatorReport, LeadReport, Roles } from "../../base/api/services/roles-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { VACANT_SLOT } from "../../base/coordination/registry/agent-state.ts";
import type { CapabilityTable } from "../../base/coordination/registry/capability.ts";
import {
  addressOf,
  expectedAgent,
  indexOfAddress,
} from "../../base/coordination/topology/address.ts";
import { clusterOf, sectorOf, type Topology } from "../../base/coordination/topology/topology.ts";
import { SerialTasks } from "../../base/platform/promises.ts";
import { selectRange } from "../../operations/orchestrator/selection.ts";
import { meshRoles } from "../mesh-roles.ts";
import type { RestartReply } from "../operator-restarts.ts";
import { policyOf } from "../policies.ts";
import { threadOfWorker } from "./diagnostics.ts";
import { type HealPorts, heal } from "./healer.ts";

/** How long `inspect` waits for the agent's worker to print its state, ms. */
const INSPECT_MS = 250;
/** How long other reads of states wait for it, ms. */
const READ_MS = 2_000;

/** The parts of the mesh that administrative actions use. */
export interface InterventionPorts extends HealPorts {
  readonly status: StatusReader;
  readonly capabilities: CapabilityTable;
  readonly isHalted: () => boolean;
  /** Throws while the mesh is frozen. */
  readonly assertNotFrozen: (what: string) => void;
}

/** An operator's actions on individual actors and workers: inspect, restart, kill and heal. */
export class AdminActions {
  readonly #ports: InterventionPorts;
  readonly roles: Roles;
  /** Heals run one at a time, because two would restart the same agents twice. */
  readonly #heals = new SerialTasks();
  #restarts = 0;

  constructor(ports: InterventionPorts) {
    this.#ports = ports;
    this.roles = meshRoles(ports.thread, ports.requests);
  }

  get topology(): Topology {
    return this.#ports.thread.view.topology;
  }

  async heal(target: string, options: HealOptions | undefined): Promise<HealResult> {
    if (options?.dryRun !== true) this.#ports.assertNotFrozen("heal");
    return this.#heals.run(() => heal(this.#ports, target, options));
  }

  /** The registry's data for an address. */
  rowsOf(address: string, incidents: readonly Incident[]): Omit<Inspection, "state"> {
    const { thread, status, capabilities } = this.#ports;
    const index = indexOfAddress(thread.view.topology, address);
    if (index < 0)
      throw new UnknownActorError(
        address,
        this.topology.tree
          ? expectedAgent(this.topology, address)
          : "an address such as sector-1/cluster-1/agent-1",
      );
    const { topology, routes } = thread.view;
    const policy = policyOf(thread.plan, topology, routes.homeOf(index));
    return { ...status.inspect(index, capabilities, incidents), policy };
  }

  async inspect(address: string, incidents: readonly Incident[]): Promise<Inspection> {
    const { thread, status, isHalted } = this.#ports;
    const rows = this.rowsOf(address, incidents);
    const { kind } = rows;
    const index = indexOfAddress(thread.view.topology, address);
    const base = { ...rows, ...this.#rolesOf(index) };
    const without = (unavailable: string): Inspection => ({ ...base, state: { unavailable } });
    if (kind !== "agent" && kind !== "spawned")
      return without(`${kind}s are run by the mesh and keep no user state`);
    if (kind === "agent" && thread.view.registry.state[index] === VACANT_SLOT)
      return { ...without("this place is vacant"), isVacant: true };
    if (isHalted()) return without("the mesh has stopped");
    const reply = await this.requestReport(index);
    if (reply === undefined)
      return without(`${status.workerOf(index)} does not answer: it is blocked or restarting`);
    const { state: value, isStored, clock, children, stashed } = reply;
    const state = { value, ...defined({ isStored }) };
    const queue = { ...base.queue, ...defined({ stashed }) };
    return { ...base, queue, state, ...defined({ clock, children }) };
  }

  /** The worker's report on an agent; undefined when it does not answer within `INSPECT_MS`. */
  async requestReport(index: number, withSenders = false): Promise<InspectReply | undefined> {
    const reply = await this.#ports.requests.ask(
      index,
      { verb: "inspect", withSenders },
      INSPECT_MS,
    );
    return reply as InspectReply | undefined;
  }

  /** See `Mesh.browse`. */
  async browse(address: string, { table, path, from }: BrowseQuery = {}): Promise<BrowsedPage> {
    const { thread, status, requests } = this.#ports;
    if (table !== undefined)
      throw new InvalidOptionError("table", table, "none: only named agents have tables");
    const row = resolve(thread, address);
    const reply = (await requests.ask(row, { verb: "browse", path, from }, READ_MS)) as
      | { readonly page?: Omit<BrowsedPage, "tables">; readonly invalid?: string }
      | undefined;
    if (reply === undefined)
      throw new MeshError(
        "MESH_NO_ANSWER",
        `${status.workerOf(row)} does not answer: it is blocked or restarting`,
      );
    if (reply.invalid !== undefined) throw new MeshError("MESH_INVALID_OPTION", reply.invalid);
    if (reply.page === undefined)
      throw new UnknownActorError(
        address,
        "an agent that is running; inspect shows why this one has no state",
      );
    return { ...reply.page, tables: [] };
  }

  /** See `Mesh.countUnsaved`. */
  async countUnsaved(address: string): Promise<number | undefined> {
    const counts = await Promise.all(
      selectRange(this.topology, address).map(async (range) => {
        const request = { verb: "count-unsaved", ...range } as const;
        const reply = await this.#ports.requests.ask(range.from, request, READ_MS);
        return (reply as { readonly unsaved: number } | undefined)?.unsaved;
      }),
    );
    return counts.every((count) => count !== undefined)
      ? counts.reduce((sum, count) => sum + count, 0)
      : undefined;
  }

  #rolesOf(index: number): { lead?: LeadReport; coordinator?: CoordinatorReport } {
    const { topology } = this.#ports.thread.view;
    if (sectorOf(topology, index) < 0) return {};
    const address = addressOf(topology, index);
    const coordinator = this.roles.coordinator(address);
    if (clusterOf(topology, index) < 0) return { coordinator };
    return { lead: this.roles.lead(address), coordinator };
  }

  /** See `Mesh.restart`. */
  async restart(address: string, options: RestartOptions = {}): Promise<RestartResult> {
    const { thread, status, requests, assertNotFrozen } = this.#ports;
    const order = restartOrder(options);
    if (options.skipChanged)
      throw new InvalidOptionError("address", address, "the name of an agent, for skipChanged");
    assertNotFrozen("restart");
    const resetId = `reset-${Math.round(thread.ports.clock.nowMs()).toString(36)}-${++this.#restarts}`;
    let restarted = 0;
    let statesReset: number | undefined;
    let failed: RestartResult["failed"];
    const unknown = new Set<string>();
    for (const range of selectRange(thread.view.topology, address)) {
      const request = { ...order, ...range, resetId };
      const reply = (await requests.ask(range.from, request, REQUEST_MS)) as
        | RestartReply
        | undefined;
      if (reply === undefined) {
        const undo = order.verb === "restart" ? `; the reset id is ${resetId}` : "";
        throw new MeshError(
          "MESH_NO_ANSWER",
          `${status.workerOf(range.from)} did not restart ${address} within 10 s${undo}`,
        );
      }
      if (reply.isUnknown) unknown.add(status.workerOf(range.from));
      restarted += reply.restarted;
      if (reply.failed !== undefined) {
        const { agent, error, count } = reply.failed;
        const first = failed ?? { address: addressIn(thread.view, agent), error, count: 0 };
        failed = { ...first, count: first.count + count };
      }
      if (reply.statesReset !== undefined) statesReset = (statesReset ?? 0) + reply.statesReset;
    }
    if (unknown.size > 0) {
      throw new MeshError(
        "MESH_NO_RESET",
        `restore: no states of ${JSON.stringify(options.restore)} are kept on ${[...unknown].join(", ")}: ` +
          `the id is wrong, or the copies are gone. ${restarted} states were restored; use a backup for the rest`,
      );
    }
    return {
      restarted: restarted - (failed?.count ?? 0),
      ...(failed && { failed }),
      ...(statesReset !== undefined && { statesReset }),
      ...((statesReset ?? 0) > 0 && { resetId }),
      ...(order.verb === "undo-restart" && { statesRestored: restarted }),
    };
  }

  async kill(target: string): Promise<void> {
    const { thread, status, pool, requests, assertNotFrozen } = this.#ports;
    const worker = threadOfWorker(target, thread.plan.threads);
    if (worker !== undefined) return pool.kill(worker, BY_OPERATOR);
    assertNotFrozen("kill");
    const index = this.#holderOf(target) ?? resolve(thread, target);
    if (thread.view.registry.state[index] === VACANT_SLOT)
      throw new UnknownActorError(target, "an agent: this slot is vacant");
    const reply = await requests.ask(index, { verb: "kill" }, REQUEST_MS);
    if (reply === undefined)
      throw new MeshError(
        "MESH_NO_ANSWER",
        `${status.workerOf(index)} did not answer; kill the worker instead`,
      );
  }

  /** Index of a lead or coordinator by the address of its cluster or sector; undefined for any other address. */
  #holderOf(address: string): number | undefined {
    const { topology } = this.#ports.thread.view;
    const index = indexOfAddress(topology, address);
    return index >= topology.leadBase && index < topology.orchestrator ? index : undefined;
  }
}

/** What the options of a restart ask for. */
export type RestartOrder =
  | { readonly verb: "restart" | "restart-keeping-state" }
  | { readonly verb: "undo-restart"; readonly restore: string };

/** Throws InvalidOptionError for options that exclude each other. */
export function restartOrder({ keepState, restore, skipChanged }: RestartOptions): RestartOrder {
  if (skipChanged !== undefined && restore === undefined)
    throw new InvalidOptionError(
      "skipChanged",
      skipChanged,
      "true or false, together with restore",
    );
  if (restore === undefined)
    return { verb: keepState === false ? "restart" : "restart-keeping-state" };
  if (keepState !== undefined)
    throw new InvalidOptionError("keepState", keepState, "either keepState or restore, not both");
  return { verb: "undo-restart", restore };
}
