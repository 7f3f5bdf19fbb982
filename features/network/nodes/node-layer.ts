/** The entry to the multi-node code. The runtime imports it on demand, so a single-node mesh loads none of it. */

import type { BackupRecord } from "../../../base/api/mesh/backup-api.ts";
import type { Cut } from "../../../base/api/mesh/cut.ts";
import type {
  NodeOptions,
  Nodes,
  NodesStatus,
  RestoreCheck,
  SharedConfig,
} from "../../../base/api/mesh/node-api.ts";
import { NO_PEERS, type Peers } from "../../../base/api/mesh/peers.ts";
import type { DeviceHub } from "../../../base/api/named/devices.ts";
import { systemSeed, wallNowMs } from "../../../base/platform/clock.ts";
import { logFailure } from "../../../base/platform/log-failure.ts";
import type { RecentLog } from "../../../base/platform/logging/recent-log.ts";
import { systemLater } from "../../../base/platform/scheduler.ts";
import { isolatedIn } from "../../../storage/freeze/isolated-parts.ts";
import type { MeshJournal } from "../../../storage/journal/journal.ts";
import { publishedKinds } from "../../named/calls/code-features.ts";
import type { NamedClient } from "../../named/client.ts";
import { NodeEndpoint, type NodeEndpointPorts } from "./gateway/node-endpoint.ts";
import { type JoinPorts, openNode } from "./join-nodes.ts";
import type { CutStart } from "./replication/cut-start.ts";
import { isServedByNewerCode, rollingUpgrade } from "./rolling-upgrade.ts";
import { shareLetterDeletion } from "./services/dead-letters.ts";
import { type DistributedServices, distributedServices } from "./services/distributed-services.ts";
import { inboxTakeover } from "./services/inbox-takeover.ts";
import type { LocalServices } from "./services/local-services.ts";
import { nodeLogs } from "./services/logs.ts";
import type { NodeClient } from "./services/node-client.ts";
import { distributedPeers } from "./services/peers.ts";
import { routesConfig } from "./services/routes.ts";
import { SharedCredentials } from "./services/shared-credentials.ts";

export type { LocalServices, NodeEndpoint, NodeEndpointPorts };

/** Time between a request to stop and the stop, ms. */
const STOP_DELAY_MS = 50;
/** Time for a node whose start is refused to hand its sectors back, ms. */
const HAND_BACK_MS = 10_000;

/** The parts that the main thread's services take in their constructor, before a {@link NodeLayer} can exist. */
export interface NodeSeam {
  /** Answers as on a single node, until the layer has built the distributed services on top of the local ones. */
  readonly peers: Peers;
  readonly openEndpoint: (ports: NodeEndpointPorts) => NodeEndpoint;
}

/** Creates the {@link NodeSeam} for one mesh. */
export function createSeam(): NodeSeam {
  return { peers: { ...NO_PEERS }, openEndpoint: (ports) => new NodeEndpoint(ports) };
}

/** Dependencies of {@link NodeLayer}. */
export interface NodeLayerPorts
  extends Pick<
    JoinPorts,
    "endpoint" | "store" | "maxPayloadBytes" | "isFresh" | "trust" | "clock" | "log"
  > {
  readonly options: NodeOptions;
  readonly local: LocalServices;
  /** The main thread's access to named agents; undefined in a mesh without them. */
  readonly named?: NamedClient | undefined;
  /** Only with remote kinds: makes the hub that relays devices to the nodes of their sectors. */
  readonly openRelay?:
    | ((nodes: NodeClient, endpoint: NodeEndpoint) => NodeLayer["devices"])
    | undefined;
  readonly peers: Peers;
  readonly recentLog: RecentLog;
  readonly journal: MeshJournal | undefined;
  readonly dataDir: string | undefined;
  /** Stops this node, unless its program listens for "stop" itself. */
  readonly stop: () => void;
}

/**
 * The multi-node layer of a mesh, from join to close: status gossip, requests between nodes, and the shared
 * configuration that all nodes apply. See features/network/README.md.
 */
export class NodeLayer implements Nodes {
  /** The mesh-wide services, which take the place of the local ones. */
  readonly services: DistributedServices;
  readonly devices: (DeviceHub & { tick(): void }) | undefined;
  readonly credentials: SharedCredentials;
  readonly logsOf: Nodes["logsOf"];
  readonly #ports: NodeLayerPorts;
  readonly #nodes: NodeClient;
  #publishKinds: (() => Promise<void>) | undefined;
  #takeOverInboxes: (() => Promise<void>) | undefined;
  /** Listeners for broadcasts from other nodes, by broadcast name. */
  readonly #listeners = new Map<string, (message: unknown) => void>();

