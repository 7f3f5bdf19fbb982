/** Lists and repairs the children that run an export, on all nodes. Each call applies to the children that exist then. */
import { MAX_PARTS } from "../../actors/thread/frozen-names.ts";
import { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
import type { AgentList, AgentListFilter } from "../../base/api/mesh/inspection-api.ts";
import type { MeshServices } from "../../base/api/mesh/mesh-services.ts";
import type { RoleMatch } from "../../base/api/mesh/role-queries.ts";
import type {
  FreezeOptions,
  FreezeResult,
  ThawResult,
} from "../../base/api/services/freeze-api.ts";
import type { HealOptions, HealResult } from "../../base/api/services/heal-api.ts";
import type { RestartOptions, RestartResult } from "../../base/api/services/restart-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { thawedTogether } from "../../storage/freeze/paused-parts.ts";
import { healedTogether } from "../../supervisors/healing/heal-results.ts";

/** The children that run one export. */
export class ChildRole {
  readonly #services: MeshServices;
  readonly #name: string;
  readonly #children: readonly RoleMatch[];

  constructor(services: MeshServices, name: string, children: readonly RoleMatch[]) {
    this.#services = services;
    this.#name = name;
    this.#children = children;
  }

  /** See `Mesh.listAgents`. */
  async list({ within: _, limit = 100, ...filter }: AgentListFilter): Promise<AgentList> {
    const addresses = new Set(this.#children.map(({ address }) => address));
    const all = { ...filter, children: true, limit: Number.MAX_SAFE_INTEGER };
    const rows = await this.#services.reports.listAgents(all);
    const own = rows.filter(({ agentId }) => addresses.has(agentId)).slice(0, limit);
    return Object.assign(own, defined({ silent: rows.silent }));
  }

  /** See `Mesh.heal`. */
  async heal({ dryRun = false, onPlan }: HealOptions = {}): Promise<HealResult> {
    const down = this.#children.filter(({ isDown }) => isDown);
    const healAll = async (isPlan: boolean): Promise<HealResult> => {
      const { healer } = this.#services;
      const results = await each(down, (child) => healer.heal(child, { dryRun: isPlan }));
      return healedTogether(this.#name, results, isPlan);
    };
    const planned = await healAll(true);
    onPlan?.(planned.plan);
    return dryRun ? planned : healAll(false);
  }

  /** See `Mesh.restart`. */
  async restart(options: RestartOptions | undefined): Promise<RestartResult> {
    const { actors } = this.#services;
    const results = await each(this.#children, (child) => actors.restart(child, options));
    const failures = results.flatMap(({ failed }) => failed ?? []);
    const count = sum(failures, "count");
    return {
      restarted: sum(results, "restarted"),
      ...(count > 0 && { failed: { ...failures[0], count } }),
    };
  }

  /** Freezes each child as a separate part, unless it is frozen already. */
  async freeze(options: FreezeOptions = {}): Promise<FreezeResult> {
    const { freezer } = this.#services;
    const { length } = this.#children;
    if (length > MAX_PARTS)
      throw new InvalidOptionError("scope", this.#name, {
        problem: `${length} children run ${this.#name}, but at most ${MAX_PARTS} parts can be frozen at once; freeze the whole mesh`,
      });
    const results = await each(
      this.#children,
      (child) => freezer.freeze(child, options),
      "MESH_FROZEN",
    );
    if (results.length === 0)
      throw new MeshError(
        "MESH_FROZEN",
        `freeze: no child that runs ${this.#name} is left to freeze`,
      );
    return {
      ...results[0],
      scope: this.#name,
      agents: sum(results, "agents"),
      suspended: sum(results, "suspended"),
      barrierMs: sum(results, "barrierMs"),
      late: results.flatMap(({ late }) => late),
    };
  }

  /** Thaws the children that are frozen. */
  async thaw(): Promise<ThawResult> {
    const { freezer } = this.#services;
    const results = await each(this.#children, (child) => freezer.thaw(child), "MESH_NOT_FROZEN");
    if (results.length === 0)
      throw new MeshError("MESH_NOT_FROZEN", `thaw: no child that runs ${this.#name} is frozen`);
    return { ...thawedTogether(results, sum(results, "agents")), scope: this.#name };
  }
}

/** Acts on one child after another. A child has no result if it has ended meanwhile, or if `act` rejects with `skippedCode`. */
async function each<Result>(
  children: readonly RoleMatch[],
  act: (address: string) => Promise<Result>,
  skippedCode?: string,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const { address } of children) {
    try {
      results.push(await act(address));
    } catch (error) {
      const { code = "" } = Object(error);
      if (code !== "MESH_UNKNOWN_ACTOR" && code !== skippedCode) throw error;
    }
  }
  return results;
}

function sum<Field extends string>(all: readonly Record<Field, number>[], field: Field): number {
  return all.reduce((total, one) => total + one[field], 0);
}
