import { MeshError } from "../../../api/actor/errors.ts";
import type { Log } from "../../../api/actor/ports.ts";
import { type Cut, CutError, checkCoverage, type LiveCut } from "../../../api/mesh/cut.ts";
import type { MeshFreezer } from "../../../api/mesh/mesh-services.ts";
import type { SharedConfig } from "../../../api/mesh/node-api.ts";
import {
  describeLateWorkers,
  type FreezeOptions,
  type FreezeResult,
  type LateWorker,
  type ThawResult,
} from "../../../api/services/freeze-api.ts";
import { logFailure } from "../../../platform/log-failure.ts";
import { pauseOn } from "../../../platform/promises.ts";
import type { Scheduler } from "../../../platform/scheduler.ts";
import { decodeCut, encodeCut } from "../../../storage/freeze/cut-codec.ts";
import { assertReplaceable, frozenFile, writeCut } from "../../../storage/freeze/cut-file.ts";
import { type CutPart, joinCuts } from "../../../storage/freeze/cut-join.ts";
import { assertNoFrozenParts, type Freezer } from "../../../storage/freeze/freezer.ts";
import { thawedTogether } from "../../../storage/freeze/paused-parts.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";
import { answered, type NodeClient, type Reply } from "./node-client.ts";

const ALL = "all";
/** How long a freeze or thaw waits for the workers of all nodes, ms. */
const TIMEOUT_MS = 10_000;
/** Extra time for a node to reply, ms. */
const GRACE_MS = 2_000;
/** Time allowed for messages in flight between nodes to arrive after all have paused, ms. */
const SETTLE_MS = 5_000;
const POLL_MS = 5;
/** Attempts at a cut while sectors move, and the pause between those of a live cut, ms. */
const [CUT_ATTEMPTS, CUT_RETRY_MS] = [5, 500];
/** Chunk size for sending a node's cut to the node that writes the file, bytes. */
const PIECE_BYTES = 256 * 1024;

type JoinedCut = Omit<LiveCut, "stoodMs">;

/** Dependencies of {@link DistributedFreezer}. */
export interface DistributedFreezerPorts {
  readonly freezer: Freezer;
  readonly endpoint: NodeEndpoint;
  readonly nodes: NodeClient;
  readonly dataDir: string | undefined;
  readonly later: Scheduler;
  readonly log: Log;
}

/**
 * Freezes and thaws all nodes together. Each node pauses and resumes according to the shared configuration, whichever
 * node changed it. Once all are paused with nothing in flight between them, their cuts form a consistent mesh snapshot.
 */
export class DistributedFreezer implements MeshFreezer {
  readonly #ports: DistributedFreezerPorts;
  /** This node's freeze, with the configuration number that requested it. */
  #pause: { readonly number: number; readonly result: Promise<FreezeResult> } | undefined;
  #resuming: Promise<unknown> = Promise.resolve();
  /** Number of live cuts that this node is taking or finishing. */
  #liveSnapshots = 0;
  /** This node's encoded cut, while another node fetches it. */
  #bytes: Buffer = Buffer.alloc(0);
  #cut: JoinedCut | undefined;

  constructor(ports: DistributedFreezerPorts) {
    this.#ports = ports;
    ports.nodes.handle({
      "freeze.steady": () => this.#untilSteady(),
      "freeze.stands": (number) => this.#untilPaused(number),
      "freeze.settled": () => this.#settled(),
      "freeze.cut": () => this.#encode(),
      "freeze.piece": (piece) => this.#piece(piece),
      "freeze.may-thaw": () => ports.freezer.assertCanThaw(),
      // Route again, because the sector may have moved to another node.
      "freeze.part": (scope, options) => this.freeze(scope, options),
      "freeze.thaw-part": (scope) => this.thaw(scope),
      "freeze.thaw-parts": () => ports.freezer.thaw(),
      "freeze.goes": (number) => this.#waitForResume(number),
      "freeze.frozen": () => ports.freezer.frozen,
    });
  }

  get isFrozen(): boolean {
    const { frozen, passing } = this.#ports.nodes.joined.config;
    return frozen !== null && !passing;
  }

