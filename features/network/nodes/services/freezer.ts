import { MeshError } from "../../../../base/api/actor/errors.ts";
import { type Cut, CutError, checkCoverage, type LiveCut } from "../../../../base/api/mesh/cut.ts";
import type { AgentNames, MeshFreezer } from "../../../../base/api/mesh/mesh-services.ts";
import type { SharedConfig } from "../../../../base/api/mesh/node-api.ts";
import {
  describeLateWorkers,
  type FreezeOptions,
  type FreezeResult,
  type LateWorker,
  type ThawResult,
} from "../../../../base/api/services/freeze-api.ts";
import { errorText } from "../../../../base/coordination/primitives/values.ts";
import { isTreeSelection } from "../../../../base/coordination/topology/address.ts";
import { childAddressOn } from "../../../../base/coordination/topology/child-address.ts";
import { logFailure } from "../../../../base/platform/log-failure.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import { decodeCut, encodeCut } from "../../../../storage/freeze/cut-codec.ts";
import { assertReplaceable, frozenFile, writeCut } from "../../../../storage/freeze/cut-file.ts";
import { type CutPart, joinCuts } from "../../../../storage/freeze/cut-join.ts";
import { assertNoFrozenParts, type Freezer } from "../../../../storage/freeze/freezer.ts";
import { thawedTogether } from "../../../../storage/freeze/paused-parts.ts";
import type { NodeParts } from "../node-parts.ts";
import { answered, type NodeClient, type Reply } from "./node-client.ts";
import { type RemoteActor, remoteChildAt } from "./remote-children.ts";
import { roleFreezes } from "./role-freezes.ts";

const ALL = "all";
/** How long a freeze or thaw waits for the workers of all nodes, ms. */
const TIMEOUT_MS = 10_000;
/** Extra time for a node to reply, ms. */
const GRACE_MS = 2_000;
/** Time allowed for messages in flight between nodes to arrive after all have paused, ms. */
const SETTLE_MS = 5_000;
const POLL_MS = 5;
/**
 * Maximum attempts at a cut while sectors are moving, and the delay in ms between attempts at a live cut. A live cut is
 * a mesh snapshot for which a running mesh pauses briefly.
 */
const [CUT_ATTEMPTS, CUT_RETRY_MS] = [5, 500];

type JoinedCut = Omit<LiveCut, "stoodMs">;

/** Dependencies of {@link distributedFreezer}. */
export interface DistributedFreezerPorts extends NodeParts<"endpoint" | "later" | "log"> {
  readonly freezer: Freezer;
  /** The names of this node alone. */
  readonly names: AgentNames;
  readonly nodes: NodeClient;
  readonly dataDir: string | undefined;
}

/** A freezer that follows the shared configuration. */
export interface DistributedFreezer extends MeshFreezer {
  /**
   * Called about once a second. If a node was lost while it had the mesh paused for a snapshot, the node with the
   * orchestrator role resumes the mesh.
   */
  tick(): void;
  /** Applies the shared configuration. Called on each change, and about once a second. */
  applyConfig({ frozen }: SharedConfig): void;
  /** Like `applyConfig`, but waits for the pause. A failure is only logged. */
  applyConfigAndWait(config: SharedConfig): Promise<void>;
}

/**
 * Freezes and thaws all nodes together. Each node pauses and resumes according to the shared configuration, whichever
 * node changed it. Once all are paused with nothing in flight between them, their cuts form a consistent mesh snapshot.
 */
