import { sectorOfName } from "../../../../actors/thread/names.ts";
import type { MeshError } from "../../../../base/api/actor/errors.ts";
import type { Clock } from "../../../../base/api/actor/ports.ts";
import type { DeviceHub, DeviceLink, DeviceSession } from "../../../../base/api/named/devices.ts";
import { sectorAddress } from "../../../../base/coordination/topology/address.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import type { NodeEndpoint } from "../../nodes/gateway/node-endpoint.ts";
import type { NodeClient } from "../../nodes/services/node-client.ts";
import { nameOf } from "../../nodes/transport/node-message.ts";
import type { LocalDevices } from "../hub/hub.ts";
import { unavailable } from "../refusal.ts";
import { RelayedLinks, type RelayedSession, type Uplink } from "./relayed-links.ts";
import { RelayedSessions } from "./relayed-sessions.ts";
import { RoutedLink, type Router } from "./routed-link.ts";

/** Time that another node gets to attach a device, ms. */
const ATTACH_MS = 15_000;

/** Both ends of the relay to one incarnation of another node. */
interface Peer {
  readonly links: RelayedLinks;
  readonly sessions: RelayedSessions;
}

/** The dependencies of {@link distributedDevices}. */
export interface DistributedDevicesPorts {
  readonly local: LocalDevices;
  readonly nodes: NodeClient;
  readonly endpoint: Pick<NodeEndpoint, "topology" | "offsetOf">;
  readonly clock: Clock;
  readonly later: Scheduler;
}

/** A hub whose devices follow their sectors. */
export interface DistributedDevices extends DeviceHub {
  /** Call it about once a second: follows the sectors that have moved, and retries what has failed. */
  tick(): void;
}

/**
 * The hub of a mesh of several nodes. A device connects to any node, and is attached to the local hub of the node that
 * has its sector. When the sector moves, the device is attached again and keeps its connection.
 */
export function distributedDevices(ports: DistributedDevicesPorts): DistributedDevices {
  const routedLinks = new Set<RoutedLink>();
  /** By link key. */
  const peers = new Map<string, Peer>();
  let lastId = 0;
  const { local, nodes, endpoint, clock, later } = ports;
  const router: Router = { connect, call: local.call, forget: (link) => routedLinks.delete(link) };
  nodes.handle({
    "devices.attach": (from, link, kind, key, claimed, joinedMs, schedules, facts) =>
      peerOf(from).sessions.attach(link, kind, key, claimed, joinedMs - endpoint.offsetOf(from), {
        ...facts,
        schedules,
      }),
    "devices.from": (from, items) => peerOf(from).sessions.receive(items, endpoint.offsetOf(from)),
    "devices.to": (from, items) => peerOf(from).links.receive(items, endpoint.offsetOf(from)),
  });

  /** The link key of a sector's node. */
  function hostOf(sector: number): string | undefined {
    const name = nodes.hostOf(sectorAddress(sector));
    if (name === undefined) return undefined;
    return name === nodes.name ? nodes.member?.key : nodes.member?.others.get(name);
  }

  async function connect(link: RoutedLink, host: string, session: RelayedSession): Promise<Uplink> {
    const { kind, key, capabilities, joinedMs } = link.facts;
    const hub = host === nodes.joined.key ? local : peerOf(host).links;
    return hub.attach(kind.name, key, capabilities, session, joinedMs);
  }

  function peerOf(key: string): Peer {
    const known = peers.get(key);
    if (known !== undefined) return known;
    const node = nameOf(key);
    const own = nodes.joined.key;
    const peer = {
      links: new RelayedLinks({
        newId: () => ++lastId,
        attach: (...attach) => nodes.ask(node, "devices.attach", [own, ...attach], ATTACH_MS),
        send: (items) => nodes.ask(node, "devices.from", [own, items]),
      }),
      sessions: new RelayedSessions(local, (items) => nodes.ask(node, "devices.to", [own, items])),
    };
    peers.set(key, peer);
    return peer;
  }

  return {
    kinds: local.kinds,
    heartbeatMs: local.heartbeatMs,
    onStop: (listener) => local.onStop(listener),

    get heartbeats(): number {
      return local.heartbeats;
    },

    async attach(
      kindName: string,
      key: string,
      claimed: readonly string[],
      session: DeviceSession,
    ): Promise<DeviceLink> {
      const [kind, capabilities] = local.admit(kindName, key, claimed);
      const name = `${kindName}:${key}`;
      const sector = sectorOfName(name, endpoint.topology.sectors);
      const host = hostOf(sector);
      if (host === undefined) throw unavailable(name, "no node runs its sector now");
      const joinedMs = clock.nowMs();
      const link = new RoutedLink(router, { kind, key, sector, capabilities, session, joinedMs });
      await link.moveTo(host).catch((error: MeshError) => {
        throw error.code === "MESH_DEVICE_UNAVAILABLE" ? error : unavailable(name, error.message);
      });
      if (!link.isDetached) routedLinks.add(link);
      later(0, () => link.outbox.open());
      return link;
    },

    tick(): void {
      const alive = new Set(nodes.member?.others.values());
      for (const [key, { links, sessions }] of peers) {
        if (alive.has(key)) continue;
        peers.delete(key);
        links.close();
        sessions.close();
      }
      for (const { name, latencyMs = 0 } of peers.size > 0 ? nodes.joined.status().nodes : []) {
        const peer = peers.get(nodes.joined.others.get(name) ?? "");
        if (peer !== undefined) peer.links.latencyMs = latencyMs;
      }
      const hosts = Array.from({ length: endpoint.topology.sectors }, (_, i) => hostOf(i));
      for (const link of routedLinks) {
        const host = hosts[link.facts.sector];
        if (host !== undefined && host !== link.host) link.moveTo(host).catch(() => {});
      }
    },
  };
}
