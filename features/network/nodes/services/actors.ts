import { incidentsBelow } from "../../../../actors/inspection/incidents.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import { WaitingReceipt } from "../../../../base/api/actor/receipt.ts";
import { dataOf, isRefusal, RefusalError, reasonOf } from "../../../../base/api/actor/refusal.ts";
import type { Answer } from "../../../../base/api/actor/result.ts";
import type { ActorAccess } from "../../../../base/api/mesh/mesh-services.ts";
import { keyOfName } from "../../../../base/api/named/name.ts";
import type { RestartOptions, RestartResult } from "../../../../base/api/services/restart-api.ts";
import type { Roles } from "../../../../base/api/services/roles-api.ts";
import { childAddressOn } from "../../../../base/coordination/topology/child-address.ts";
import type { Gossip } from "../gateway/gossip.ts";
import type { Result } from "./calls.ts";
import type { LocalServices } from "./local-services.ts";
import type { NodeClient } from "./node-client.ts";
import { type RemoteActor, remoteChildAt, remoteChildNamed } from "./remote-children.ts";

/** Default ask timeout, and the extra time allowed for the call to a child's node, ms. */
const ASK_MS = 5_000;
const GRACE_MS = 1_000;
/** Timeout for a remote inspection, ms. A node answers within two seconds even if the agent's worker hangs. */
const INSPECT_MS = 3_000;

/** The address of a worker, as seen from another node. */
const REMOTE_WORKER = /^([^/:]+)\/(worker-\d+)$/;

/**
 * Reaches actors and workers on any node.
 *
 * Messages to agents need nothing here, because the gateway carries them. Only a sector's host knows its turns,
 * counters, roles and workers, so inspections go there. If the host does not answer, its last gossip is used.
 *
 * A child lives on its parent's node and is numbered per node, so other nodes address it with the node's name, as in
 * `two/spawned-3`. A ref to a child is not valid on another node. A child's messages to other nodes are sent in the
 * name, and with the rights, of the agent that it descends from.
 */