  /** Called about once a second. The leading node resumes a mesh that is paused for the live cut of a lost node. */
  tick(): void {
    const { nodes, log } = this.#ports;
    const { joined } = nodes;
    const { frozen, passing } = joined.config;
    if (frozen === null || !passing || this.#liveSnapshots > 0) return;
    // A node also retries for its own cut if it could not tell the others to resume.
    const isLocal = passing === joined.key;
    const isOrphaned = joined.isLeader && ![...joined.others.values()].includes(passing);
    if (!isLocal && !isOrphaned) return;
    this.#liveSnapshots++;
    this.#endLiveCut(frozen)
      .catch(logFailure(log, "warn", "could not resume the mesh after a live mesh snapshot"))
      .finally(() => {
        this.#liveSnapshots--;
      });
  }

  /** Applies the shared configuration. Called on each change, and about once a second. */
  applyConfig({ frozen }: SharedConfig): void {
    const { freezer, log } = this.#ports;
    if (frozen !== null && this.#pause === undefined) {
      // A previous thaw may still be in progress.
      const result = this.#resuming.catch(() => {}).then(() => freezer.pause());
      this.#pause = { number: frozen, result };
      result.catch((error) => {
        // Retry on the next tick. A mesh that is still starting, for example, cannot pause yet.
        if (!freezer.isPaused && this.#pause?.result === result) this.#pause = undefined;
        log.warn({ error: String(error) }, "could not freeze this node");
      });
    }
    // The mesh may have been thawed and frozen again before this node saw the thaw.
    if (frozen !== null && this.#pause !== undefined)
      this.#pause = { ...this.#pause, number: frozen };
    if (frozen === null && this.#pause !== undefined) {
      const { result } = this.#pause;
      this.#pause = undefined;
      this.#cut = undefined;
      this.#bytes = Buffer.alloc(0);
      this.#resuming = result.catch(() => {}).then(() => freezer.thaw());
      this.#resuming.catch(logFailure(log, "warn", "could not thaw this node"));
    }
  }

  /** Like `applyConfig`, but waits for the pause. A failure is only logged. */
  async applyConfigAndWait(config: SharedConfig): Promise<void> {
    this.applyConfig(config);
    await this.#pause?.result.catch(() => {});
  }

  async freeze(scope: string = ALL, options: FreezeOptions = {}): Promise<FreezeResult> {
    const { freezer, nodes } = this.#ports;
    if (scope !== ALL) {
      await this.#untilNoLiveCut();
      const host = await this.#hostOf(scope);
      if (host === undefined) return freezer.freeze(scope, options);
      const waitsMs = (options.timeoutMs ?? TIMEOUT_MS) + GRACE_MS;
      return await nodes.ask(host, "freeze.part", [scope, options], waitsMs);
    }
    if (typeof options.file === "string") await assertReplaceable(options.file);
    if (this.isFrozen) freezer.assertNotFrozen("freeze");
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#freezeAll(options);
      } catch (error) {
        const mayRetry = attempt < CUT_ATTEMPTS && this.#isDueToMove(error);
        if (!mayRetry || !(await this.#resumeForMoves())) throw error;
        await this.#untilAllSteady().catch(() => {
          attempt = CUT_ATTEMPTS - 1;
        });
      }
    }
  }

  /** No move ends during a pause. False if a threat holds the mesh, or a thaw would also release frozen parts. */
  async #resumeForMoves(): Promise<boolean> {
    const { joined } = this.#ports.nodes;
    if (joined.config.paused.length > 0 || joined.status().outage) return false;
    return this.thaw().then(
      () => true,
      () => false,
    );
  }

  #isDueToMove(error: unknown): boolean {
    const { code, cause } = error as MeshError;
    return code !== "MESH_NODE_SILENT" && (Object(cause).code === "MESH_CUT" || !this.#isSteady);
  }