export function distributedFreezer(ports: DistributedFreezerPorts): DistributedFreezer {
  /** This node's pause, with the revision number of the shared configuration that requested it. */
  let pause: { readonly number: number; readonly result: Promise<FreezeResult> } | undefined;
  let resuming: Promise<unknown> = Promise.resolve();
  /** Number of live cuts that this node is taking or finishing. */
  let liveSnapshots = 0;
  /** This node's encoded cut, while another node fetches it. */
  let encodedCut: Buffer = Buffer.alloc(0);
  let frozenCut: JoinedCut | undefined;
  const { freezer, endpoint, nodes, dataDir, later, log } = ports;
  const roles = roleFreezes(freezer, nodes, endpoint.topology);
  nodes.handle({
    "freeze.steady": () => untilSteady(),
    "freeze.stands": (number) => untilPaused(number),
    "freeze.settled": () => untilSettled(),
    "freeze.cut": () => encodeLocalCut(),
    "freeze.piece": (from) => encodedCut.subarray(from, from + nodes.pieceBytes),
    "freeze.may-thaw": () => freezer.assertCanThaw(),
    // Route again, because the sector may have moved to another node.
    "freeze.part": async (scope, options) => freeze(await ports.names.resolveName(scope), options),
    "freeze.thaw-part": async (scope) => thaw(await ports.names.resolveName(scope)),
    "freeze.thaw-parts": () => freezer.thaw(),
    "freeze.goes": (number) => waitForResume(number),
    "freeze.frozen": () => freezer.frozen,
  });

  function isFrozen(): boolean {
    const { frozen, passing } = nodes.joined.config;
    return frozen !== null && !passing;
  }

  function applyConfig({ frozen }: SharedConfig): void {
    if (frozen !== null && pause === undefined) {
      // A previous thaw may still be in progress.
      const result = resuming.catch(() => {}).then(() => freezer.pause());
      pause = { number: frozen, result };
      result.catch((error) => {
        // Retry on the next tick. A mesh that is still starting, for example, cannot pause yet.
        if (!freezer.isPaused && pause?.result === result) pause = undefined;
        log.warn({ error: String(error) }, "could not freeze this node");
      });
    }
    // The mesh may have been thawed and frozen again before this node saw the thaw.
    if (frozen !== null && pause !== undefined) pause = { ...pause, number: frozen };
    if (frozen === null && pause !== undefined) {
      const { result } = pause;
      pause = undefined;
      frozenCut = undefined;
      encodedCut = Buffer.alloc(0);
      resuming = result.catch(() => {}).then(() => freezer.thaw());
      resuming.catch(logFailure(log, "warn", "could not thaw this node"));
    }
  }

  async function freeze(scope: string = ALL, options: FreezeOptions = {}): Promise<FreezeResult> {
    if (scope !== ALL) {
      await untilNoLiveCut();
      const waitsMs = (options.timeoutMs ?? TIMEOUT_MS) + GRACE_MS;
      if (isTreeSelection(endpoint.topology, scope)) return roles.freeze(scope, options, waitsMs);
      const part = await remotePart(scope);
      if (part === undefined) return freezer.freeze(scope, options);
      const frozen = await nodes.ask(part.node, "freeze.part", [part.address, options], waitsMs);
      return { ...frozen, scope: childAddressOn(part.node, frozen.scope) };
    }
    if (typeof options.file === "string") await assertReplaceable(options.file);
    if (isFrozen()) freezer.assertNotFrozen("freeze");
    for (let attempt = 1; ; attempt++) {
      try {
        return await freezeAll(options);
      } catch (error) {
        const mayRetry = attempt < CUT_ATTEMPTS && isDueToMove(error);
        if (!mayRetry || !(await resumeForMoves())) throw error;
        await untilAllSteady().catch(() => {
          attempt = CUT_ATTEMPTS - 1;
        });
      }
    }
  }

  /**
   * Thaws the mesh so that sector moves can finish, which they cannot during a pause. Returns false if the thaw fails,
   * if there is an outage, or if a thaw would also release individually frozen parts.
   */
  async function resumeForMoves(): Promise<boolean> {
    const { joined } = nodes;
    if (joined.config.paused.length > 0 || joined.status().outage) return false;
    return thaw().then(
      () => true,
      () => false,
    );
  }

  function isDueToMove(error: unknown): boolean {
    const { code, cause } = error as MeshError;
    return code !== "MESH_NODE_SILENT" && (Object(cause).code === "MESH_CUT" || !isSteady());
  }

  async function freezeAll(options: FreezeOptions): Promise<FreezeResult> {
    const timeoutMs = options.timeoutMs ?? TIMEOUT_MS;
    // Two concurrent freezes wait for the same pause.
    const { frozen } = await nodes.joined.updateConfig(({ number, frozen: by }) => ({
      frozen: by ?? number + 1,
      // Tells a live cut in progress not to resume the mesh.
      passing: null,
    }));
    const result = await pauseAll(frozen as number, timeoutMs);
    if (result.late.length > 0) return result;
    const joined = await joinAllCuts("freeze: the mesh is frozen, but its state is not preserved");
    frozenCut = joined;
    const { cut } = joined;
    const wanted = options.file ?? (dataDir && frozenFile(dataDir, result.sinceMs));
    const preserved = freezer.summarize(cut);
    if (wanted === undefined || wanted === false) return { ...result, preserved };
    const bytes = await writeCut(wanted, cut);
    return { ...result, file: wanted, preserved: { ...preserved, file: wanted, bytes } };
  }

  async function thaw(scope?: string): Promise<ThawResult> {
    await untilNoLiveCut();
    if (scope !== undefined && scope !== ALL) {
      const waitsMs = TIMEOUT_MS + GRACE_MS;
      if (isTreeSelection(endpoint.topology, scope)) return roles.thaw(scope, waitsMs);
      const part = await remotePart(scope);
      if (part === undefined) return freezer.thaw(scope);
      const thawed = await nodes.ask(part.node, "freeze.thaw-part", [part.address], waitsMs);
      return { ...thawed, scope: childAddressOn(part.node, thawed.scope) };
    }
    if (nodes.joined.config.frozen === null) return thawParts();
    await assertCanThaw();
    // Also clears partial freezes in sectors that have no host yet.
    const all = { frozen: null, passing: null, paused: [] };
    return resumeAll(await nodes.joined.updateConfig(() => all));
  }

  /**
   * Whether no sector is moving: every sector has a host that is not leaving, no lost node's journal awaits a
   * successor, and this node has no outage and runs all the sectors that it holds.
   */
  function isSteady(): boolean {
    const { joined } = nodes;
    const { nodes: live, unhosted, outage } = joined.status();
    const isLeaving = live.some(({ state, sectors }) => state === "draining" && sectors > 0);
    const runsAll = live.find(({ here }) => here)?.sectors === runningSectors().length;
    return (
      unhosted === 0 && !isLeaving && runsAll && !outage && joined.orphanedJournals.length === 0
    );
  }

  function runningSectors(): number[] {
    const all = Array.from({ length: endpoint.topology.sectors }, (_, sector) => sector);
    return all.filter((sector) => nodes.joined.runs(sector));
  }

  function untilSteady(): Promise<void> {
    return waitUntil(() => isSteady(), TIMEOUT_MS, "cut: a takeover or handover did not end");
  }

  /**
   * Waits until no node has a sector move in progress, because a pause would hold up the moves and prolong an outage.
   */
  async function untilAllSteady(): Promise<void> {
    await untilSteady();
    const replies = await nodes.askOthers("freeze.steady", [], TIMEOUT_MS + GRACE_MS);
    const failed = replies.find(({ error }) => error !== undefined);
    if (failed === undefined) return untilSteady();
    if (nodes.others.includes(failed.node)) throw failed.error;
    // That node is gone, so wait for the others to take over its sectors.
    return untilAllSteady();
  }

  async function tryLiveCut(): Promise<LiveCut> {
    await untilNoLiveCut();
    if (nodes.joined.config.frozen !== null)
      return { ...(frozenCut ?? (await joinAllCuts())), stoodMs: 0 };
    await untilAllSteady();
    const replies = await nodes.askOthers("freeze.frozen", []);
    const remote = replies.flatMap(({ value = [] }) => value);
    assertNoFrozenParts([...freezer.frozen, ...remote]);
    let isFirst = false;
    liveSnapshots++;
    try {
      const { frozen } = await nodes.joined.updateConfig((config) => {
        isFirst = config.frozen === null;
        return isFirst ? { frozen: config.number + 1, passing: nodes.joined.key } : undefined;
      });
      if (isFirst) return await takeLiveCut(frozen as number);
    } finally {
      liveSnapshots--;
    }
    return tryLiveCut();
  }

  async function takeLiveCut(frozen: number): Promise<LiveCut> {
    try {
      const { late } = await pauseAll(frozen, TIMEOUT_MS);
      if (late.length > 0)
        throw new MeshError("MESH_FREEZE_LATE", `cut: ${describeLateWorkers(late)}`);
      return { ...(await joinAllCuts()), stoodMs: await endLiveCut(frozen) };
    } catch (error) {
      await endLiveCut(frozen).catch(() => {});
      throw error;
    }
  }

  /**
   * Resumes all nodes after a live cut. Returns how long this node was paused, ms, or 0 if the mesh stays frozen.
   * Rejects if the mesh had already resumed.
   */
  async function endLiveCut(frozen: number): Promise<number> {
    const mayResume = await assertCanThaw().then(
      () => true,
      // Ignore silent nodes: one with a reason to stay frozen would have requested its own freeze.
      ({ code }) => code === "MESH_NODE_SILENT",
    );
    let shouldResume = false;
    const config = await nodes.joined.updateConfig((now) => {
      // Another caller may have frozen the mesh in the meantime.
      shouldResume = mayResume && Boolean(now.passing) && now.frozen === frozen;
      return now.frozen === frozen
        ? { frozen: shouldResume ? null : frozen, passing: null }
        : undefined;
    });
    if (shouldResume) return (await resumeAll(config)).stoodMs;
    if (config.frozen === frozen) return 0;
    throw new MeshError(
      "MESH_NOT_PRESERVED",
      "cut: the mesh resumed before the mesh snapshot was complete; try again",
    );
  }

  /** Rejects if any live node has a reason to keep the mesh frozen. */
  async function assertCanThaw(): Promise<void> {
    freezer.assertCanThaw();
    for (const { node: name, error } of await nodes.askOthers("freeze.may-thaw", []))
      if (error !== undefined && nodes.others.includes(name))
        throw new MeshError(error.code, `${name}: ${error.message}`);
  }

  /** Resolves when no node is taking a live cut, or after a timeout in case that node has died. */
  async function untilNoLiveCut(): Promise<void> {
    const { joined } = nodes;
    await waitUntil(() => !joined.config.passing, 2 * TIMEOUT_MS).catch(() => {});
  }

  async function pauseAll(frozen: number, timeoutMs: number): Promise<FreezeResult> {
    const local = await untilPaused(frozen);
    const replies = await nodes.askOthers("freeze.stands", [frozen], timeoutMs + GRACE_MS);
    // A node that has left in the meantime, and had no sectors to freeze, does not count as late.
    const status = nodes.joined.status();
    const hasSome = (name: string): boolean =>
      status.unhosted > 0 || status.nodes.some((one) => one.name === name && one.sectors > 0);
    const others = replies.filter(({ node, error }) => error === undefined || hasSome(node));
    const late = [...local.late, ...others.flatMap(lateOf)];
    const suspended = others.reduce(
      (sum, { value }) => sum + (value?.suspended ?? 0),
      local.suspended,
    );
    const unstopped = others.reduce(
      (sum, { value }) => sum + (value?.unstopped ?? 0),
      local.unstopped ?? 0,
    );
    return { ...local, late, suspended, ...(unstopped > 0 && { unstopped }) };
  }

  async function resumeAll({ number }: SharedConfig): Promise<ThawResult> {
    const local = (await waitForResume(number)) as ThawResult;
    await nodes.askOthers("freeze.goes", [number], TIMEOUT_MS + GRACE_MS);
    return local;
  }

  /**
   * Locates a part of the mesh; undefined if it runs on this node. Waits while the sector is unhosted or moving, and
   * rejects with MESH_NODE_SILENT if no node takes it.
   */
  async function remotePart(scope: string): Promise<RemoteActor | undefined> {
    await waitUntil(() => isHosted(scope), TIMEOUT_MS, `no node took over ${scope}`);
    const node = nodes.remoteHostOf(scope);
    return node === undefined
      ? remoteChildAt(nodes, endpoint.topology, scope)
      : { node, address: scope };
  }

  /** Whether some node runs the sector of `scope`, as far as this node knows. True for a scope outside any sector. */
  function isHosted(scope: string): boolean {
    const sector = endpoint.sectorOf(scope);
    const host = nodes.joined.hostOf(scope);
    return sector < 0 || (host === nodes.name ? endpoint.isHere(sector) : host !== undefined);
  }

  /** Thaws all partial freezes on all nodes. Rejects with MESH_NOT_FROZEN if there are none. */
  async function thawParts(): Promise<ThawResult> {
    await roles.unpublish();
    const { paused } = nodes.joined.config;
    // Wait for moving sectors: the next holder starts them frozen, and only then can thaw them.
    const areHosted = (): boolean => paused.every(({ subject }) => isHosted(subject));
    await waitUntil(areHosted, TIMEOUT_MS, "not every frozen part was taken over by a node");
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

  async function untilPaused(number: number): Promise<FreezeResult> {
    await waitUntil(() => (pause?.number ?? 0) >= number, TIMEOUT_MS);
    const paused = await (pause as { result: Promise<FreezeResult> }).result;
    return isFrozen() ? freezer.withdrawActs(paused) : paused;
  }

  async function waitForResume(number: number): Promise<unknown> {
    await waitUntil(() => nodes.joined.config.number >= number, TIMEOUT_MS);
    return resuming;
  }

  /** Resolves when everything that this node sent has arrived, and every held message is with a node. */
  async function untilSettled(): Promise<void> {
    const isSettled = (): boolean => !nodes.joined.isSending && endpoint.isSettled;
    // A sector move cannot finish during a pause, so a live cut gives up at once when one begins.
    const isMoving = (): boolean => Boolean(nodes.joined.config.passing) && !isSteady();
    await waitUntil(
      () => isSettled() || isMoving(),
      SETTLE_MS,
      "messages between nodes did not arrive",
    );
    if (isMoving()) throw new CutError("sectors", "a takeover or handover has begun");
  }

  /**
   * Combines the cuts of all nodes. If anything would be missing, rejects with MESH_NOT_PRESERVED, whose message begins
   * with `failure`.
   */
  async function joinAllCuts(
    failure = "cut: the mesh snapshot would be incomplete",
  ): Promise<JoinedCut> {
    try {
      const names = [nodes.name, ...nodes.others];
      // Twice, because a node that has settled may still get a message back.
      for (let round = 0; round < 2; round++)
        await Promise.all(
          names.map((name) => nodes.askOwner(name, "freeze.settled", [], SETTLE_MS + GRACE_MS)),
        );
      const remote = await Promise.all(names.slice(1).map((name) => fetchCut(name)));
      const parts = [await localCut(), ...remote];
      const sectorsByNode = Object.fromEntries(names.map((name, i) => [name, parts[i].sectors]));
      checkCoverage(parts[0].cut, sectorsByNode);
      const [lost] = nodes.joined.orphanedJournals;
      if (lost !== undefined)
        throw new CutError(
          "messages",
          `no node has taken over the unfinished messages in a lost node's journal (${lost})`,
        );
      const stored = await endpoint.store?.dump();
      return { cut: { ...joinCuts(parts), ...(stored && { stored }) }, sectorsByNode };
    } catch (cause) {
      throw new MeshError("MESH_NOT_PRESERVED", `${failure}: ${errorText(cause)}`, { cause });
    }
  }

  async function localCut(): Promise<CutPart> {
    // Other nodes may have sent messages since this one settled.
    await waitUntil(() => endpoint.isSettled, SETTLE_MS);
    const cut = await freezer.settledCut();
    return { cut, sectors: runningSectors() };
  }

  async function encodeLocalCut(): Promise<{
    readonly bytes: number;
    readonly sectors: readonly number[];
  }> {
    const { cut, sectors } = await localCut();
    encodedCut = Buffer.concat(encodeCut(cut));
    return { bytes: encodedCut.length, sectors };
  }

  async function fetchCut(node: string): Promise<CutPart> {
    const { bytes, sectors } = await nodes.ask(node, "freeze.cut", []);
    const pieces: Uint8Array[] = [];
    for (let from = 0; from < bytes;) {
      const piece = await nodes.ask(node, "freeze.piece", [from]);
      if (piece.length === 0)
        throw new MeshError("MESH_NODE_SILENT", `${node} no longer has its snapshot`);
      pieces.push(piece);
      from += piece.length;
    }
    return { cut: decodeCut(Buffer.concat(pieces)), sectors };
  }

  async function waitUntil(
    condition: () => boolean,
    timeoutMs: number,
    otherwise = "not all nodes paused",
  ): Promise<void> {
    for (let waitedMs = 0; !condition(); waitedMs += POLL_MS) {
      if (waitedMs >= timeoutMs)
        throw new MeshError("MESH_NODE_SILENT", `${otherwise} within ${timeoutMs} ms`);
      await pauseOn(later, POLL_MS);
    }
  }

  return {
    applyConfig,
    freeze,
    thaw,
    get isFrozen(): boolean {
      return isFrozen();
    },

    tick(): void {
      const { joined } = nodes;
      const { frozen, passing } = joined.config;
      if (frozen === null || !passing || liveSnapshots > 0) return;
      // Resume the mesh if the node that paused it is gone, or if this node paused it and failed to resume it.
      const isLocal = passing === joined.key;
      const isOrphaned = joined.isLeader && ![...joined.others.values()].includes(passing);
      if (!isLocal && !isOrphaned) return;
      liveSnapshots++;
      endLiveCut(frozen)
        .catch(logFailure(log, "warn", "could not resume the mesh after a live mesh snapshot"))
        .finally(() => {
          liveSnapshots--;
        });
    },

    async applyConfigAndWait(config: SharedConfig): Promise<void> {
      applyConfig(config);
      await pause?.result.catch(() => {});
    },

    /** A cut of all nodes, whether or not they are frozen; see `Mesh.liveCut`. */
    async liveCut(): Promise<LiveCut> {
      for (let attempt = 1; ; attempt++) {
        try {
          return await tryLiveCut();
        } catch (error) {
          if (!isDueToMove(error) || isFrozen() || attempt === CUT_ATTEMPTS) throw error;
        }
        await pauseOn(later, CUT_RETRY_MS);
      }
    },

    /** The cut of all nodes. Only the node that performed the freeze has it. */
    cut(): Cut {
      if (frozenCut !== undefined) return frozenCut.cut;
      throw new MeshError(
        "MESH_NOT_FROZEN",
        "cut: expected a mesh that was frozen as a whole, through this node",
      );
    },
  };
}

/** The workers of another node that have not paused, or the node itself if it did not answer. */
function lateOf({ node, value, error }: Reply<FreezeResult>): readonly LateWorker[] {
  if (error !== undefined) return [{ worker: node, sinceMs: TIMEOUT_MS }];
  return value.late.map((late) => ({ ...late, worker: `${node}/${late.worker}` }));
}