  constructor(ports: NodeLayerPorts) {
    this.#ports = ports;
    const origin = systemSeed().toString(36);
    this.services = distributedServices({ ...ports, origin, later: systemLater });
    this.#nodes = this.services.nodes;
    this.credentials = new SharedCredentials(this.#nodes);
    this.logsOf = nodeLogs(ports.recentLog, this.#nodes);
    this.#nodes.handle({ hear: (name, message) => this.#listeners.get(name)?.(message) });
    // Delay the stop, so that the answer to the stop request is sent first.
    const stop = (): void => (this.#listeners.get("stop") ?? ports.stop)(undefined);
    this.#nodes.handle({ stop: () => void systemLater(STOP_DELAY_MS, stop) });
    this.#nodes.handle({ "named.events": (notices) => ports.named?.events.relay.deliver(notices) });
    if (ports.named) shareLetterDeletion(ports.named, this.#nodes, () => this.services.deadLetters);
    ports.named?.events.relay.join({
      hubs: () => this.keys,
      send: (hub, notices) => ports.endpoint.rpc.ask(hub, "named.events", [notices]),
    });
    this.devices = ports.openRelay?.(this.#nodes, ports.endpoint);
    Object.assign(ports.peers, distributedPeers(this.services));
  }

  /** Connects to the server, or throws. No sector runs here before {@link join}. */
  async open(): Promise<void> {
    const { options, local, named, journal, trust, clock } = this.#ports;
    const member = await openNode(options, {
      ...this.#ports,
      tail: journal?.tail,
      later: systemLater,
      onConfig: (config: SharedConfig) => this.#applyConfig(config),
      cut: local.sharedCut && cutStartOf(local.sharedCut),
      kinds: named && (() => publishedKinds(named.kinds)),
      publishKinds: () => this.#publishKinds?.(),
      onOutage: (outage) => local.events.emit("outage", outage),
      onRejoined: (formerKey) => {
        named?.events.hub.onRejoined(formerKey);
        named?.watches.refresh();
      },
      onLoss: (subject: string, error: string) =>
        local.incidents.add({
          atMs: clock.nowMs(),
          subject,
          error,
          decision: "escalate",
          delayMs: 0,
        }),
    });
    this.#nodes.connect(member);
    this.#publishKinds = named && rollingUpgrade(member, named, clock);
    const takeOverInboxes = inboxTakeover(member, local.storedInbox);
    this.#takeOverInboxes = () =>
      takeOverInboxes().catch(
        logFailure(
          this.#ports.log,
          "warn",
          "could not take over the inbox items of former nodes yet",
        ),
      );
    if (trust !== undefined) trust.revoked.onChange = () => this.#publishKeyOrders();
  }

  /** Resolves when every sector runs on some node and this node's sectors are ready. */
  async join(signal: AbortSignal | undefined): Promise<void> {
    await this.#nodes.member?.join(signal);
    await this.#publishKinds?.();
    await this.#checkKinds();
    await this.#takeOverInboxes?.();
  }

  /** Rejects if this node's code lacks a kind that has stored agents, after handing the sectors back. */
  async #checkKinds(): Promise<void> {
    const { named } = this.#ports;
    try {
      await named?.checkKinds((kind) => isServedByNewerCode(this.#nodes.joined, named, kind));
    } catch (error) {
      await this.leave(HAND_BACK_MS);
      throw error;
    }
  }

  /**
   * Checks the states that have come from other nodes. Rejects as `check` does, after handing the sectors back: without
   * a journal, this node has the only copy of their states.
   */
  async checkRestores(check: RestoreCheck, signal: AbortSignal | undefined): Promise<void> {
    try {
      await this.#nodes.joined.checkRestores(check, signal);
    } catch (error) {
      await this.leave(HAND_BACK_MS);
      throw error;
    }
  }

  /** Call when this node's agents have passed the checks of its start. */
  onStarted(): void {
    this.#nodes.joined.onStarted();
  }

  /** Called just after this node starts. If the mesh is frozen, resolves when this node is frozen too. */
  matchFrozenState(): Promise<void> {
    return this.services.freezer.applyConfigAndWait(this.#nodes.joined.config);
  }

  /** Publishes the revocations and renewals in this node's key store, so that all nodes apply them. */
  #publishKeyOrders(): void {
    const { trust, log } = this.#ports;
    if (trust?.revoked.isUnreported !== true) return;
    this.#nodes.joined
      .updateConfig(({ keyOrders = [] }) => ({ keyOrders: trust.revoked.added(keyOrders) }))
      .catch(logFailure(log, "warn", "could not publish key revocations to the other nodes yet"));
  }

  #applyConfig(config: SharedConfig): void {
    const { local, trust, clock } = this.#ports;
    trust?.revoked.applyKeyOrders(config.keyOrders ?? [], wallNowMs(clock));
    this.credentials.onConfig(config.credentials);
    local.modes.take(config.mode, config.forced);
    const isStarting = local.state() === "starting";
    this.services.route.applyConfig(config, isStarting);
    if (!isStarting) this.services.freezer.applyConfig(config);
  }

  /** Called about once a second while the mesh runs. */
  tick(): void {
    const { local, log } = this.#ports;
    const node = this.#nodes.member;
    if (node === undefined) return;
    this.services.freezer.applyConfig(node.config);
    this.services.freezer.tick();
    this.services.circuits.tick(node.isLeader);
    this.services.operations.tick();
    this.services.takeovers.tick();
    this.devices?.tick();
    void this.#publishKinds?.();
    void this.#takeOverInboxes?.();
    this.#publishKeyOrders();
    void this.services.route.publish();
    void this.services.publishHandover();
    this.services.inbox
      .catchUpWith(node.others)
      .catch(logFailure(log, "warn", "could not fetch inbox decisions from a node"));
    const { mode } = local.modes;
    if (!node.isLeader || node.config.mode === mode) return;
    // The leading node publishes its mode. This also retries a change that could not be published earlier.
    node
      .updateConfig(({ forced }) => (forced ? {} : { mode }))
      .catch(logFailure(log, "warn", "could not publish the mode to the other nodes", { mode }));
  }

  async leave(drainMs: number): Promise<void> {
    const { local, clock } = this.#ports;
    const startMs = clock.nowMs();
    // At most half of the time, so that the handover has the rest.
    await local.agenda.finishImminent(startMs + drainMs / 2);
    if (this.#nodes.member !== undefined)
      await Promise.all([
        this.services.publishHandover(),
        this.services.route.publish(),
        this.services.operations.agenda.flush(),
      ]);
    await this.#nodes.member?.leave(Math.max(0, drainMs - (clock.nowMs() - startMs)));
  }

  /** Number of messages held for other nodes, if no other node stays alive to take them; otherwise 0. */
  get stranded(): number {
    const { nodes = [], held = 0 } = this.#nodes.member?.status() ?? {};
    return nodes.some(({ here, state }) => !here && state === "alive") ? 0 : held;
  }

  /** Call before the workers stop; see {@link JoinedNode.abandonMoves}. */
  abandonMoves(): void {
    this.#nodes.member?.abandonMoves();
  }

  /** Call before the journal closes, once nothing can be acknowledged any more. */
  stopWaiting(): void {
    this.#nodes.member?.stopWaiting();
  }

  /**
   * Call after the journal has closed: only then does it hold the final states that other nodes resume from. Rejects
   * with MESH_HANDOVER, after closing, if the stop was not graceful.
   */
  async close(): Promise<void> {
    const node = this.#nodes.member;
    if (node !== undefined) await this.services.operations.agenda.flush();
    this.#nodes.disconnect();
    try {
      await node?.close();
    } finally {
      this.#ports.endpoint.close();
    }
  }

  status(): NodesStatus {
    return this.#nodes.joined.status();
  }

  get changes(): readonly unknown[] {
    return this.#nodes.joined.config.changes;
  }

  async rewriteChanges(
    rewrite: (changes: readonly unknown[]) => readonly unknown[],
  ): Promise<void> {
    await this.#nodes.joined.updateConfig(({ changes }) => ({ changes: rewrite(changes) }));
  }

  get keys(): readonly string[] {
    const { key, others } = this.#nodes.joined;
    return [key, ...others.values()];
  }

  async rewriteBudgets(name: string, rewrite: (budgets: unknown) => unknown): Promise<void> {
    await this.#nodes.joined.updateConfig(({ budgets }) => {
      const rewritten = rewrite(budgets?.[name]);
      return rewritten === undefined ? undefined : { budgets: { ...budgets, [name]: rewritten } };
    });
  }

  /** What the nodes know about the mesh's backups; empty until this node has joined. */
  get backupRecord(): BackupRecord {
    return this.#nodes.member?.config.backups ?? {};
  }

  /** Merges the result of `change` into that record, as {@link rewriteBudgets} does. */
  async updateBackupRecord(
    change: (record: BackupRecord) => BackupRecord | undefined,
  ): Promise<void> {
    await this.#nodes.joined.updateConfig(({ backups = {} }) => {
      const changed = change(backups);
      return changed && { backups: { ...backups, ...changed } };
    });
  }

  tellOthers(name: string, message: unknown): void {
    // While disconnected, the broadcast would be buffered and arrive stale.
    if (this.#nodes.member?.status().connected !== true) return;
    void this.#nodes.askOthers("hear", [name, message]);
  }

  async stopOthers(): Promise<readonly string[]> {
    const replies = await this.#nodes.askOthers("stop", []);
    return replies.flatMap(({ node, error }) => (error === undefined ? [] : node));
  }

  onTold(name: string, listener: (message: unknown) => void): void {
    this.#listeners.set(name, listener);
  }

  hostOf(address: string): string | undefined {
    return this.#nodes.hostOf(address);
  }
}

/** The identifier that all nodes use for the cut they start from, and the shared configuration that it implies. */
function cutStartOf(cut: Cut): CutStart {
  const { takenMs, epoch, routes, guards, stored } = cut;
  return {
    name: `${Math.round(takenMs * 1000).toString(36)}-${epoch}`,
    stored,
    config: {
      mode: guards?.mode ?? "FULL",
      forced: guards?.mode !== undefined,
      ...routesConfig(routes),
      isolated: isolatedIn(cut),
    },
  };
}
