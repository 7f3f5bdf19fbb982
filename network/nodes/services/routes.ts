import type { MeshRoutes } from "../../../actors/operations/orchestrator/mesh-routes.ts";
import type { Log } from "../../../api/actor/ports.ts";
import type { SharedConfig } from "../../../api/mesh/node-api.ts";
import type { AvoidedRoute, Routes } from "../../../api/mesh/operation-api.ts";
import { logFailure } from "../../../platform/log-failure.ts";
import type { NodeClient } from "./node-client.ts";

type Options = Parameters<Routes["avoid"]>[1];

/** Routes that follow the shared configuration. */
export interface DistributedRoutes extends Routes {
  /** Applies the shared configuration. */
  applyConfig(config: SharedConfig): void;
}

/**
 * The targets that traffic avoids, on all nodes. A change applies at once locally, and on other nodes when they read
 * the shared configuration. What a node avoids automatically, such as a source of corrupt data, stays local.
 */
export function distributedRoutes(
  local: MeshRoutes,
  nodes: NodeClient,
  log: Log,
): DistributedRoutes {
  /** The avoided routes in the last applied configuration. */
  let applied: readonly AvoidedRoute[] = [];

  function updateConfig(
    change: (avoided: readonly AvoidedRoute[]) => readonly AvoidedRoute[],
  ): void {
    nodes.joined
      .updateConfig((config) => routesConfig(change(routesIn(config))))
      .catch(logFailure(log, "warn", "could not publish the avoided routes to the other nodes"));
  }

  return {
    applyConfig(config: SharedConfig): void {
      const avoided = routesIn(config);
      const before = applied;
      applied = avoided;
      for (const { target, ...options } of before)
        if (!has(avoided, target, options)) local.allow(target, options);
      local.adopt(avoided.filter(({ target, ...options }) => !has(before, target, options)));
    },

    avoid(target: string, options: Options = {}): void {
      local.avoid(target, options);
      const sinceMs = local.list().find((route) => isSame(route, target, options))?.sinceMs ?? 0;
      updateConfig((avoided) => [
        ...without(avoided, target, options),
        { target, ...options, sinceMs },
      ]);
    },

    allow(target: string, options: Options = {}): boolean {
      const allowed = local.allow(target, options);
      if (has(routesIn(nodes.joined.config), target, options))
        updateConfig((avoided) => without(avoided, target, options));
      return allowed;
    },

    list: () => local.list(),
    revoked: () => local.revoked(),
  };
}

/** The members of the shared configuration that hold these routes. */
export function routesConfig(
  routes: readonly AvoidedRoute[],
): Required<Pick<SharedConfig, "avoided" | "avoidedNames">> {
  return {
    avoided: routes.filter(({ target }) => !target.includes(":")),
    avoidedNames: routes.filter(({ target }) => target.includes(":")),
  };
}

function routesIn({ avoided, avoidedNames = [] }: SharedConfig): readonly AvoidedRoute[] {
  return [...avoided, ...avoidedNames];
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
