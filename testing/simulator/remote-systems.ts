import { deadlineError, MeshError } from "../../base/api/actor/errors.ts";
import {
  DoneIds,
  type LinkFrame,
  LinkReceiver,
  LinkSender,
} from "../../features/network/nodes/transport/link.ts";
import type { Network } from "./network.ts";
import type { Oracle } from "./oracle.ts";
import type { Measured, Replays } from "./replays.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** Ids remembered for deduplication. A redelivered message may come after a whole mailbox of others. */
const IDS_KEPT = 2048;
/** Frames per exchange: the request, the reply, and an acknowledgement of each. */
const FRAMES = 4;
/** A frame is first retried after this many round trips. */
const FIRST_RETRY = 3;

/** A request to a remote system; a retry has the same `id`. */
interface Request {
  readonly id: number;
  readonly deadlineMs: number;
  /** Whether the caller waits for the answer to travel back, rather than only for the remote side to be READY. */
  readonly wantsAnswer: boolean;
}

interface Reply {
  readonly id: number;
  readonly processingMs: number;
  readonly wantsAnswer: boolean;
}

/** A remote system behind a proxy agent. It handles one request at a time, and each only once. */
class FarSide {
  readonly agent: number;
  /** Its own record of the requests that it has started, kept with its state. */
  readonly done: DoneIds = new DoneIds(IDS_KEPT);
  /** For the invariant check: the requests that really ended, either completed or expired before they began. */
  readonly ended: DoneIds = new DoneIds(2 * IDS_KEPT);
  freeMs = 0;
  retryAtMs: number = Number.POSITIVE_INFINITY;
  /** Undefined until a frame is simulated individually, which never happens for most systems. */
  sender: LinkSender<Reply> | undefined = undefined;
  #receiver: LinkReceiver<Request> | undefined = undefined;

  constructor(agent: number) {
    this.agent = agent;
  }

  get receiver(): LinkReceiver<Request> {
    this.#receiver ??= new LinkReceiver();
    return this.#receiver;
  }

  /** Queues a request behind the others, until `freeMs`. False if it would expire before it begins. */
  take({ id, deadlineMs }: Request, arrivalMs: number, processingMs: number): boolean {
    const beginMs = Math.max(this.freeMs, arrivalMs);
    const isLate = beginMs > deadlineMs;
    this.done.add(id);
    if (isLate) this.ended.add(id);
    else this.freeMs = beginMs + processingMs;
    return !isLate;
  }
}

/** The mesh's end of the link to a remote system. It lasts for one incarnation of its agent. */
export class NearSide {
  readonly agent: number;
  readonly epoch: number;
  /** The id of the pending call; 0 when there is none. */
  waitsFor = 0;
  sentMs = 0;
  wantsAnswer = false;
  settle: ((times: Measured) => void) | undefined = undefined;
  fail: ((error: unknown) => void) | undefined = undefined;
  retryAtMs: number = Number.POSITIVE_INFINITY;
  readonly #firstRetryMs: number;
  #sender: LinkSender<Request> | undefined = undefined;
  #receiver: LinkReceiver<Reply> | undefined = undefined;

  constructor(agent: number, epoch: number, firstRetryMs: number) {
    this.agent = agent;
    this.epoch = epoch;
    this.#firstRetryMs = firstRetryMs;
  }

  get sender(): LinkSender<Request> {
    this.#sender ??= new LinkSender(this.epoch, { firstRetryMs: this.#firstRetryMs });
    return this.#sender;
  }

  get receiver(): LinkReceiver<Reply> {
    this.#receiver ??= new LinkReceiver();
    return this.#receiver;
  }

  /** Whether it has no unacknowledged frames. */
  get isQuiet(): boolean {
    return this.#sender === undefined || this.#sender.waiting === 0;
  }
}

/** The dependencies of the remote systems. */
export interface ElsewherePorts {
  readonly time: VirtualTime;
  readonly network: Network;
  readonly oracle: Oracle;
  readonly replays: Replays;
  readonly agents: number;
  /** Runs `act` in the event loop of the agent's thread. */
  readonly inside: (agent: number, act: () => void) => void;
  /** Lets a test tamper with a remote system's receiver and deduplication. */
  readonly sabotage: ((far: Pick<FarSide, "receiver" | "done">) => void) | undefined;
}