export function distributedActors(
  { actors, admin }: LocalServices,
  nodes: NodeClient,
  gossip: Gossip,
): ActorAccess {
  nodes.handle({
    inspect: (address) => admin.inspect(address, []),
    why: (address) => actors.why(address),
    kill: (worker) => actors.kill(worker),
    "child.ask": (address, message, options) =>
      (actors.ask(address, message, options) as Promise<Answer>).catch((error: unknown) => {
        // Return the refusal as a value, because an error loses its class between nodes.
        if (isRefusal(error)) return { refusal: reasonOf(error) };
        throw error;
      }),
    "child.tell": (address, message, options) =>
      actors.tell(address, message, options) as PromiseLike<Result<"child.tell">>,
    "child.inspect": (address) => actors.inspect(address),
    "child.restart": (address, options) => actors.restart(address, options),
    "child.kill": (address) => actors.kill(address),
  });

  /**
   * Locates a child or a named agent that is on another node; undefined for a local one. `kind:*` always counts as
   * local.
   */
  function remoteActor(address: string): RemoteActor | undefined {
    if (!address.includes(":")) return remoteChildNamed(nodes, admin.topology, address);
    const node = keyOfName(address) === "*" ? undefined : nodes.remoteHostOf(address);
    return node === undefined ? undefined : { node, address };
  }

  function restartOn(
    node: string | undefined,
    address: string,
    options: RestartOptions,
  ): Promise<RestartResult> {
    return nodes.askOwner(node, "child.restart", [address, options]);
  }

  return {
    ask(target, message, options) {
      options?.signal?.throwIfAborted();
      const child = remoteChildAt(nodes, admin.topology, target);
      if (child === undefined) return actors.ask(target, message, options);
      const { signal: _, ...rest } = options ?? {};
      const timeoutMs = (rest.timeoutMs ?? ASK_MS) + GRACE_MS;
      return nodes
        .ask(child.node, "child.ask", [child.address, message, rest], timeoutMs)
        .then((outcome) => {
          if (!("refusal" in outcome)) return outcome;
          const { refusal } = outcome;
          throw new RefusalError(refusal.code, refusal.message, String(target), dataOf(refusal));
        });
    },

    tell(target, message, options) {
      const child = remoteChildAt(nodes, admin.topology, target);
      if (child === undefined) return actors.tell(target, message, options);
      const receipt = new WaitingReceipt();
      nodes.ask(child.node, "child.tell", [child.address, message, options ?? {}]).then(
        (status) => receipt.settle(status),
        (error) => receipt.fail(error),
      );
      return receipt;
    },

    restart(address, options = {}) {
      const child = remoteActor(address);
      const result = restartOn(child?.node, child?.address ?? address, options);
      if (options.restore === undefined || !address.includes(":")) return result;
      // The export is on the node that made the reset, which may no longer run the agent.
      return result.catch(async (error) => {
        if (error.code !== "MESH_NO_RESET") throw error;
        for (const node of [nodes.name, ...nodes.others]) {
          if (node === (child?.node ?? nodes.name)) continue;
          try {
            return await restartOn(node, address, options);
          } catch (other) {
            if (Object(other).code !== "MESH_NO_RESET") throw other;
          }
        }
        throw error;
      });
    },

    kill(target) {
      const child = remoteActor(target);
      if (child !== undefined) return nodes.ask(child.node, "child.kill", [child.address]);
      const [, node, worker] = REMOTE_WORKER.exec(target) ?? [];
      return node === undefined ? actors.kill(target) : nodes.ask(node, "kill", [worker]);
    },

    async inspect(address) {
      const child = remoteActor(address);
      if (child !== undefined) {
        const inspection = await nodes.ask(child.node, "child.inspect", [child.address]);
        return seenFromHere(child.node, inspection);
      }
      const host = nodes.remoteHostOf(address);
      if (host === undefined && address !== "orchestrator") return actors.inspect(address);
      const incidents = incidentsBelow(admin.topology, address, gossip.incidents());
      if (host === undefined) return { ...(await actors.inspect(address)), incidents };
      // Use the local rows, which include the latency to that node and use this node's clock.
      const local = admin.rowsOf(address, incidents);
      const remote = await nodes.ask(host, "inspect", [address], INSPECT_MS).catch(ifSilent);
      if (remote === undefined)
        return { ...local, state: { unavailable: `node ${host} does not answer` } };
      const { impedance, cluster, sector } = local;
      const { worker, coordinator } = remote;
      return {
        ...remote,
        impedance,
        incidents: local.incidents,
        worker: `${host}/${worker}`,
        ...(cluster && { cluster }),
        ...(sector && { sector }),
        ...(coordinator && {
          coordinator: {
            ...coordinator,
            heldBy: `${host}/${coordinator.heldBy}`,
            home: `${host}/${coordinator.home}`,
            backup: `${host}/${coordinator.backup}`,
          },
        }),
      };
    },

    async why(given) {
      const child = remoteChildNamed(nodes, admin.topology, given);
      const address = child?.address ?? given;
      const host = child?.node ?? nodes.remoteHostOf(address);
      if (host === undefined) return actors.why(address);
      const asked = nodes.ask(host, "why", [address], INSPECT_MS);
      // Do not fall back to local data for a named agent. Gossip carries no agent names, so this node would wrongly
      // report the agent as unloaded or missing.
      const remote = await (address.includes(":") || child ? asked : asked.catch(ifSilent));
      return remote ? seenFromHere(host, remote) : actors.why(address);
    },
  };
}

/** The roles in this node's sectors. Throws MESH_OTHER_NODE for remote sectors; use `inspect` for those. */
export function localRoles(roles: Roles, nodes: NodeClient): Roles {
  const checked = (address: string): string => {
    const host = nodes.remoteHostOf(address);
    if (host === undefined) return address;
    throw new MeshError(
      "MESH_OTHER_NODE",
      `roles: ${address} is run by node ${host}: call it on that node, or use inspect`,
    );
  };
  return {
    lead: (address) => roles.lead(checked(address)),
    coordinator: (address) => roles.coordinator(checked(address)),
    giveUp: (cluster) => roles.giveUp(cluster),
  };
}

/** Another node's report, with its worker and its child as this node names them. */
function seenFromHere<Report extends { readonly address: string; readonly worker: string }>(
  node: string,
  report: Report,
): Report {
  const { address, worker } = report;
  return { ...report, address: childAddressOn(node, address), worker: `${node}/${worker}` };
}

/** Turns a node's silence into `undefined`, and rethrows any other error. */
function ifSilent(error: MeshError): undefined {
  if (error.code !== "MESH_NODE_SILENT") throw error;
}
