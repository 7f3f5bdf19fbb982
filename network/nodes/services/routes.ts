import type { MeshRoutes } from "../../../actors/operations/orchestrator/mesh-routes.ts";
import type { Log } from "../../../api/actor/ports.ts";
import type { SharedConfig } from "../../../api/mesh/node-api.ts";
import type { AvoidedRoute, Routes } from "../../../api/mesh/operation-api.ts";
import { logFailure } from "../../../platform/log-failure.ts";
import type { NodeClient } from "./node-client.ts";

type Options = Parameters<Routes["avoid"]>[1];

/**
 * The targets that traffic avoids, on all nodes. A change applies at once locally, and on other nodes when they read
 * the shared configuration. What a node avoids automatically, such as a source of corrupt data, stays local.
 */
export class DistributedRoutes implements Routes {
  readonly #local: MeshRoutes;
  readonly #nodes: NodeClient;
  readonly #log: Log;
  /** The avoided routes in the last applied configuration. */
  #applied: readonly AvoidedRoute[] = [];

  constructor(local: MeshRoutes, nodes: NodeClient, log: Log) {
    this.#local = local;
    this.#nodes = nodes;
    this.#log = log;
  }

  /** Applies the shared configuration. */
  applyConfig({ avoided }: SharedConfig): void {
    const before = this.#applied;
    this.#applied = avoided;
    for (const { target, ...options } of before)
      if (!has(avoided, target, options)) this.#local.allow(target, options);
    this.#local.adopt(avoided.filter(({ target, ...options }) => !has(before, target, options)));
  }

  avoid(target: string, options: Options = {}): void {
    this.#local.avoid(target, options);
    const sinceMs = this.list().find((route) => isSame(route, target, options))?.sinceMs ?? 0;
    this.#updateConfig((avoided) => [
      ...without(avoided, target, options),
      { target, ...options, sinceMs },
    ]);
  }

  allow(target: string, options: Options = {}): boolean {
    const allowed = this.#local.allow(target, options);
    if (has(this.#nodes.joined.config.avoided, target, options))
      this.#updateConfig((avoided) => without(avoided, target, options));
    return allowed;
  }

  readonly list: Routes["list"] = () => this.#local.list();
  readonly revoked: Routes["revoked"] = () => this.#local.revoked();

  #updateConfig(change: (avoided: readonly AvoidedRoute[]) => readonly AvoidedRoute[]): void {
    this.#nodes.joined
      .updateConfig((config) => ({ avoided: change(config.avoided) }))
      .catch(
        logFailure(this.#log, "warn", "could not publish the avoided routes to the other nodes"),
      );
  }
}

function isSame(route: AvoidedRoute, target: string, options: Options): boolean {
  return route.target === target && route.capability === options?.capability;
}

function has(routes: readonly AvoidedRoute[], target: string, options: Options): boolean {
  return routes.some((route) => isSame(route, target, options));
}

function without(
  routes: readonly AvoidedRoute[],
  target: string,
  options: Options,
): readonly AvoidedRoute[] {
  return routes.filter((route) => !isSame(route, target, options));
}
