import { findChild, resolveName } from "../../actors/inspection/resolver.ts";
import { MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { ActorAccess } from "../../base/api/mesh/mesh-services.ts";
import { withNames } from "../../features/named/admin/named-access.ts";
import type { NamedClient } from "../../features/named/client.ts";
import type { LocalDevices } from "../../features/network/devices/hub/hub.ts";
import type { LocalServices } from "../../features/network/nodes/node-layer.ts";
import { readWhy } from "../../supervisors/healing/why.ts";
import { withdrawConsents } from "./approvals.ts";
import type { MainServices } from "./main-services.ts";

/** The services of this node alone. A single-node mesh uses them directly, and the node layer builds on them. */
export function localServices(
  main: MainServices,
  client?: NamedClient,
  devices?: LocalDevices,
): Omit<LocalServices, "reloads"> {
  const { conflicts, guards, adminActions, incidents, ingress, operations } = main;
  const { thread, view } = main.dispatcher;
  // Another node passes on a child's path as it is.
  const own = (name: string): string => {
    try {
      return resolveName(view, name);
    } catch (error) {
      // The stop may have ended the child.
      throw main.isRunning ? error : new MeshStoppedError();
    }
  };
  const rows: ActorAccess = {
    tell: (target, message, options) => main.tell(target, message, options),
    ask: (target, message, options) => ingress.ask(target, message, options),
    inspect: async (name) => adminActions.inspect(own(name), incidents.of(own(name))),
    why: async (name) => readWhy(thread, main.statusReader, adminActions, own(name)),
    restart: async (name, options) => adminActions.restart(own(name), options),
    kill: (target) => adminActions.kill(target),
  };
  return {
    conflicts: conflicts.conflicts,
    quarantine: conflicts.quarantine,
    inbox: conflicts.inbox,
    storedInbox: {
      storeNode: () => conflicts.storeStatus().node,
      hasNotes: (node, openOnly) => conflicts.inbox.hasNotes(node, openOnly),
      async serve(writers) {
        const added = await conflicts.inbox.serve(writers);
        await withdrawConsents(conflicts.inbox, added);
        return added;
      },
    },
    circuits: guards.circuits,
    threats: guards.threats,
    roles: adminActions.roles,
    scale: main.scale,
    delegate: (task, options) => ingress.delegate(task, options),
    tasks: operations.tasks,
    operations: operations.open,
    deadLetters: main.deadLetterStore,
    route: main.route,
    traces: { ...operations.traces, of: async (target) => operations.traces.of(own(target)) },
    actors:
      client === undefined
        ? rows
        : withNames({
            view,
            client,
            devices,
            rows,
            status: main.statusReader,
            incidentsOf: (address) => incidents.of(address),
            assertNotFrozen: (what) => main.freezer.assertNotFrozen(what),
          }),
    names: {
      resolveName: async (name) => own(name),
      addressOfChild: (address) => address,
      findChild: async (name) => findChild(view, name),
      browse: async (name, query) => adminActions.browse(own(name), query),
    },
    reports: {
      kpis: () => main.kpis(),
      incidents: () => incidents.list(),
      listAgents: async (filter = {}) => main.reader.list(filter),
      meshStatus: (local) => local,
    },
    freezer: main.freezer,
    healer: { heal: async (target = "auto", options) => adminActions.heal(own(target), options) },
    events: main.listeners,
    admin: adminActions,
    agentRows: main.reader,
    ensureServiceRows: async () => devices?.ensureServiceRows(),
    modes: guards.modes,
    incidents,
    scores: operations.scores,
    past: operations.past,
    gathers: main.gathers,
    agenda: operations.agenda,
    entrance: operations.entrance,
    unfinished: operations.unfinished,
    sharedCut: main.sharedCut,
    hasSharedStore: () => conflicts.storeStatus().kind === "postgres",
    state: () => main.state,
    status: () => main.status(),
    conflictsLastHour: (status) => main.conflictsLastHour(status),
  };
}
