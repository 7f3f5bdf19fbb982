import { sectorAddress } from "../../../../base/coordination/topology/address.ts";
import { logFailure } from "../../../../base/platform/log-failure.ts";
import { OperationFlag } from "../../../../mailbox/operation-frame.ts";
import { SectorShare } from "../../../../operations/orchestrator/gather.ts";
import { type KnownOperation, type OperationEnd, wordsOf } from "../gateway/operation-records.ts";
import { HERE } from "../gateway/sent-operation.ts";
import type { NodeParts } from "../node-parts.ts";
import { NodeKind } from "../transport/node-message.ts";
import type { Args, Call, Result } from "./calls.ts";
import type { EndedOperations } from "./ended-operations.ts";
import type { LocalServices } from "./local-services.ts";
import type { NodeClient } from "./node-client.ts";

/** What one node knows about an operation. */
interface NodeReport {
  /** The reporting node's key: its name and incarnation. */
  readonly node: string;
  readonly known: KnownOperation;
}

/** Dependencies of {@link operationTakeovers}. */
export interface TakeoverPorts extends NodeParts<"endpoint" | "clock" | "log"> {
  readonly local: Pick<LocalServices, "gathers" | "unfinished" | "freezer">;
  readonly ended: Pick<EndedOperations, "has">;
  readonly nodes: NodeClient;
}

/** The takeover of lost nodes' operations. */
export interface OperationTakeovers {
  /** Called about once a second. */
  tick(): void;
}

/**
 * Resumes the operations of a lost node. The node with the orchestrator role asks all nodes what they know about each
 * operation, receives their reports from then on, and resends the lost node's own parts to the new hosts of its
 * sectors. An operation past its deadline ends with the results so far.
 *
 * The lost node's own agents are asked again unless its journal shows that they had finished. Without a journal entry
 * (no `dataDir`, or a broadcast) only read-only operations are repeated; in others those agents count as TRANSIT. An
 * operation that was still waiting for sectors to confirm ends as `gate-failed`. A node that comes back does not start
 * the operation again.
 */