  async #freezeAll(options: FreezeOptions): Promise<FreezeResult> {
    const { freezer, nodes, dataDir } = this.#ports;
    const timeoutMs = options.timeoutMs ?? TIMEOUT_MS;
    // Two concurrent freezes wait for the same pause.
    const { frozen } = await nodes.joined.updateConfig(({ number, frozen: by }) => ({
      frozen: by ?? number + 1,
      // Tells a live cut in progress not to resume the mesh.
      passing: null,
    }));
    const result = await this.#pauseAll(frozen as number, timeoutMs);
    if (result.late.length > 0) return result;
    const joined = await this.#joined("freeze: the mesh is frozen, but its state is not preserved");
    this.#cut = joined;
    const { cut } = joined;
    const wanted = options.file ?? (dataDir && frozenFile(dataDir, result.sinceMs));
    const preserved = freezer.summarize(cut);
    if (wanted === undefined || wanted === false) return { ...result, preserved };
    const bytes = await writeCut(wanted, cut);
    return { ...result, file: wanted, preserved: { ...preserved, file: wanted, bytes } };
  }

  async thaw(scope?: string): Promise<ThawResult> {
    const { freezer, nodes } = this.#ports;
    await this.#untilNoLiveCut();
    if (scope !== undefined && scope !== ALL) {
      const host = await this.#hostOf(scope);
      if (host === undefined) return freezer.thaw(scope);
      const waitsMs = TIMEOUT_MS + GRACE_MS;
      return await nodes.ask(host, "freeze.thaw-part", [scope], waitsMs);
    }
    if (nodes.joined.config.frozen === null) return this.#thawParts();
    await this.#assertCanThaw();
    // Also clears partial freezes in sectors that have no host yet.
    const all = { frozen: null, passing: null, paused: [] };
    return this.#resumeAll(await nodes.joined.updateConfig(() => all));
  }

  /** A cut of all nodes, whether or not they are frozen; see `Mesh.liveCut`. */
  async liveCut(): Promise<LiveCut> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#tryLiveCut();
      } catch (error) {
        if (!this.#isDueToMove(error) || this.isFrozen || attempt === CUT_ATTEMPTS) throw error;
      }
      await pauseOn(this.#ports.later, CUT_RETRY_MS);
    }
  }

  /** Whether the live nodes have all sectors and messages, and are staying, and this node runs all of its own. */
  get #isSteady(): boolean {
    const { joined } = this.#ports.nodes;
    const { nodes, unhosted, outage } = joined.status();
    const isLeaving = nodes.some(({ state, sectors }) => state === "draining" && sectors > 0);
    const runsAll = nodes.find(({ here }) => here)?.sectors === this.#runningSectors.length;
    return (
      unhosted === 0 && !isLeaving && runsAll && !outage && joined.orphanedJournals.length === 0
    );
  }

  get #runningSectors(): number[] {
    const { endpoint, nodes } = this.#ports;
    const all = Array.from({ length: endpoint.topology.sectors }, (_, sector) => sector);
    return all.filter((sector) => nodes.joined.runs(sector));
  }

  #untilSteady(): Promise<void> {
    return this.#waitUntil(
      () => this.#isSteady,
      TIMEOUT_MS,
      "cut: a takeover or handover did not end",
    );
  }

  /** A pause would hold up the moves, and so prolong an outage. A node of 0.2.0 answers with another error. */
  async #untilAllSteady(): Promise<void> {
    const { nodes } = this.#ports;
    await this.#untilSteady();
    const replies = await nodes.askOthers("freeze.steady", [], TIMEOUT_MS + GRACE_MS);
    const failed = replies.find(({ error }) => error?.code === "MESH_NODE_SILENT");
    if (failed === undefined) return this.#untilSteady();
    if (nodes.others.includes(failed.node)) throw failed.error;
    // The others take over from it now.
    return this.#untilAllSteady();
  }

  async #tryLiveCut(): Promise<LiveCut> {
    const { freezer, nodes } = this.#ports;
    await this.#untilNoLiveCut();
    if (nodes.joined.config.frozen !== null)
      return { ...(this.#cut ?? (await this.#joined())), stoodMs: 0 };
    await this.#untilAllSteady();
    const replies = await this.#ports.nodes.askOthers("freeze.frozen", []);
    const remote = replies.flatMap(({ value = [] }) => value);
    assertNoFrozenParts([...freezer.frozen, ...remote]);
    let isFirst = false;
    this.#liveSnapshots++;
    try {
      const { frozen } = await nodes.joined.updateConfig((config) => {
        isFirst = config.frozen === null;
        return isFirst ? { frozen: config.number + 1, passing: nodes.joined.key } : undefined;
      });
      if (isFirst) return await this.#takeLiveCut(frozen as number);
    } finally {
      this.#liveSnapshots--;
    }
    return this.#tryLiveCut();
  }

  async #takeLiveCut(frozen: number): Promise<LiveCut> {
    try {
      const { late } = await this.#pauseAll(frozen, TIMEOUT_MS);
      if (late.length > 0)
        throw new MeshError("MESH_FREEZE_LATE", `cut: ${describeLateWorkers(late)}`);
      return { ...(await this.#joined()), stoodMs: await this.#endLiveCut(frozen) };
    } catch (error) {
      await this.#endLiveCut(frozen).catch(() => {});
      throw error;
    }
  }

  /**
   * Resumes all nodes after a live cut. Returns how long this node was paused, ms, or 0 if the mesh stays frozen.
   * Rejects if the mesh had already resumed.
   */
  async #endLiveCut(frozen: number): Promise<number> {
    const mayResume = await this.#assertCanThaw().then(
      () => true,
      // Ignore silent nodes: one with a reason to stay frozen would have requested its own freeze.
      ({ code }) => code === "MESH_NODE_SILENT",
    );
    let shouldResume = false;
    const config = await this.#ports.nodes.joined.updateConfig((now) => {
      // Another caller may have frozen the mesh in the meantime.
      shouldResume = mayResume && Boolean(now.passing) && now.frozen === frozen;
      return now.frozen === frozen
        ? { frozen: shouldResume ? null : frozen, passing: null }
        : undefined;
    });
    if (shouldResume) return (await this.#resumeAll(config)).stoodMs;
    if (config.frozen === frozen) return 0;
    throw new MeshError(
      "MESH_NOT_PRESERVED",
      "cut: the mesh resumed before the mesh snapshot was complete; try again",
    );
  }

  /** Rejects if any live node has a reason to keep the mesh frozen. */
  async #assertCanThaw(): Promise<void> {
    const { freezer, nodes } = this.#ports;
    freezer.assertCanThaw();
    for (const { node: name, error } of await this.#ports.nodes.askOthers("freeze.may-thaw", []))
      if (error !== undefined && nodes.others.includes(name))
        throw new MeshError(error.code, `${name}: ${error.message}`);
  }

  /** Resolves when no node is taking a live cut, or after a timeout in case that node has died. */
  async #untilNoLiveCut(): Promise<void> {
    const { joined } = this.#ports.nodes;
    await this.#waitUntil(() => !joined.config.passing, 2 * TIMEOUT_MS).catch(() => {});
  }

  async #pauseAll(frozen: number, timeoutMs: number): Promise<FreezeResult> {
    const { nodes } = this.#ports;
    const local = await this.#untilPaused(frozen);
    const replies = await nodes.askOthers("freeze.stands", [frozen], timeoutMs + GRACE_MS);
    // A node that has left in the meantime, and had nothing to freeze, is not late.
    const status = nodes.joined.status();
    const hasSome = (name: string): boolean =>
      status.unhosted > 0 || status.nodes.some((one) => one.name === name && one.sectors > 0);
    const others = replies.filter(({ node, error }) => error === undefined || hasSome(node));
    const late = [...local.late, ...others.flatMap(lateOf)];
    const suspended = others.reduce(
      (sum, { value }) => sum + (value?.suspended ?? 0),
      local.suspended,
    );
    return { ...local, late, suspended };
  }

  async #resumeAll({ number }: SharedConfig): Promise<ThawResult> {
    const local = (await this.#waitForResume(number)) as ThawResult;
    await this.#ports.nodes.askOthers("freeze.goes", [number], TIMEOUT_MS + GRACE_MS);
    return local;
  }

  /**
   * The node that runs a part of the mesh; undefined for this node. Waits while the sector is unhosted or moving, and
   * rejects with MESH_NODE_SILENT if no node takes it.
   */
  async #hostOf(scope: string): Promise<string | undefined> {
    const { nodes } = this.#ports;
    await this.#waitUntil(() => this.#isHosted(scope), TIMEOUT_MS, `no node took over ${scope}`);
    return nodes.remoteHostOf(scope);
  }

  /** Whether some node runs a part, as far as this one knows. True for a scope outside any sector. */
  #isHosted(scope: string): boolean {
    const { nodes, endpoint } = this.#ports;
    const sector = endpoint.sectorOf(scope);
    const host = nodes.joined.hostOf(scope);
    return sector < 0 || (host === nodes.name ? endpoint.isHere(sector) : host !== undefined);
  }

  /** Thaws all partial freezes on all nodes. Rejects with MESH_NOT_FROZEN if there are none. */
  async #thawParts(): Promise<ThawResult> {
    const { nodes, freezer } = this.#ports;
    const { paused } = nodes.joined.config;
    // Wait for moving sectors: the next holder starts them frozen, and only then can thaw them.
    const areHosted = (): boolean => paused.every(({ subject }) => this.#isHosted(subject));
    await this.#waitUntil(areHosted, TIMEOUT_MS, "not every frozen part was taken over by a node");
    const replies = await nodes.askOthers("freeze.thaw-parts", [], TIMEOUT_MS + GRACE_MS);
    const thawed = answered(replies).map(({ value }) => value);
    const local = freezer.thaw();
    if (thawed.length === 0) return local;
    await local.then(
      (result) => thawed.push(result),
      () => {},
    );
    return thawedTogether(
      thawed,
      thawed.reduce((sum, { agents }) => sum + agents, 0),
    );
  }

  /** The cut of all nodes. Only the node that performed the freeze has it. */
  cut(): Cut {
    if (this.#cut !== undefined) return this.#cut.cut;
    throw new MeshError(
      "MESH_NOT_FROZEN",
      "cut: expected a mesh that was frozen as a whole, through this node",
    );
  }

  async #untilPaused(number: number): Promise<FreezeResult> {
    await this.#waitUntil(() => (this.#pause?.number ?? 0) >= number, TIMEOUT_MS);
    return (this.#pause as { result: Promise<FreezeResult> }).result;
  }

  async #waitForResume(number: number): Promise<unknown> {
    await this.#waitUntil(() => this.#ports.nodes.joined.config.number >= number, TIMEOUT_MS);
    return this.#resuming;
  }

  /** Resolves when everything that this node sent has arrived, and every held message is with a node. */
  async #settled(): Promise<void> {
    const { nodes, endpoint } = this.#ports;
    const isSettled = (): boolean => !nodes.joined.isSending && endpoint.isSettled;
    // No move ends during a pause, so a live cut gives up at once.
    const isMoving = (): boolean => Boolean(nodes.joined.config.passing) && !this.#isSteady;
    await this.#waitUntil(
      () => isSettled() || isMoving(),
      SETTLE_MS,
      "messages between nodes did not arrive",
    );
    if (isMoving()) throw new CutError("sectors", "a takeover or handover has begun");
  }

  /** Rejects with MESH_NOT_PRESERVED, whose message begins with `failure`, rather than leave anything out. */
  async #joined(failure = "cut: the mesh snapshot would be incomplete"): Promise<JoinedCut> {
    const { nodes, endpoint } = this.#ports;
    try {
      const names = [nodes.name, ...nodes.others];
      // Twice, because a node that has settled may still get a message back.
      for (let round = 0; round < 2; round++)
        await Promise.all(
          names.map((name) => nodes.askOwner(name, "freeze.settled", [], SETTLE_MS + GRACE_MS)),
        );
      const remote = await Promise.all(names.slice(1).map((name) => this.#fetch(name)));
      const parts = [await this.#localCut(), ...remote];
      const sectorsByNode = Object.fromEntries(names.map((name, i) => [name, parts[i].sectors]));
      checkCoverage(parts[0].cut, sectorsByNode);
      const [lost] = nodes.joined.orphanedJournals;
      if (lost !== undefined)
        throw new CutError("messages", `no node has taken over those in the journal ${lost}`);
      const stored = await endpoint.store?.dump();
      return { cut: { ...joinCuts(parts), ...(stored && { stored }) }, sectorsByNode };
    } catch (cause) {
      throw new MeshError("MESH_NOT_PRESERVED", `${failure}: ${(cause as Error).message}`, {
        cause,
      });
    }
  }

  async #localCut(): Promise<CutPart> {
    const { freezer, endpoint } = this.#ports;
    // Other nodes may have sent messages since this one settled.
    await this.#waitUntil(() => endpoint.isSettled, SETTLE_MS);
    const cut = await freezer.settledCut();
    return { cut, sectors: this.#runningSectors };
  }

  async #encode(): Promise<{ readonly bytes: number; readonly sectors: readonly number[] }> {
    const { cut, sectors } = await this.#localCut();
    this.#bytes = Buffer.concat(encodeCut(cut));
    return { bytes: this.#bytes.length, sectors };
  }

  #piece(piece: number): Uint8Array {
    return this.#bytes.subarray(piece * PIECE_BYTES, (piece + 1) * PIECE_BYTES);
  }

  async #fetch(node: string): Promise<CutPart> {
    const { nodes } = this.#ports;
    const { bytes, sectors } = await nodes.ask(node, "freeze.cut", []);
    const pieces: Uint8Array[] = [];
    for (let piece = 0; piece * PIECE_BYTES < bytes; piece++)
      pieces.push(await nodes.ask(node, "freeze.piece", [piece]));
    return { cut: decodeCut(Buffer.concat(pieces)), sectors };
  }

  async #waitUntil(
    condition: () => boolean,
    timeoutMs: number,
    otherwise = "not all nodes paused",
  ): Promise<void> {
    for (let waitedMs = 0; !condition(); waitedMs += POLL_MS) {
      if (waitedMs >= timeoutMs)
        throw new MeshError("MESH_NODE_SILENT", `${otherwise} within ${timeoutMs} ms`);
      await pauseOn(this.#ports.later, POLL_MS);
    }
  }
}

/** The workers of another node that have not paused, or the node itself if it did not answer. */
function lateOf({ node, value, error }: Reply<FreezeResult>): readonly LateWorker[] {
  if (error !== undefined) return [{ worker: node, sinceMs: TIMEOUT_MS }];
  return value.late.map((late) => ({
    ...late,
    worker: `${node}/${late.worker}`,
  }));
}
