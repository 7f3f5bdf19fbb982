import { UnknownActorError } from "../../../../base/api/actor/errors.ts";
import type { Log } from "../../../../base/api/actor/ports.ts";
import type { SharedConfig } from "../../../../base/api/mesh/node-api.ts";
import type { AvoidedRoute, Routes } from "../../../../base/api/mesh/operation-api.ts";
import {
  childAddressOn,
  parseChildAddress,
} from "../../../../base/coordination/topology/child-address.ts";
import type { Topology } from "../../../../base/coordination/topology/topology.ts";
import { logFailure } from "../../../../base/platform/log-failure.ts";
import { SerialTasks } from "../../../../base/platform/promises.ts";
import { type MeshRoutes, routeKeyOf } from "../../../../operations/orchestrator/mesh-routes.ts";
import type { NodeClient } from "./node-client.ts";
import { remoteChildAt } from "./remote-children.ts";

type Options = Parameters<Routes["avoid"]>[1];

/** Routes that follow the shared configuration. */
export interface DistributedRoutes extends Routes {
  /** Applies the shared configuration. While this node starts, the routes of children under its name are an earlier process's. */
  applyConfig(config: SharedConfig, isStarting: boolean): void;
  /** Writes this node's changes that the shared configuration lacks. Never rejects; call it again about once a second. */
  publish(): Promise<void>;
}

/**
 * The targets that traffic avoids, on all nodes. A change applies at once locally, and on other nodes when they read
 * the shared configuration. What a node avoids automatically, such as a source of corrupt data, stays local.
 *
 * The shared configuration has a child's route under its node's name, and only that node applies it. That node also
 * removes the route when the child has ended.
 */
export function distributedRoutes(
  local: MeshRoutes,
  nodes: NodeClient,
  topology: Topology,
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
      const others = routesIn(config).filter(
        (route) => !changes.has(routeKeyOf(route)) && !isOfLostChild(route),
      );
      return routesConfig([...others, ...[...changes.values()].flatMap((route) => route ?? [])]);
    });
    for (const [key, route] of changes) if (unpublished.get(key) === route) unpublished.delete(key);
  }

  /** Notes the shared routes of this node's children that have ended. */
  function noteEndedChildren(): void {
    const own = [...applied].filter(
      ([key, { target }]) =>
        parseChildAddress(topology, target)?.node === nodes.name && !unpublished.has(key),
    );
    if (own.length === 0) return;
    const kept = new Set(local.places().map(({ target }) => childAddressOn(nodes.name, target)));
    for (const [key, { target }] of own) if (!kept.has(target)) unpublished.set(key, undefined);
  }

  function publish(): Promise<void> {
    noteEndedChildren();
    const text = "could not publish the routes to the other nodes yet";
    return writes.run(write).catch(logFailure(log, "warn", text));
  }

  function onChange(key: string, route: AvoidedRoute | undefined): void {
    unpublished.set(key, route);
    void publish();
  }

  function onLocalChange(key: Pick<AvoidedRoute, "target" | "capability">): void {
    const isSame = (route: AvoidedRoute): boolean =>
      !route.conflictId && routeKeyOf(route) === routeKeyOf(key);
    const target = childAddressOn(nodes.name, key.target);
    const route = local.list().find(isSame);
    onChange(routeKeyOf({ ...key, target }), route && { ...route, target });
  }

  /** The target of a shared route as this node's table has it; undefined for another node's child. */
  function localTarget(target: string): string | undefined {
    const child = parseChildAddress(topology, target);
    if (child === undefined) return target;
    return child.node === nodes.name ? child.address : undefined;
  }

  /** Children end with their node. */
  function isOfLostChild({ target }: AvoidedRoute): boolean {
    const child = parseChildAddress(topology, target);
    return child !== undefined && ![nodes.name, ...nodes.others].includes(child.node ?? "");
  }

  function remoteChildRoutes(): AvoidedRoute[] {
    return [...new Map([...applied, ...unpublished]).values()].flatMap((route) =>
      route && remoteChildAt(nodes, topology, route.target) && !isOfLostChild(route) ? route : [],
    );
  }

  return {
    applyConfig(config: SharedConfig, isStarting: boolean): void {
      const before = applied;
      applied = new Map(routesIn(config).map((route) => [routeKeyOf(route), route]));
      for (const [key, route] of [...before, ...applied]) {
        if (before.has(key) === applied.has(key) || unpublished.has(key)) continue;
        const target = localTarget(route.target);
        if (target === undefined) continue;
        if (!applied.has(key)) local.allow(target, route);
        else if (parseChildAddress(topology, target) === undefined) local.adopt([route]);
        else if (!isStarting) local.adoptForChild({ ...route, target });
      }
    },

    avoid(target: string, options: Options = {}): void {
      const child = remoteChildAt(nodes, topology, target);
      if (child === undefined) {
        local.avoid(target, options);
        onLocalChange({ target, ...options });
        return;
      }
      if (!nodes.others.includes(child.node))
        throw new UnknownActorError(target, "a child of a live node");
      const route = local.routeAround(child.address, options);
      onChange(routeKeyOf({ target }), { ...route, target });
    },

    allow(target: string, options: Options = {}): boolean {
      if (remoteChildAt(nodes, topology, target) === undefined) {
        const allowed = local.allow(target, options);
        if (allowed) onLocalChange({ target, ...options });
        return allowed;
      }
      const key = routeKeyOf({ target, ...options });
      const allowed = remoteChildRoutes().some((route) => routeKeyOf(route) === key);
      if (allowed) onChange(key, undefined);
      return allowed;
    },

    publish,
    list: () => [...local.list(), ...remoteChildRoutes()],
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