export function operationTakeovers(ports: TakeoverPorts): OperationTakeovers {
  let isResuming = false;
  const { nodes, endpoint, clock, log } = ports;
  const { gathers, unfinished, freezer } = ports.local;
  const { records } = endpoint.operations.taken;
  nodes.handle({
    "operations.of": (key) => records.of(key),
    "operations.known": (key, operation) => records.known(key, operation, clock.nowMs()) ?? null,
    "operations.had": (messageId) => records.wasReported(messageId),
    "operations.lost": (key) => void endpoint.operations.lost.add(key),
    "operations.end-of": (messageId, operation) => records.endOf(messageId, operation) ?? null,
    "operations.end": (key, operation, { isAborted }) =>
      void endpoint.operations.receive(key, [NodeKind.OVER, operation, isAborted], 0),
  });

  async function resumeAll(lost: string): Promise<void> {
    const reports = await askEvery("operations.of", [lost]);
    const operations = new Set(reports.flatMap(({ value }) => value));
    await Promise.all([...operations].map((operation) => resumeUnlessEnded(lost, operation)));
  }

  async function reportsOf(lost: string, operation: number): Promise<NodeReport[]> {
    const answers = await askEvery("operations.known", [lost, operation]);
    return answers.flatMap(({ node, value }) => (value === null ? [] : [{ node, known: value }]));
  }

  /** The operation's end, if any node has heard of it. Rejects if a node does not answer. */
  async function endOf(messageId: string, operation: number): Promise<OperationEnd | undefined> {
    const replies = await nodes.askOthers("operations.end-of", [messageId, operation]);
    for (const { error } of replies) if (error) throw error;
    if (ports.ended.has(messageId)) return { isAborted: true };
    return replies.find(({ value }) => value)?.value ?? records.endOf(messageId, operation);
  }

  /** A node that has heard of the end has dropped its agents' outcomes, so they would act again. */
  async function resumeUnlessEnded(lost: string, operation: number): Promise<void> {
    const [first] = await reportsOf(lost, operation);
    if (first === undefined) return;
    const end = await endOf(first.known.about.messageId, operation);
    if (end === undefined) await resume(lost, operation);
    else await nodes.askAll("operations.end", [lost, operation, end]);
  }

  async function resume(lost: string, operation: number): Promise<void> {
    const reports = await reportsOf(lost, operation);
    // This node's own record comes first, and is preferred because it uses the local clock.
    const [first] = reports;
    if (first === undefined) return;
    // A backup may have paused the mesh while the nodes answered. Failing here leaves the operation for a later tick.
    freezer.assertNotFrozen("operation");
    const { shares, hosts } = sharesOf(reports);
    const number = gathers.nextOperation();
    const isOpen = reports.some(({ known }) => known.gather.threshold === 0);
    const keepers = reports.flatMap(({ node }) => (node === HERE ? [] : [node]));
    endpoint.operations.adopt(number, { from: lost, operation, hosts, keepers, isOpen });
    const { gather, nowMs } = first.known;
    const shiftMs = first.node === HERE ? 0 : clock.nowMs() - nowMs;
    const threshold = isOpen ? 0 : 1;
    unfinished.resumeOperation(
      { ...gather, threshold, operation: number, shares: [] },
      shares,
      shiftMs,
    );
  }

  /** The progress of each sector, and the hosts of the parts still running. */
  function sharesOf(reports: readonly NodeReport[]): {
    readonly shares: ReadonlyMap<number, SectorShare>;
    readonly hosts: ReadonlyMap<number, string>;
  } {
    const { topology } = endpoint;
    const [{ known }] = reports;
    const { flags } = known.gather;
    const { isJournaled, messageId } = known.about;
    const holds = (flags & OperationFlag.HOLD) !== 0;
    // Do not resend to agents that may have acted and would act again. Their outcome is reported as unknown.
    const mayRepeat = isJournaled || (flags & OperationFlag.LOOKS) !== 0;
    const shares = new Map<number, SectorShare>();
    const hosts = new Map<number, string>();
    for (const [sector, map] of known.whom) {
      const share = new SectorShare(sector, topology.agentsPerSector);
      if (map === null) share.addAll(topology.agentsPerSector);
      else share.adopt([...wordsOf(map)], []);
      shares.set(sector, share);
      const parts = reports.flatMap(({ node, known: { parts: all } }) =>
        all.filter(([of]) => of === sector).map(([, maps, final]) => ({ node, maps, final })),
      );
      for (const { maps } of parts) share.learn(wordsOf(maps));
      const host = hostOf(sector);
      share.final = parts.some(({ final }) => final);
      share.sent = !share.final && parts.some(({ node }) => node === host);
      if (share.sent) hosts.set(sector, host as string);
      if (share.final || share.sent) continue;
      share.final = parts.length === 0 && !mayRepeat;
      share.carried = true;
      records.recall(messageId, share, holds);
    }
    return { shares, hosts };
  }

  /** The key (name and incarnation) of a sector's host; `HERE` for this node. */
  function hostOf(sector: number): string | undefined {
    const name = nodes.hostOf(sectorAddress(sector));
    return name === nodes.name ? HERE : nodes.joined.others.get(name ?? "");
  }

  /** Asks this node and all others, and labels the answers with link keys. Rejects if a node does not answer. */
  function askEvery<C extends Call>(
    call: C,
    args: Args<C>,
  ): Promise<{ readonly node: string; readonly value: Result<C> }[]> {
    const keys = [[nodes.name, HERE], ...nodes.joined.others];
    return Promise.all(
      keys.map(async ([name, node]) => ({ node, value: await nodes.askOwner(name, call, args) })),
    );
  }

  /** The orchestrator may have started after the loss, for example as the lost node's next process. */
  function reportLost(): void {
    for (const key of endpoint.operations.lost)
      if (records.of(key).length > 0) void nodes.askOthers("operations.lost", [key]);
  }

  return {
    tick(): void {
      const { isLeader, config, others } = nodes.joined;
      const { lost } = endpoint.operations;
      if (isResuming || config.frozen !== null || !endpoint.isFullyHosted) return;
      // A node that is back was only briefly unreachable.
      for (const node of others.values()) lost.delete(node);
      if (!isLeader) {
        reportLost();
        return;
      }
      const [node] = lost;
      if (node === undefined) return;
      isResuming = true;
      resumeAll(node)
        .then(() => {
          lost.delete(node);
          log.info({ node }, "a lost node's unfinished operations have been resumed");
        })
        // A node did not answer, or the mesh is paused. Retry on the next tick.
        .catch(logFailure(log, "warn", "could not resume a lost node's operations yet", { node }))
        .finally(() => {
          isResuming = false;
        });
    },
  };
}
