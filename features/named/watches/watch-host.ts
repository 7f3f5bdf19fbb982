import type { WatchRequest } from "../../../actors/thread/control-requests.ts";
import { sectorOfName } from "../../../actors/thread/names.ts";
import { actionOf, argumentsOf, type Call } from "../../../base/api/named/call.ts";
import type { CallOrigin } from "../../../base/api/named/client-port.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import { isThenable } from "../../../base/platform/promises.ts";
import { admits, readsClock } from "../access/rule.ts";
import type { Activation } from "../activation.ts";
import { actionFeature } from "../calls/code-features.ts";
import { ENVELOPE_BYTES, type LargeResults } from "../calls/large-results.ts";
import { requestFeature } from "../calls/request-feature.ts";
import { unknownAction } from "../calls/stubs.ts";
import type { KindEntry } from "../catalog.ts";
import type { EventHost } from "../events/event-host.ts";
import { CommittedContext } from "../reads/read-context.ts";
import { COMMIT_LOST, SnapshotContext } from "../reads/snapshot-context.ts";
import { committed, pause, thawed } from "../thread.ts";
import { hasUser } from "../users.ts";
import type { WorkerParts } from "../worker-parts.ts";
import {
  READ_MS,
  RENEW_MS,
  type ViewReport,
  type WatchReply,
  type WatchReport,
} from "./protocol.ts";
import { WatchContext, WatchView } from "./view.ts";

/** A hub's watches are dropped if it sends no request for a whole period of this length, ms. */
const EXPIRY_MS = 4 * RENEW_MS;
/** Reads give the thread back to other work after this time, ms. */
const SLICE_MS = 20;

/** The dependencies of {@link WatchHost}. */
export interface WatchParts
  extends Pick<
    WorkerParts,
    "thread" | "codec" | "catalog" | "store" | "directory" | "snapshots" | "progress" | "callMain"
  > {
  readonly events: EventHost;
  readonly results: LargeResults;
  /** Whether the agent can be read without a turn: it is loaded, and its `onLoad` has run. */
  isReady(activation: Activation): boolean;
  isOnDisk(activation: Activation): boolean;
}

type Outcome = { readonly result: unknown } | { readonly error: unknown };

interface Watcher {
  readonly id: number;
  readonly call: Call;
  readonly origin: CallOrigin;
  /** The encoded `call` and `origin`, as strings for grouping equal watchers. */
  readonly callKey: string;
  readonly userKey: string;
  /** The view that has this watcher's result; undefined until its read has run. */
  view: WatchView | undefined;
}

/** The watches that one hub (a node's main thread) has of one agent. */
class HubWatches {
  readonly watchers = new Map<number, Watcher>();
  /** The views, by `callKey`. If a read uses `ctx.caller`, its key is `callKey` followed by `userKey`. */
  views = new Map<string, WatchView>();
  lastView = 0;
  /** The id of the hub's latest request. */
  request = 0;
  isUsed = true;
  /** The agent has committed since the last evaluation began, and the hub has been told. */
  hasChanged = false;
  /** `ctx.progress` or `ctx.local` has changed since the last evaluation began, and the hub has been told. */
  hasNewProgress = false;
  /** One of its reads has used `ctx.local`. */
  readsLocal = false;
  hasNewWatchers = false;
}

/**
 * Evaluates watched reads on a worker. Watches are kept by agent name and only in memory, so they neither create an
 * agent nor keep it loaded.
 */
export class WatchHost {
  readonly #parts: WatchParts;
  /** By agent and hub. */
  readonly #agents = new Map<string, Map<string, HubWatches>>();
  #isSweeping = false;
  #sliceEndMs = 0;
  #pause: Promise<void> | undefined;

  constructor(parts: WatchParts) {
    this.#parts = parts;
  }

