import { deadlineError, MeshError } from "../../api/actor/errors.ts";
import {
  DoneIds,
  type LinkFrame,
  LinkReceiver,
  LinkSender,
} from "../../network/nodes/transport/link.ts";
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
  readonly sabotage?:
    | ((far: { receiver: LinkReceiver<unknown>; done: DoneIds }) => void)
    | undefined;
}

/** All simulated remote systems, and the links to them. */
export class SimulatedSystems {
  readonly #ports: ElsewherePorts;
  readonly #far: (FarSide | undefined)[];
  readonly #near: (NearSide | undefined)[];
  readonly #epochs: Float64Array;
  /** By agent: the heartbeats of this incarnation. A typed array, because all are updated every few seconds. */
  readonly #beats: Uint32Array;
  /** By deadline: the waiting calls, as alternating link ends and ids. */
  readonly #deadlines = new Map<number, (NearSide | number)[]>();

  constructor(ports: ElsewherePorts) {
    this.#ports = ports;
    this.#far = new Array(ports.agents).fill(undefined);
    this.#near = new Array(ports.agents).fill(undefined);
    this.#epochs = new Float64Array(ports.agents);
    this.#beats = new Uint32Array(ports.agents);
  }

  /** Creates the mesh's end for an agent's new incarnation. Replies to the previous one are discarded. */
  attach(agent: number): NearSide {
    const near = new NearSide(agent, ++this.#epochs[agent], this.#firstRetryMs(agent));
    this.#near[agent] = near;
    this.#beats[agent] = 0;
    return near;
  }

  /** Counts a heartbeat; returns how many there were before it. */
  beat(agent: number): number {
    return this.#beats[agent]++;
  }

  #firstRetryMs(agent: number): number {
    return Math.max(50, FIRST_RETRY * this.#ports.replays.roundTripMs(agent));
  }

  /** Drops the mesh's end when the agent's thread dies. Its pending call never settles. */
  detach(agent: number): void {
    const near = this.#near[agent];
    if (near === undefined) return;
    this.#forget(near);
    this.#near[agent] = undefined;
  }

  /** The round-trip and processing time of the agent's next message; undefined while it is partitioned. */
  probe(agent: number): Measured | undefined {
    const { network, replays } = this.#ports;
    if (network.isCut(agent)) return undefined;
    replays.next(agent);
    return { rttMs: replays.roundTripMs(agent), processingMs: replays.processingMs(agent) };
  }

  /**
   * Sends request `id` to the remote system. Rejects with MESH_DEADLINE at `deadlineMs`. An agent has one call pending
   * at a time. Without `wantsAnswer` the reply takes no time to return, as with trace agents: in an operation, an agent
   * is READY when its remote side is. The reply can still be lost.
   */
  call(near: NearSide, id: number, deadlineMs: number, wantsAnswer: boolean): Promise<Measured> {
    const { time } = this.#ports;
    return new Promise((resolve, reject) => {
      near.waitsFor = id;
      near.sentMs = time.currentMs;
      near.wantsAnswer = wantsAnswer;
      near.settle = resolve;
      near.fail = reject;
      if (deadlineMs < Number.POSITIVE_INFINITY) this.#deadlineOf(deadlineMs).push(near, id);
      const request = { id, deadlineMs, wantsAnswer };
      if (this.#callAtOnce(near, request)) return;
      const frame = near.sender.send(request, time.currentMs);
      if (frame === undefined) {
        this.#giveUp(near, id, new MeshError("SIMULATED_LINK", "the link's window is full"));
        return;
      }
      this.#carryRequest(near, frame);
      this.#watchNear(near);
    });
  }

  /**
   * The fast path for a fault-free exchange on an idle link: the reply time is known now, so the frames need not be
   * simulated one by one. False when it does not apply.
   */
  #callAtOnce(near: NearSide, request: Request): boolean {
    const { agent } = near;
    const { time, network, replays } = this.#ports;
    const far = this.#farOf(agent);
    const isQuiet = near.isQuiet && (far.sender === undefined || far.sender.waiting === 0);
    if (!isQuiet || far.done.has(request.id) || !network.isSmooth(agent, FRAMES)) return false;
    replays.next(agent);
    const roundTripMs = replays.roundTripMs(agent);
    const processingMs = replays.processingMs(agent);
    if (!far.take(request, time.currentMs + roundTripMs / 2, processingMs)) return true;
    const { id, wantsAnswer } = request;
    time.at(far.freeMs + (wantsAnswer ? roundTripMs / 2 : 0), () => {
      const reply = { id, processingMs, wantsAnswer };
      this.#finish(far, id);
      this.#ports.inside(agent, () => {
        if (this.#near[agent] === near) this.#answer(near, reply);
        // The caller is gone, but its successor may have asked again.
        else this.#reply(far, reply);
      });
    });
    return true;
  }

