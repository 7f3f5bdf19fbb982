import { sectorOfName } from "../../../actors/thread/names.ts";
import type { MeshError } from "../../../api/actor/errors.ts";
import type { Clock } from "../../../api/actor/ports.ts";
import type {
  DeviceHub,
  DeviceLink,
  DeviceSession,
  RemoteKind,
} from "../../../api/named/devices.ts";
import { sectorAddress } from "../../../coordination/topology/address.ts";
import type { Scheduler } from "../../../platform/scheduler.ts";
import type { NodeEndpoint } from "../../nodes/gateway/node-endpoint.ts";
import type { NodeClient } from "../../nodes/services/node-client.ts";
import { nameOf } from "../../nodes/transport/node-message.ts";
import { type LocalDevices, unavailable } from "../hub/hub.ts";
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

/** The dependencies of {@link DistributedDevices}. */
export interface DistributedDevicesPorts {
  readonly local: LocalDevices;
  readonly nodes: NodeClient;
  readonly endpoint: Pick<NodeEndpoint, "topology" | "offsetOf">;
  readonly clock: Clock;
  readonly later: Scheduler;
}

/**
 * The hub of a mesh of several nodes. A device connects to any node, and is attached to the local hub of the node that
 * has its sector. When the sector moves, the device is attached again and keeps its connection.
 */
export class DistributedDevices implements DeviceHub {
  readonly kinds: ReadonlyMap<string, RemoteKind>;
  readonly heartbeatMs: number;
  readonly #ports: DistributedDevicesPorts;
  readonly #links = new Set<RoutedLink>();
  /** By link key. */
  readonly #peers = new Map<string, Peer>();
  readonly #router: Router;
  #lastId = 0;

  constructor(ports: DistributedDevicesPorts) {
    const { local, nodes, endpoint } = ports;
    this.#ports = ports;
    this.kinds = local.kinds;
    this.heartbeatMs = local.heartbeatMs;
    this.#router = {
      connect: (link, host, session) => this.#connect(link, host, session),
      call: (caller, ...call) => local.call(caller, ...call),
      forget: (link) => this.#links.delete(link),
    };
    nodes.handle({
      "devices.attach": (from, link, kind, key, claimed, joinedMs, schedules, facts) =>
        this.#peerOf(from).sessions.attach(
          link,
          kind,
          key,
          claimed,
          joinedMs - endpoint.offsetOf(from),
          { ...facts, schedules },
        ),
      "devices.from": (from, items) =>
        this.#peerOf(from).sessions.receive(items, endpoint.offsetOf(from)),
      "devices.to": (from, items) =>
        this.#peerOf(from).links.receive(items, endpoint.offsetOf(from)),
    });
  }

  get heartbeats(): number {
    return this.#ports.local.heartbeats;
  }

  onStop(listener: () => void): () => void {
    return this.#ports.local.onStop(listener);
  }

  async attach(
    kindName: string,
    key: string,
    claimed: readonly string[],
    session: DeviceSession,
  ): Promise<DeviceLink> {
    const { local, endpoint, clock, later } = this.#ports;
    const [kind, capabilities] = local.admit(kindName, key, claimed);
    const name = `${kindName}:${key}`;
    const sector = sectorOfName(name, endpoint.topology.sectors);
    const host = this.#hostOf(sector);
    if (host === undefined) throw unavailable(name, "no node runs its sector now");
    const link = new RoutedLink(this.#router, {
      kind,
      key,
      sector,
      capabilities,
      session,
      joinedMs: clock.nowMs(),
    });
    await link.moveTo(host).catch((error: MeshError) => {
      throw error.code === "MESH_DEVICE_UNAVAILABLE" ? error : unavailable(name, error.message);
    });
    if (!link.isDetached) this.#links.add(link);
    later(0, () => link.outbox.open());
    return link;
  }

  /** Call it about once a second: follows the sectors that have moved, and retries what has failed. */
  tick(): void {
    const { nodes, endpoint } = this.#ports;
    const alive = new Set(nodes.member?.others.values());
    for (const [key, { links, sessions }] of this.#peers) {
      if (alive.has(key)) continue;
      this.#peers.delete(key);
      links.close();
      sessions.close();
    }
    for (const { name, latencyMs = 0 } of this.#peers.size > 0 ? nodes.joined.status().nodes : []) {
      const peer = this.#peers.get(nodes.joined.others.get(name) ?? "");
      if (peer !== undefined) peer.links.latencyMs = latencyMs;
    }
    const hosts = Array.from({ length: endpoint.topology.sectors }, (_, i) => this.#hostOf(i));
    for (const link of this.#links) {
      const host = hosts[link.facts.sector];
      if (host !== undefined && host !== link.host) link.moveTo(host).catch(() => {});
    }
  }

  /** The link key of a sector's node. */
  #hostOf(sector: number): string | undefined {
    const { nodes } = this.#ports;
    const name = nodes.hostOf(sectorAddress(sector));
    if (name === undefined) return undefined;
    return name === nodes.name ? nodes.member?.key : nodes.member?.others.get(name);
  }

  async #connect(link: RoutedLink, host: string, session: RelayedSession): Promise<Uplink> {
    const { nodes, local } = this.#ports;
    const { kind, key, capabilities, joinedMs } = link.facts;
    const hub = host === nodes.joined.key ? local : this.#peerOf(host).links;
    return hub.attach(kind.name, key, capabilities, session, joinedMs);
  }

  #peerOf(key: string): Peer {
    const known = this.#peers.get(key);
    if (known !== undefined) return known;
    const { nodes, local } = this.#ports;
    const node = nameOf(key);
    const own = nodes.joined.key;
    const peer = {
      links: new RelayedLinks({
        newId: () => ++this.#lastId,
        attach: (...attach) => nodes.ask(node, "devices.attach", [own, ...attach], ATTACH_MS),
        send: (items) => nodes.ask(node, "devices.from", [own, items]),
      }),
      sessions: new RelayedSessions(local, (items) => nodes.ask(node, "devices.to", [own, items])),
    };
    this.#peers.set(key, peer);
    return peer;
  }
}