  /** Call it in the cycle of each commit. */
  onCommit(agent: string): void {
    if (this.#agents.size > 0) this.#notify(agent, "hasChanged");
  }

  /** Call it when the agent's `ctx.progress` has changed. */
  onProgress(agent: string): void {
    this.#notify(agent, "hasNewProgress");
  }

  /** Call it when an action may have changed the agent's `ctx.local`. */
  onLocal(agent: string): void {
    if (this.#agents.size > 0) this.#notify(agent, "hasNewProgress", true);
  }

  #notify(agent: string, change: "hasChanged" | "hasNewProgress", isLocal = false): void {
    for (const [hub, watches] of this.#agents.get(agent) ?? []) {
      if (isLocal && !watches.readsLocal) continue;
      if (!watches.hasChanged && !watches.hasNewProgress)
        this.#parts.events.post({ agent, hub, notice: { type: "changed" } });
      watches[change] = true;
    }
  }

  /** Answers a hub. Rejects if the agent's sector is not here, or its commits cannot be confirmed. */
  async answer(request: WatchRequest): Promise<WatchReply> {
    const { thread, directory, results, callMain } = this.#parts;
    const { agent } = request;
    // Wait, so that this does not run inside the cycle that delivered the request.
    await thawed(thread);
    const sector = sectorOfName(agent, thread.view.topology.sectors);
    if (!directory.isOpen(sector)) throw new Error("the sector is moving");
    const watches = this.#register(request);
    if (watches === undefined) return { status: "forgotten" };
    if (watches.watchers.size === 0 || !this.#mayHaveChanged(agent, watches))
      return { status: "unchanged" };
    const missing = this.#missingRead(agent, watches);
    if (
      missing !== undefined &&
      (await requestFeature(this.#parts, sector, missing)) === "available"
    )
      throw new Error("the sector is moving to a node that has the watched read");
    const activation = directory.find(agent);
    if (activation === undefined || !this.#parts.isReady(activation)) return { status: "unloaded" };
    const report = await this.#evaluate(watches, activation);
    // No watcher may see what a crash or a takeover could still undo.
    if (!this.#parts.isOnDisk(activation)) await committed(thread);
    if (thread.plan.hasNodes) await callMain({ type: "confirm" });
    if (this.#agents.get(agent)?.get(request.hub) !== watches)
      throw new Error("the agent's sector has moved to another node");
    const bytes = this.#parts.codec.copyOf(report, "result");
    const fits = bytes.length <= thread.plan.maxPayloadBytes - ENVELOPE_BYTES;
    return { status: "changed", report: fits ? bytes : results.keep(bytes) };
  }

  #mayHaveChanged(agent: string, watches: HubWatches): boolean {
    const { hasChanged, hasNewProgress, hasNewWatchers, views, watchers } = watches;
    if (hasChanged || hasNewProgress || hasNewWatchers || [...views.values()].some(isUnsettled))
      return true;
    const kind = this.#parts.catalog.find(kindOfName(agent));
    return (
      kind !== undefined &&
      readsClock(kind) &&
      [...watchers.values()].some(({ origin }) => hasUser(origin))
    );
  }

  /**
   * If a newly watched read is missing from this node's code, the feature name with which to ask for a node that has
   * it.
   */
  #missingRead(agent: string, { watchers, hasNewWatchers }: HubWatches): string | undefined {
    const kind = hasNewWatchers ? this.#parts.catalog.find(kindOfName(agent)) : undefined;
    if (kind === undefined) return undefined;
    for (const { call } of watchers.values())
      if (!kind.actions.has(actionOf(call) as string))
        return actionFeature(kind.name, actionOf(call));
    return undefined;
  }

  /**
   * Forgets the watches of a sector that moves away, and notifies their hubs so that they ask the sector's new host.
   */
  release(sector: number): void {
    const { sectors } = this.#parts.thread.view.topology;
    for (const agent of this.#agents.keys()) {
      if (sectorOfName(agent, sectors) !== sector) continue;
      this.onCommit(agent);
      this.#agents.delete(agent);
    }
  }

  /**
   * Applies a request's added and removed watchers. Returns undefined if this worker has not seen the hub's previous
   * request.
   */
  #register(request: WatchRequest): HubWatches | undefined {
    const { agent, hub, id, after, added, removed } = request;
    const { codec } = this.#parts;
    const hubs = this.#agents.get(agent) ?? new Map<string, HubWatches>();
    const watches = after === 0 ? new HubWatches() : hubs.get(hub);
    if (watches?.request !== after) return undefined;
    watches.request = id;
    watches.isUsed = true;
    watches.hasNewWatchers ||= added.length > 0;
    for (const each of removed) watches.watchers.delete(each);
    for (const [each, call, origin] of added)
      watches.watchers.set(each, {
        id: each,
        call: codec.decode(call) as Call,
        origin: codec.decode(origin) as CallOrigin,
        callKey: Buffer.from(call).toString("latin1"),
        userKey: Buffer.from(origin).toString("latin1"),
        view: undefined,
      });
    this.#agents.set(agent, hubs.set(hub, watches));
    if (watches.watchers.size === 0) this.#forget(agent, hub);
    if (!this.#isSweeping) this.#sweep();
    return watches;
  }

  #forget(agent: string, hub: string): void {
    const hubs = this.#agents.get(agent);
    if (hubs?.delete(hub) && hubs.size === 0) this.#agents.delete(agent);
  }

  #sweep(): void {
    for (const [agent, hubs] of this.#agents)
      for (const [hub, watches] of hubs) {
        if (!watches.isUsed) this.#forget(agent, hub);
        watches.isUsed = false;
      }
    this.#isSweeping = this.#agents.size > 0;
    if (this.#isSweeping) void pause(this.#parts.thread, EXPIRY_MS).then(() => this.#sweep());
  }

  async #evaluate(watches: HubWatches, activation: Activation): Promise<WatchReport> {
    const { thread, directory } = this.#parts;
    const isOnlyProgress = !watches.hasChanged && !watches.hasNewWatchers;
    watches.hasChanged = false;
    watches.hasNewProgress = false;
    watches.hasNewWatchers = false;
    activation.usedMs = thread.ports.clock.nowMs();
    this.#sliceEndMs = activation.usedMs + SLICE_MS;
    const refused = this.#refuse(watches, activation);
    let checkedRevision = activation.revision;
    const earlier = watches.views;
    const isCurrent = (view: WatchView | undefined): boolean =>
      isOnlyProgress && view !== undefined && !view.showsProgress && !isUnsettled(view);
    const outdated = [...watches.watchers.values()].filter(({ view }) => !isCurrent(view));
    watches.views = new Map([...earlier].filter(([, view]) => isCurrent(view)));
    const views: ViewReport[] = Array.from(watches.views.values(), ({ id }) => ({ id }));
    const moved: [number, number][] = [];
    /**
     * Runs the read once for a group of watchers with equal arguments. Returns the watchers that cannot share the
     * result, because it depends on the user.
     */
    const share = async (given: readonly Watcher[]): Promise<Watcher[]> => {
      while (thread.ports.clock.nowMs() > this.#sliceEndMs) await this.#nextSlice();
      // If the agent has committed meanwhile, check `allow` again, so that the rule and the read see the same commit.
      if (directory.find(activation.name) !== activation)
        throw new Error("the agent has restarted");
      if (activation.revision !== checkedRevision) {
        checkedRevision = activation.revision;
        refused.push(...this.#refuse(watches, activation));
      }
      const group = given.filter(({ id }) => watches.watchers.has(id));
      if (group.length === 0) return [];
      const [{ call, origin, callKey, userKey }] = group;
      const ctx = new WatchContext(this.#parts, activation, origin);
      ctx.onLocal = () => {
        watches.readsLocal = true;
      };
      let outcome = this.#read(ctx, activation, call);
      if (outcome instanceof Promise) outcome = await outcome;
      if ("result" in outcome && outcome.result === COMMIT_LOST) return share(group);
      // Also add the user if the plain key is taken: a read may use `ctx.caller` for one user and, after a commit, not
      // for the next.
      const key = ctx.isPersonal || watches.views.has(callKey) ? callKey + userKey : callKey;
      const view = earlier.get(key) ?? new WatchView(thread, ++watches.lastView);
      view.showsProgress = ctx.hasReadProgress;
      view.isVolatile = ctx.isVolatile;
      watches.views.set(key, view);
      views.push("error" in outcome ? view.fail(outcome.error) : view.succeed(outcome.result));
      return group.filter((watcher) => {
        if (ctx.isPersonal && watcher.userKey !== userKey) return true;
        if (watcher.view !== view) moved.push([watcher.id, view.id]);
        watcher.view = view;
        return false;
      });
    };
    await Promise.all(
      groupsOf(outdated, "callKey").map(async (group) =>
        Promise.all(groupsOf(await share(group), "userKey").map(share)),
      ),
    );
    return { views, moved, refused };
  }

  /** Removes and returns the watchers that the kind's `allow` refuses now. */
  #refuse({ watchers }: HubWatches, activation: Activation): number[] {
    const ctx = new CommittedContext(this.#parts, activation);
    const refused: number[] = [];
    for (const { id, origin, call } of watchers.values())
      if (!admits(this.#parts, activation, origin, call, ctx)) refused.push(id);
    for (const id of refused) watchers.delete(id);
    return refused;
  }

  #read(ctx: WatchContext, activation: Activation, call: Call): Outcome | Promise<Outcome> {
    const { codec } = this.#parts;
    const { reads, outline } = activation.kind as KindEntry;
    try {
      const read = reads?.get(actionOf(call) as string);
      if (read === undefined) throw unknownAction(outline, actionOf(call));
      const result = SnapshotContext.run(
        ctx,
        read,
        codec.clone(argumentsOf(call)) as unknown[],
        READ_MS,
      );
      if (!isThenable(result)) return { result };
      return Promise.resolve(result).then(
        (value) => ({ result: value }),
        (error) => ({ error }),
      );
    } catch (error) {
      return { error };
    }
  }

  #nextSlice(): Promise<void> {
    const { thread } = this.#parts;
    this.#pause ??= pause(thread, 0).then(() => {
      this.#pause = undefined;
      this.#sliceEndMs = thread.ports.clock.nowMs() + SLICE_MS;
    });
    return this.#pause;
  }
}

/** Whether a view may change without a commit or a notice. */
function isUnsettled({ isTroubled, isVolatile }: WatchView): boolean {
  return isTroubled || isVolatile;
}

function groupsOf(watchers: Iterable<Watcher>, field: "callKey" | "userKey"): Watcher[][] {
  const groups = new Map<string, Watcher[]>();
  for (const watcher of watchers)
    if (groups.get(watcher[field])?.push(watcher) === undefined)
      groups.set(watcher[field], [watcher]);
  return [...groups.values()];
}