/** All simulated remote systems, and the links to them. */
export interface SimulatedSystems {
  /** Creates the mesh's end for an agent's new incarnation. Replies to the previous one are discarded. */
  attach(agent: number): NearSide;
  /** Counts a heartbeat; returns how many there were before it. */
  beat(agent: number): number;
  /** Drops the mesh's end when the agent's thread dies. Its pending call never settles. */
  detach(agent: number): void;
  /** The round-trip and processing time of the agent's next message; undefined while it is partitioned. */
  probe(agent: number): Measured | undefined;
  /**
   * Sends request `id` to the remote system. Rejects with MESH_DEADLINE at `deadlineMs`. An agent has one call pending
   * at a time. Without `wantsAnswer` the reply takes no time to return, as with trace agents: in an operation, an agent
   * is READY when its remote side is. The reply can still be lost.
   */
  call(near: NearSide, id: number, deadlineMs: number, wantsAnswer: boolean): Promise<Measured>;
}

/** Creates the remote systems of a run. */
export function simulatedSystems(ports: ElsewherePorts): SimulatedSystems {
  const { time, network, oracle, replays, agents, inside, sabotage } = ports;
  const farSides = new Array<FarSide | undefined>(agents).fill(undefined);
  const nearSides = new Array<NearSide | undefined>(agents).fill(undefined);
  const epochs = new Float64Array(agents);
  /** By agent: the heartbeats of this incarnation. A typed array, because all are updated every few seconds. */
  const beats = new Uint32Array(agents);
  /** By deadline: the waiting calls, as alternating link ends and ids. */
  const deadlines = new Map<number, (NearSide | number)[]>();

  function attach(agent: number): NearSide {
    const near = new NearSide(agent, ++epochs[agent], firstRetryMs(agent));
    nearSides[agent] = near;
    beats[agent] = 0;
    return near;
  }

  function beat(agent: number): number {
    return beats[agent]++;
  }

  function firstRetryMs(agent: number): number {
    return Math.max(50, FIRST_RETRY * replays.roundTripMs(agent));
  }

  function detach(agent: number): void {
    const near = nearSides[agent];
    if (near === undefined) return;
    forget(near);
    nearSides[agent] = undefined;
  }

  function probe(agent: number): Measured | undefined {
    if (network.isCut(agent)) return undefined;
    replays.next(agent);
    return { rttMs: replays.roundTripMs(agent), processingMs: replays.processingMs(agent) };
  }

  function call(
    near: NearSide,
    id: number,
    deadlineMs: number,
    wantsAnswer: boolean,
  ): Promise<Measured> {
    return new Promise((resolve, reject) => {
      near.waitsFor = id;
      near.sentMs = time.currentMs;
      near.wantsAnswer = wantsAnswer;
      near.settle = resolve;
      near.fail = reject;
      if (deadlineMs < Number.POSITIVE_INFINITY) deadlineOf(deadlineMs).push(near, id);
      const request = { id, deadlineMs, wantsAnswer };
      if (callAtOnce(near, request)) return;
      const frame = near.sender.send(request, time.currentMs);
      if (frame === undefined) {
        giveUp(near, id, new MeshError("SIMULATED_LINK", "the link's window is full"));
        return;
      }
      carryRequest(near, frame);
      const isAlive = (): boolean => nearSides[near.agent] === near;
      retry(near, (again) => carryRequest(near, again), isAlive);
    });
  }

  /**
   * The fast path for a fault-free exchange on an idle link: the reply time is known now, so the frames need not be
   * simulated one by one. False when it does not apply.
   */
  function callAtOnce(near: NearSide, request: Request): boolean {
    const { agent } = near;
    const far = farOf(agent);
    const isQuiet = near.isQuiet && (far.sender === undefined || far.sender.waiting === 0);
    if (!isQuiet || far.done.has(request.id) || !network.isSmooth(agent, FRAMES)) return false;
    replays.next(agent);
    const roundTripMs = replays.roundTripMs(agent);
    const processingMs = replays.processingMs(agent);
    if (!far.take(request, time.currentMs + roundTripMs / 2, processingMs)) return true;
    const { id, wantsAnswer } = request;
    time.at(far.freeMs + (wantsAnswer ? roundTripMs / 2 : 0), () => {
      const reply = { id, processingMs, wantsAnswer };
      finish(far, id);
      inside(agent, () => {
        if (nearSides[agent] === near) answer(near, reply);
        // The caller is gone, but its successor may have asked again.
        else sendReply(far, reply);
      });
    });
    return true;
  }

  /** Records a completed request, and reports a duplicate. */
  function finish({ agent, ended }: FarSide, id: number): void {
    if (ended.has(id)) oracle.accuse("once", `agent ${agent} did ${id} twice in a remote system`);
    ended.add(id);
  }

  function answer(near: NearSide, { id, processingMs }: Reply): void {
    if (near.waitsFor !== id) return;
    const { settle, sentMs, wantsAnswer } = near;
    forget(near);
    const wayMs = Math.max(0, time.currentMs - sentMs - processingMs);
    settle?.({ processingMs, rttMs: wantsAnswer ? wayMs : 2 * wayMs });
  }

  /** The calls with this deadline. All agents of an operation share one, and so share a timer. */
  function deadlineOf(deadlineMs: number): (NearSide | number)[] {
    const known = deadlines.get(deadlineMs);
    if (known !== undefined) return known;
    const waiting: (NearSide | number)[] = [];
    deadlines.set(deadlineMs, waiting);
    time.at(deadlineMs, () => {
      deadlines.delete(deadlineMs);
      for (let i = 0; i < waiting.length; i += 2) {
        const near = waiting[i] as NearSide;
        const id = waiting[i + 1] as number;
        if (near.waitsFor !== id) continue;
        inside(near.agent, () => giveUp(near, id, deadlineError()));
      }
    });
    return waiting;
  }

  function giveUp(near: NearSide, id: number, error: unknown): void {
    if (near.waitsFor !== id) return;
    const { fail } = near;
    forget(near);
    fail?.(error);
  }

  function forget(near: NearSide): void {
    near.waitsFor = 0;
    near.settle = undefined;
    near.fail = undefined;
  }

  function carryRequest(near: NearSide, frame: LinkFrame<Request>): void {
    const { agent } = near;
    replays.next(agent);
    network.carry(agent, replays.roundTripMs(agent) / 2, () => onRequest(farOf(agent), frame));
  }

  function onRequest(far: FarSide, frame: LinkFrame<Request>): void {
    const { agent, receiver } = far;
    if (frame.epoch > (far.sender?.epoch ?? 0)) {
      far.sender = new LinkSender(frame.epoch, { firstRetryMs: firstRetryMs(agent) });
    }
    const requests = receiver.take(frame);
    const { acknowledgement } = receiver;
    network.carry(agent, replays.roundTripMs(agent) / 2, () => {
      inside(agent, () => {
        nearSides[agent]?.sender.acknowledge(acknowledgement, time.currentMs);
      });
    });
    for (const request of requests) handleRequest(far, request);
  }

  function handleRequest(far: FarSide, request: Request): void {
    const { id, wantsAnswer } = request;
    if (far.done.has(id)) {
      // A repeat of a request that is still in progress is answered when that completes.
      if (far.ended.has(id)) sendReply(far, { id, processingMs: 0, wantsAnswer });
      return;
    }
    const processingMs = replays.processingMs(far.agent);
    if (!far.take(request, time.currentMs, processingMs)) return;
    time.at(far.freeMs, () => {
      finish(far, id);
      sendReply(far, { id, processingMs, wantsAnswer });
    });
  }

  function sendReply(far: FarSide, reply: Reply): void {
    far.sender ??= new LinkSender(0);
    const frame = far.sender.send(reply, time.currentMs);
    // The window is full because the caller has stopped acknowledging. It asks again if it needs the reply.
    if (frame === undefined) return;
    carryReply(far, frame);
    retry(far, (again) => carryReply(far, again));
  }

  function carryReply(far: FarSide, frame: LinkFrame<Reply>): void {
    const { agent } = far;
    const backMs = frame.payload.wantsAnswer ? replays.roundTripMs(agent) / 2 : 0;
    network.carry(agent, backMs, () => inside(agent, () => onReply(far, frame)));
  }

  function onReply(far: FarSide, frame: LinkFrame<Reply>): void {
    const { agent } = far;
    const near = nearSides[agent];
    if (near === undefined || near.epoch !== frame.epoch) return;
    const replies = near.receiver.take(frame);
    const { acknowledgement } = near.receiver;
    network.carry(agent, replays.roundTripMs(agent) / 2, () =>
      far.sender?.acknowledge(acknowledgement, time.currentMs),
    );
    for (const reply of replies) answer(near, reply);
  }

  /** Retries an end's unacknowledged frames while any remain. `isAlive` turns false when the end stops sending. */
  function retry<Payload>(
    end: { retryAtMs: number; readonly sender: LinkSender<Payload> | undefined },
    carry: (frame: LinkFrame<Payload>) => void,
    isAlive?: () => boolean,
  ): void {
    const dueMs = end.sender?.nextDueMs ?? Number.POSITIVE_INFINITY;
    if (dueMs >= end.retryAtMs) return;
    end.retryAtMs = dueMs;
    time.at(dueMs, () => {
      end.retryAtMs = Number.POSITIVE_INFINITY;
      const { sender } = end;
      if (sender === undefined || isAlive?.() === false) return;
      for (const frame of sender.retry(time.currentMs)) carry(frame);
      if (sender.waiting > 0) retry(end, carry, isAlive);
    });
  }

  function farOf(agent: number): FarSide {
    let far = farSides[agent];
    if (far === undefined) {
      far = new FarSide(agent);
      sabotage?.(far);
      farSides[agent] = far;
    }
    return far;
  }

  return { attach, beat, detach, probe, call };
}
