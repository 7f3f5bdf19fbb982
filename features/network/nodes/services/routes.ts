import type { Log } from "../../../../base/api/actor/ports.ts";
import type { SharedConfig } from "../../../../base/api/mesh/node-api.ts";
import type { AvoidedRoute, Routes } from "../../../../base/api/mesh/operation-api.ts";
import { logFailure } from "../../../../base/platform/log-failure.ts";
import { SerialTasks } from "../../../../base/platform/promises.ts";
import { type MeshRoutes, routeKeyOf } from "../../../../operations/orchestrator/mesh-routes.ts";
import type { NodeClient } from "./node-client.ts";

type Options = Parameters<Routes["avoid"]>[1];

/** Routes that follow the shared configuration. */
export interface DistributedRoutes extends Routes {
  /** Applies the shared configuration. */
  applyConfig(config: SharedConfig): void;
  /** Writes this node's changes that the shared configuration lacks. Never rejects; call it again about once a second. */
  publish(): Promise<void>;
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
  /** By key: the avoided routes in the last applied configuration. */
  let applied = new Map<string, AvoidedRoute>();
  /** By key: this node's changes that are not stored yet. Undefined is a route that was allowed. */
  const unpublished = new Map<string, AvoidedRoute | undefined>();
  const writes = new SerialTasks();

  async function write(): Promise<void> {
    const changes = new Map(unpublished);
    if (changes.size === 0) return;
    await nodes.joined.updateConfig((config) => {
      const others = routesIn(config).filter((route) => !changes.has(routeKeyOf(route)));
      return routesConfig([...others, ...[...changes.values()].flatMap((route) => route ?? [])]);
    });
    for (const [key, route] of changes) if (unpublished.get(key) === route) unpublished.delete(key);
  }

  function publish(): Promise<void> {
    const text = "could not publish the routes to the other nodes yet";
    return writes.run(write).catch(logFailure(log, "warn", text));
  }

  function onChange(key: string): void {
    const isSame = (route: AvoidedRoute): boolean => !route.conflictId && routeKeyOf(route) === key;
    unpublished.set(key, local.list().find(isSame));
    void publish();
  }

  return {
    applyConfig(config: SharedConfig): void {
      const before = applied;
      applied = new Map(routesIn(config).map((route) => [routeKeyOf(route), route]));
      for (const [key, { target, ...options }] of before)
        if (!applied.has(key) && !unpublished.has(key)) local.allow(target, options);
      for (const [key, route] of applied)
        if (!before.has(key) && !unpublished.has(key)) local.adopt([route]);
    },

    avoid(target: string, options: Options = {}): void {
      local.avoid(target, options);
      onChange(routeKeyOf({ target, ...options }));
    },

    allow(target: string, options: Options = {}): boolean {
      const allowed = local.allow(target, options);
      if (allowed) onChange(routeKeyOf({ target, ...options }));
      return allowed;
    },

    publish,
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