  /** Records a completed request, and reports a duplicate. */
  #finish({ agent, ended }: FarSide, id: number): void {
    if (ended.has(id))
      this.#ports.oracle.accuse("once", `agent ${agent} did ${id} twice in a remote system`);
    ended.add(id);
  }

  #answer(near: NearSide, { id, processingMs }: Reply): void {
    if (near.waitsFor !== id) return;
    const { settle, sentMs, wantsAnswer } = near;
    this.#forget(near);
    const wayMs = Math.max(0, this.#ports.time.currentMs - sentMs - processingMs);
    settle?.({ processingMs, rttMs: wantsAnswer ? wayMs : 2 * wayMs });
  }

  /** The calls with this deadline. All agents of an operation share one, and so share a timer. */
  #deadlineOf(deadlineMs: number): (NearSide | number)[] {
    const known = this.#deadlines.get(deadlineMs);
    if (known !== undefined) return known;
    const waiting: (NearSide | number)[] = [];
    this.#deadlines.set(deadlineMs, waiting);
    this.#ports.time.at(deadlineMs, () => {
      this.#deadlines.delete(deadlineMs);
      for (let i = 0; i < waiting.length; i += 2) {
        const near = waiting[i] as NearSide;
        const id = waiting[i + 1] as number;
        if (near.waitsFor !== id) continue;
        this.#ports.inside(near.agent, () => this.#giveUp(near, id, deadlineError()));
      }
    });
    return waiting;
  }

  #giveUp(near: NearSide, id: number, error: unknown): void {
    if (near.waitsFor !== id) return;
    const { fail } = near;
    this.#forget(near);
    fail?.(error);
  }

  #forget(near: NearSide): void {
    near.waitsFor = 0;
    near.settle = undefined;
    near.fail = undefined;
  }

  #carryRequest(near: NearSide, frame: LinkFrame<Request>): void {
    const { network, replays } = this.#ports;
    const { agent } = near;
    replays.next(agent);
    network.carry(agent, replays.roundTripMs(agent) / 2, () =>
      this.#onRequest(this.#farOf(agent), frame),
    );
  }

  #onRequest(far: FarSide, frame: LinkFrame<Request>): void {
    const { network, replays, inside, time } = this.#ports;
    const { agent, receiver } = far;
    if (frame.epoch > (far.sender?.epoch ?? 0)) {
      far.sender = new LinkSender(frame.epoch, { firstRetryMs: this.#firstRetryMs(agent) });
    }
    const requests = receiver.take(frame);
    const { acknowledgement } = receiver;
    network.carry(agent, replays.roundTripMs(agent) / 2, () => {
      inside(agent, () => {
        this.#near[agent]?.sender.acknowledge(acknowledgement, time.currentMs);
      });
    });
    for (const request of requests) this.#handleRequest(far, request);
  }

  #handleRequest(far: FarSide, request: Request): void {
    const { id, wantsAnswer } = request;
    const { time, replays } = this.#ports;
    if (far.done.has(id)) {
      // A repeat of a request that is still in progress is answered when that completes.
      if (far.ended.has(id)) this.#reply(far, { id, processingMs: 0, wantsAnswer });
      return;
    }
    const processingMs = replays.processingMs(far.agent);
    if (!far.take(request, time.currentMs, processingMs)) return;
    time.at(far.freeMs, () => {
      this.#finish(far, id);
      this.#reply(far, { id, processingMs, wantsAnswer });
    });
  }

  #reply(far: FarSide, reply: Reply): void {
    const { time } = this.#ports;
    far.sender ??= new LinkSender(0);
    const frame = far.sender.send(reply, time.currentMs);
    // The window is full because the caller has stopped acknowledging. It asks again if it needs the reply.
    if (frame === undefined) return;
    this.#carryReply(far, frame);
    this.#watchFar(far, far.sender);
  }

  #carryReply(far: FarSide, frame: LinkFrame<Reply>): void {
    const { network, inside, replays } = this.#ports;
    const { agent } = far;
    const backMs = frame.payload.wantsAnswer ? replays.roundTripMs(agent) / 2 : 0;
    network.carry(agent, backMs, () => inside(agent, () => this.#onReply(far, frame)));
  }

  #onReply(far: FarSide, frame: LinkFrame<Reply>): void {
    const { network, time, replays } = this.#ports;
    const { agent } = far;
    const near = this.#near[agent];
    if (near === undefined || near.epoch !== frame.epoch) return;
    const replies = near.receiver.take(frame);
    const { acknowledgement } = near.receiver;
    network.carry(agent, replays.roundTripMs(agent) / 2, () =>
      far.sender?.acknowledge(acknowledgement, time.currentMs),
    );
    for (const reply of replies) this.#answer(near, reply);
  }

  /** Retries unacknowledged frames while any remain. */
  #watchNear(near: NearSide): void {
    const { time } = this.#ports;
    const dueMs = near.sender.nextDueMs;
    if (dueMs >= near.retryAtMs) return;
    near.retryAtMs = dueMs;
    time.at(dueMs, () => {
      near.retryAtMs = Number.POSITIVE_INFINITY;
      // A dead incarnation sends nothing.
      if (this.#near[near.agent] !== near) return;
      for (const frame of near.sender.retry(time.currentMs)) this.#carryRequest(near, frame);
      if (near.sender.waiting > 0) this.#watchNear(near);
    });
  }

  #watchFar(far: FarSide, { nextDueMs }: LinkSender<Reply>): void {
    const { time } = this.#ports;
    if (nextDueMs >= far.retryAtMs) return;
    far.retryAtMs = nextDueMs;
    time.at(nextDueMs, () => {
      far.retryAtMs = Number.POSITIVE_INFINITY;
      const { sender } = far;
      if (sender === undefined) return;
      for (const frame of sender.retry(time.currentMs)) this.#carryReply(far, frame);
      if (sender.waiting > 0) this.#watchFar(far, sender);
    });
  }

  #farOf(agent: number): FarSide {
    let far = this.#far[agent];
    if (far === undefined) {
      far = new FarSide(agent);
      this.#ports.sabotage?.(far);
      this.#far[agent] = far;
    }
    return far;
  }
}
