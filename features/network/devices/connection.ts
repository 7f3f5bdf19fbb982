import { randomBytes } from "node:crypto";
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import type { DeviceConnection, DeviceTransport } from "../../../base/api/named/device-access.ts";
import type { Delivery } from "../../../base/api/named/devices.ts";
import {
  CLOSE_CODES,
  type CloseReason,
  type DeviceFrame,
  type HelloFrame,
  type JoinFrame,
  MAX_AGENTS_PER_CONNECTION,
  PROTOCOL_VERSION,
  type RekeyFrame,
} from "../../../base/api/protocol/frames.ts";
import {
  HEARTBEAT_HEADER_BYTES,
  HEARTBEAT_RECORD_BYTES,
  HEARTBEAT_TYPE,
  HeaderAt,
  RecordAt,
} from "../../../base/api/protocol/heartbeat.ts";
import {
  checkHeartbeat,
  FrameError,
  parseDeviceFrames,
} from "../../../base/api/protocol/parse-device-frame.ts";
import { TokenBucket } from "../../../base/coordination/primitives/token-bucket.ts";
import type { ConnectionClock } from "./connection-clock.ts";
import type { JoinEndpoint } from "./endpoint.ts";
import { encodeFrame, writeBatches } from "./frame-writer.ts";
import type { Joiner } from "./join-queue.ts";
import { JoinedAgent } from "./joined-agent.ts";
import * as Limit from "./limits.ts";
import { bodyOf, MessageGroup } from "./message-text.ts";
import { DeviceRefusalError, refusalOf } from "./refusal.ts";
import type { Admission } from "./roster.ts";

/** On a slow link, agents join after this time even if the burst of pings has not ended, ms. */
const BURST_MS = 1000;
/** Pings get rarer with a connection's age, from the first interval to the second, ms. */
const [YOUNG_PING_MS, OLD_PING_MS, AGE_PER_INTERVAL] = [500, 5000, 8];
/** Waiting joins at which reading pauses. */
const MAX_WAITING_JOINS = 512;
/** Frames that a message lets its device send: two answers of the largest size. */
const MESSAGE_CREDIT = 2 * (2 + Limit.MAX_FRAME_BYTES / Limit.JSON_BYTES_PER_FRAME);
/** A `rekey` counts as this many frames, because it writes to the store. */
const REKEY_COST = 10;
/** Processing times and queue depths are cut to these, so that no device can overflow an aggregate. */
const [MAX_PROCESSING_MS, MAX_QUEUE_DEPTH] = [3_600_000, 1_000_000];
/** Characters that are kept of the stack of a handler's error. */
const MAX_STACK_LENGTH = 2000;

/** Heartbeats are copied here, so that reading one allocates no view. */
const scratch = new Uint8Array(Limit.MAX_FRAME_BYTES);
const view = new DataView(scratch.buffer);

/** The mesh's end of one connection: the handshake, its agents' frames, and its limits. */
export class JoinConnection implements DeviceConnection, Joiner {
  /** Higher for a later connection. */
  readonly serial: number;
  readonly clock: ConnectionClock;
  readonly openedMs: number;
  /** The device obeys `prepareAt`. */
  schedules = false;
  /** It obeys `queued`. */
  queues = false;
  readsTypes = false;
  readonly #host: JoinEndpoint;
  readonly #transport: DeviceTransport;
  /** By slot, joined or joining. It starts with room for two, because an empty array would grow to 17. */
  readonly #agents: (JoinedAgent | undefined)[] = new Array(2);
  #joining = 0;
  #joined = 0;
  #joins = 0;
  #refusedJoins = 0;
  /** Empty before `hello`. */
  #challenge = "";
  #instance = "";
  #readsGroups = false;
  #isClosed = false;
  #isPaused = false;
  /** Frames that it may still send. */
  readonly #budget: TokenBucket;
  /** Timeouts are counted by ticks, so that a pause of the mesh does not count against its devices. */
  #silentSeconds = 0;
  #unechoedSeconds = 0;
  #agentlessSeconds = 0;
  #secondsSinceSend = 0;
  #keepAlive: typeof Limit.KEEP_ALIVE | undefined;
  /** The transport's count at the last tick that found no new frame; 0 if a frame has come since. */
  #receivedBytes = 0;
  /** Characters that were sent since the last ping, and those that may be ahead of it. */
  #lengthSincePing = 0;
  #lengthBeforePing = 0;
  /** The host's `sleeps` when the clock was last measured from scratch, and the last ping before that. */
  #sleeps: number;
  #burstAfterPing = 0;
  // These exist only while in use, because most connections are idle.
  #checks: (() => Promise<void>)[] | undefined;
  #awaitingClock: (() => void)[] | undefined = [];
  #unsent: string[] | undefined;
  /** The last frame, while more agents may be added to it. */
  #group: MessageGroup | undefined;
  #callers: Set<JoinedAgent> | undefined;
  /** Agents whose messages are sent again if the estimate of the clock changes. */
  #timed: Set<JoinedAgent> | undefined;
  /** Cancellations that have arrived once the ping with that id is echoed. */
  #cancels: (readonly [pingId: number, agent: JoinedAgent, id: string])[] | undefined;

  constructor(
    host: JoinEndpoint,
    transport: DeviceTransport,
    clock: ConnectionClock,
    serial: number,
  ) {
    this.#host = host;
    this.#transport = transport;
    this.clock = clock;
    this.serial = serial;
    this.#sleeps = host.sleeps;
    this.openedMs = host.clock.nowMs();
    this.#budget = new TokenBucket(2 * Limit.FRAMES_PER_SECOND, this.openedMs);
  }

  receive(bytes: Uint8Array): void {
    if (this.#isClosed) return;
    this.#silentSeconds = this.#receivedBytes = 0;
    const { length } = bytes;
    try {
      if (length > Limit.MAX_FRAME_BYTES) {
        const most = `frame: expected at most ${Limit.MAX_FRAME_BYTES} bytes, got ${length}`;
        this.close("frame-too-large", most);
      } else if (bytes[0] === HEARTBEAT_TYPE) {
        if (this.spend(1 + Math.floor(length / Limit.HEARTBEAT_BYTES_PER_FRAME)))
          this.#onHeartbeat(bytes);
      } else if (this.spend(1 + Math.floor(length / Limit.JSON_BYTES_PER_FRAME))) {
        // Once for all frames, because reading the clocks takes longer than handling a report.
        this.#noteSleeps(this.#host.checkSleep());
        const nowMs = this.#host.clock.nowMs();
        const frames = parseDeviceFrames(bytes);
        this.#host.noteTraffic(frames.length, nowMs);
        for (const frame of frames) if (!this.#isClosed) this.#onFrame(frame, nowMs);
      }
    } catch (error) {
      const { reason, message } = this.#refusalFor(error);
      this.close(reason, message);
    }
  }

  /** Counts frames against the rate limit. False if that has closed the connection. */
  spend(frames: number): boolean {
    this.#budget.tokens -= frames;
    if (this.#budget.tokens >= 0) return true;
    if (this.#budget.refill(this.#host.clock.nowMs(), this.#rate, 2 * this.#rate) >= 0) return true;
    this.close("flood", `expected at most ${this.#rate} frames a second`);
    return false;
  }

  close(reason: CloseReason, message: string): void {
    if (this.#isClosed) return;
    this.#host.onRefusal(reason, message);
    this.#end(reason, message);
  }

  closed(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const agent of Object.values(this.#agents)) if (agent !== undefined) this.#drop(agent);
    this.#checks = this.#group = this.#unsent = undefined;
    this.#releaseJoins();
    this.#host.onClosed(this);
  }

  /** Applies the timeouts and pings. Call it every `seconds`. */
  tick(nowMs: number, seconds: number): void {
    this.#secondsSinceSend += seconds;
    // What it has sent may be waiting behind its joins.
    if (!this.#isPaused) this.#applyTimeouts(nowMs, seconds);
    if (this.#isClosed || this.#secondsSinceSend < (this.#keepAlive?.seconds ?? Infinity)) return;
    this.#secondsSinceSend = 0;
    this.#transport.send("[]");
  }

  /** While a large frame arrives on a slow link, the heartbeats and echoes behind it cannot. */
  #notePartialFrame(nowMs: number): void {
    const before = this.#receivedBytes;
    this.#receivedBytes = this.#transport.receivedBytes ?? 0;
    if (before === 0 || before === this.#receivedBytes) return;
    this.#silentSeconds = this.#unechoedSeconds = 0;
    for (const agent of this.#agents) {
      if (agent?.link === undefined) continue;
      agent.heardMs = nowMs;
      agent.link.heartbeat(Number.NaN, Number.NaN, 0);
    }
  }

  #applyTimeouts(nowMs: number, seconds: number): void {
    const { clock } = this;
    const transferSeconds = Math.floor(this.#lengthBeforePing / Limit.SLOWEST_RATE);
    const echoSeconds = Limit.ECHO_SECONDS + Math.min(transferSeconds, Limit.MAX_TRANSFER_SECONDS);
    if (this.#silentSeconds > 0) this.#notePartialFrame(nowMs);
    this.#noteSleeps(this.#host.sleeps);
    if (clock.awaits !== "nothing") this.#unechoedSeconds += seconds;
    // Before its first agent has joined, a gateway may be busy signing.
    const hasAgents = this.#joined > 0;
    if (hasAgents) this.#silentSeconds += seconds;
    else this.#agentlessSeconds += seconds;
    if (!hasAgents && this.#agentlessSeconds > Limit.JOIN_SECONDS)
      this.close("timeout", `expected an agent to join within ${Limit.JOIN_SECONDS} s`);
    else if (hasAgents && this.#silentSeconds > Limit.SILENCE_SECONDS)
      this.close("timeout", `expected a frame within ${Limit.SILENCE_SECONDS} s`);
    else if (hasAgents && this.#unechoedSeconds - this.#silentSeconds > echoSeconds)
      this.close("slow-reader", `expected the echo of a ping within ${echoSeconds} s`);
    else if (this.#challenge !== "" && clock.awaits === "nothing") {
      const byAgeMs = Math.min(OLD_PING_MS, (nowMs - this.openedMs) / AGE_PER_INTERVAL);
      const intervalMs = Math.max(YOUNG_PING_MS, byAgeMs, this.#host.leastPingMs);
      // A large fleet saves the reply: its next heartbeat has the echo.
      if (nowMs - clock.pingMs >= intervalMs) this.#ping(intervalMs <= OLD_PING_MS);
    }
  }

  /** Throws if the message cannot be encoded. */
  deliver(agent: JoinedAgent, delivery: Delivery): void {
    const body = bodyOf(delivery, this.readsTypes);
    if (this.#group?.add(agent.slot, delivery, body) === true) this.#timed?.add(agent);
    else {
      this.#endGroup();
      if (!this.#convertsFor(agent, delivery) || this.#isClosed) return;
      this.#group = new MessageGroup(agent.slot, delivery, body);
    }
    const { length } = this.#group.agents;
    if (length >= this.#joined || !this.#readsGroups || !delivery.isShared) this.#endGroup();
    else if (length === 1) this.#host.flushes.afterWorkers(this);
  }

  #endGroup(): void {
    const group = this.#group;
    if (group === undefined) return;
    this.#group = undefined;
    const nowMs = this.#host.clock.nowMs();
    this.#host.noteTraffic(group.agents.length, nowMs);
    this.send(
      group.encode(this.clock, this.#host.skipsReady(group.delivery, nowMs)),
      MESSAGE_CREDIT * group.agents.length,
    );
  }

  /** Sends an encoded frame, and lets the device send `credit` more frames. */
  send(text: string, credit: number): void {
    if (this.#isClosed) return;
    this.#endGroup();
    this.#secondsSinceSend = 0;
    this.#lengthSincePing += text.length;
    if (credit > 0) this.#budget.tokens = Math.min(this.#budget.tokens + credit, this.#mostBudget);
    if (this.#unsent?.push(text) !== undefined) return;
    this.#unsent = [text];
    this.#host.flushes.soon(this);
  }

  /** False if the clock is being measured again. The agent's messages are then resent, as they are if it changes. */
  #convertsFor(agent: JoinedAgent, delivery?: Delivery): boolean {
    this.#noteSleeps(this.#host.checkSleep());
    const { isMeasured } = this.clock;
    if (isMeasured && delivery?.atMs === undefined) return true;
    this.#timed ??= new Set();
    this.#timed.add(agent);
    if (isMeasured) this.clock.noteConverted(delivery?.untilMs ?? 0, this.#host.clock.nowMs());
    return isMeasured;
  }

  /** The mesh clock does not advance during a sleep, which puts every device's clock ahead of its estimate. */
  #noteSleeps(sleeps: number): void {
    if (sleeps === this.#sleeps) return;
    this.#sleeps = sleeps;
    if (this.#challenge === "") return;
    this.#endGroup();
    this.clock.reset();
    this.#burstAfterPing = this.clock.pingId;
    this.#ping(true);
  }

  /** After an exchange: has messages sent again whose times are wrong, or could not be converted. */
  #convertAgain(timed: Set<JoinedAgent>, wasMeasured: boolean, nowMs: number): void {
    const state = wasMeasured ? this.clock.checkConverted(nowMs) : "wrong";
    if (state === "right") return;
    this.#timed = undefined;
    if (state === "wrong") for (const agent of timed) agent.link?.resend();
  }

  /** Tells the agent's link when the cancellation that was just sent has arrived. */
  confirmCancel(agent: JoinedAgent, id: string): void {
    this.#cancels ??= [];
    this.#cancels.push([this.clock.pingId + 1, agent, id]);
    if (this.clock.awaits !== "reply") this.#ping(true);
  }

  #confirmCancels(echoedId: number): void {
    const cancels = this.#cancels ?? [];
    for (const [pingId, agent, id] of cancels) if (pingId <= echoedId) agent.link?.cancelled(id);
    const left = cancels.filter(([pingId]) => pingId > echoedId);
    this.#cancels = left.length > 0 ? left : undefined;
  }

  /** The id of the next ping, whose echo the agent is told of. With `isUrgent`, that ping is sent at once. */
  confirmLater(agent: JoinedAgent, isUrgent: boolean): number {
    const pingId = this.clock.pingId + 1;
    this.#callers ??= new Set();
    this.#callers.add(agent);
    if (isUrgent && this.clock.awaits !== "reply") this.#ping(true);
    return pingId;
  }

  refuse(agent: JoinedAgent, reason: CloseReason, message: string): void {
    if (agent.line === undefined) return;
    this.#drop(agent);
    this.send(
      encodeFrame({ type: "refused", agent: agent.slot, ...refusalOf(reason, message) }),
      0,
    );
    if (reason === "stale-ticket") return;
    this.#host.onRefusal(reason, message);
    if (this.#joined > 0) return;
    if (this.#joining === 0 || ++this.#refusedJoins >= Limit.MAX_REFUSED_JOINS)
      this.#end(reason, message);
  }

  checkNext(): Promise<void> | undefined {
    const check = this.#checks?.shift();
    if (check === undefined || this.#checks?.length === 0) this.#checks = undefined;
    if (this.#isPaused && this.#checks === undefined) {
      this.#isPaused = false;
      this.#transport.resume();
    }
    return check?.();
  }

  get #rate(): number {
    return Limit.FRAMES_PER_SECOND + Limit.FRAMES_PER_AGENT * this.#joined;
  }

  /** Credit for answers may exceed the burst, by one largest answer for each agent. */
  get #mostBudget(): number {
    return 2 * this.#rate + (this.#joined * Limit.MAX_FRAME_BYTES) / Limit.JSON_BYTES_PER_FRAME;
  }

  #end(reason: CloseReason, message: string): void {
    this.#endGroup();
    const last = encodeFrame({ type: "close", ...refusalOf(reason, message) });
    const unsent = [...(this.#unsent ?? []), last];
    this.closed();
    writeBatches(this.#transport, unsent);
    if (this.#isPaused) this.#transport.resume();
    this.#transport.close(CLOSE_CODES[reason], reason);
  }

  flush(): boolean {
    this.#endGroup();
    const unsent = this.#unsent;
    if (unsent === undefined) return false;
    this.#unsent = undefined;
    const most = Limit.MAX_BUFFERED_BYTES + Limit.BUFFERED_BYTES_PER_AGENT * this.#joined;
    // Before the write: one large burst is no fault of the device.
    if (this.#transport.bufferedBytes <= most) writeBatches(this.#transport, unsent);
    else this.close("slow-reader", `more than ${most} bytes are waiting to be read`);
    return true;
  }

  #ping(reply: boolean): void {
    this.flush();
    if (this.#isClosed) return;
    this.#lengthBeforePing += this.#lengthSincePing;
    this.#secondsSinceSend = this.#lengthSincePing = 0;
    this.#transport.send(encodeFrame(this.clock.ping(this.#host.clock.nowMs(), reply)));
  }

  #onHeartbeat(bytes: Uint8Array): void {
    scratch.set(bytes);
    const end =
      HEARTBEAT_HEADER_BYTES + checkHeartbeat(view, bytes.length) * HEARTBEAT_RECORD_BYTES;
    if (this.#challenge === "") throw new FrameError("expected hello first, got a heartbeat");
    const nowMs = this.#host.clock.nowMs();
    const { exchanges, isMeasured } = this.clock;
    const isEcho = this.clock.observe(
      view.getUint32(HeaderAt.PING_ID, true),
      view.getFloat64(HeaderAt.PING_ARRIVED, true),
      view.getFloat64(HeaderAt.SENT, true),
      nowMs,
      this.#host.isBusy(nowMs),
    );
    const { latencyMs } = this.clock;
    const agents = this.#agents;
    for (let at = HEARTBEAT_HEADER_BYTES; at < end; at += HEARTBEAT_RECORD_BYTES) {
      const agent = agents[view.getUint32(at + RecordAt.AGENT, true)];
      if (agent?.link === undefined) continue;
      const processingMs = view.getFloat32(at + RecordAt.PROCESSING, true);
      agent.heardMs = nowMs;
      agent.link.heartbeat(
        Math.min(latencyMs, MAX_PROCESSING_MS),
        processingMs >= 0 ? Math.min(processingMs, MAX_PROCESSING_MS) : Number.NaN,
        Math.min(view.getUint32(at + RecordAt.QUEUE, true), MAX_QUEUE_DEPTH),
      );
    }
    if (this.#timed !== undefined && this.clock.isMeasured && this.clock.exchanges > exchanges)
      this.#convertAgain(this.#timed, isMeasured, nowMs);
    if (isEcho) this.#onEcho(nowMs);
  }

  #onEcho(nowMs: number): void {
    const { pingId, exchanges } = this.clock;
    this.#unechoedSeconds = this.#lengthBeforePing = 0;
    this.#budget.tokens++;
    for (const agent of this.#callers ?? []) {
      agent.calls?.confirm(pingId);
      if (!agent.calls?.size) this.#callers?.delete(agent);
    }
    if (this.#cancels !== undefined) this.#confirmCancels(pingId);
    const isBurstOver = pingId >= this.#burstAfterPing + this.#host.burstPings;
    if (!isBurstOver || this.#cancels !== undefined) this.#ping(true);
    if (exchanges > 0 && (isBurstOver || nowMs - this.openedMs >= BURST_MS)) this.#releaseJoins();
    else if (isBurstOver)
      throw new FrameError("heartbeat: expected clock stamps in ms of one monotonic clock");
  }

  #releaseJoins(): void {
    const waiting = this.#awaitingClock ?? [];
    this.#awaitingClock = undefined;
    for (const release of waiting) release();
  }

  #onFrame(frame: DeviceFrame, nowMs: number): void {
    if ((frame.type === "hello") !== (this.#challenge === ""))
      throw new FrameError(`expected hello first and only once, got ${frame.type}`);
    if (frame.type === "hello") this.#onHello(frame);
    else if (frame.type === "join") this.#onJoin(frame);
    else if (this.spend(frame.type === "rekey" ? REKEY_COST : 1)) {
      // The agent may have been refused while this frame was on its way.
      const agent = this.#agents[frame.agent];
      if (agent !== undefined) this.#onAgentFrame(agent, frame, nowMs);
    }
  }

  #onAgentFrame(
    agent: JoinedAgent,
    frame: Exclude<DeviceFrame, HelloFrame | JoinFrame>,
    nowMs: number,
  ): void {
    const { link } = agent;
    if (frame.type === "leave") this.#drop(agent);
    if (link === undefined) return;
    if (agent.calls && frame.type !== "call" && "id" in frame) agent.calls.endHandler(frame.id);
    switch (frame.type) {
      case "ready": {
        const { id, value, processingMs } = frame;
        link.ready(id, value, processingMs && Math.min(processingMs, MAX_PROCESSING_MS));
        return;
      }
      case "acted":
        // The device repeats the report when its message is sent again.
        if (!this.clock.isMeasured && !this.#convertsFor(agent)) return;
        // No device can have acted after its report arrived.
        link.acted(frame.id, Math.min(this.clock.toMesh(frame.at), nowMs), frame.value);
        return;
      case "failed": {
        const { message, name, code, stack } = frame.error;
        const frames = typeof stack === "string" ? stack.slice(0, MAX_STACK_LENGTH) : undefined;
        link.failed(frame.id, { message, name, code, stack: frames, conflict: frame.conflict });
        return;
      }
      case "call":
        agent.openCalls().call(link, frame);
        return;
      case "rekey":
        this.#onRekey(agent, frame);
    }
  }

  #onHello({ version, instance, schedules, queues, groups, types, keepAlive }: HelloFrame): void {
    if (version !== PROTOCOL_VERSION)
      throw new DeviceRefusalError(
        "unsupported-version",
        `version: expected ${PROTOCOL_VERSION}, got ${version}`,
      );
    this.#instance = instance;
    this.schedules = schedules === true;
    this.queues = queues === true;
    this.#readsGroups = groups === true;
    this.readsTypes = types === true;
    if (keepAlive === true)
      this.#keepAlive = this.#host.isCrowded ? Limit.CROWDED_KEEP_ALIVE : Limit.KEEP_ALIVE;
    this.#challenge = randomBytes(16).toString("base64url");
    const welcome = encodeFrame({
      type: "welcome",
      version,
      challenge: this.#challenge,
      heartbeatMs: this.#host.hub.heartbeatMs,
      silenceMs: this.#keepAlive?.silenceMs ?? Limit.DEVICE_SILENCE_MS,
      types: true,
      maxFrameBytes: Limit.MAX_FRAME_BYTES,
    });
    const ping = encodeFrame(this.clock.ping(this.#host.clock.nowMs(), true));
    writeBatches(this.#transport, [welcome, ping]);
  }

  #onJoin(frame: JoinFrame): void {
    if (this.#agents[frame.agent] !== undefined)
      throw new FrameError(`join.agent: expected a number that is not in use, got ${frame.agent}`);
    const agent = new JoinedAgent(this, frame.agent, `${frame.kind}:${frame.key}`, this.#instance);
    this.#agents[frame.agent] = agent;
    this.#joining++;
    // A gateway sends all its joins at once, and again if its tickets are stale. The queue of checks paces those.
    if (++this.#joins <= 2 * MAX_AGENTS_PER_CONNECTION) this.#budget.tokens += 2;
    else if (!this.spend(1)) return;
    this.#enqueue(agent, async () => {
      const admission = await this.#host.roster.authenticate(agent, frame, this.#challenge);
      this.#agentlessSeconds = 0;
      // Outside the queue, whose places must not wait for the device.
      this.#attach(agent, frame, admission).catch((error) => this.#fail(agent, error));
    });
  }

  #onRekey(agent: JoinedAgent, frame: RekeyFrame): void {
    if (agent.isRekeying) return;
    agent.isRekeying = true;
    this.#enqueue(agent, () => this.#host.roster.rekey(agent, frame, this.#challenge));
  }

  #enqueue(agent: JoinedAgent, check: () => Promise<void>): void {
    this.#checks ??= [];
    this.#checks.push(async () => {
      if (agent.line !== undefined) await check().catch((error) => this.#fail(agent, error));
    });
    if (this.#checks.length >= MAX_WAITING_JOINS && !this.#isPaused) {
      this.#isPaused = true;
      this.#transport.pause();
    }
    this.#host.joins.add(this);
  }

  async #attach(agent: JoinedAgent, frame: JoinFrame, admission: Admission): Promise<void> {
    const { hub, roster } = this.#host;
    const waiting = this.#awaitingClock;
    if (waiting !== undefined) await new Promise<void>((resolve) => waiting.push(resolve));
    if (roster.isSuperseded(agent)) agent.replaced();
    if (agent.line === undefined) return;
    const link = await hub.attach(frame.kind, frame.key, frame.capabilities ?? [], agent);
    if (agent.line === undefined) return link.detach();
    agent.link = link;
    agent.heardMs = this.#host.clock.nowMs();
    this.#joining--;
    if (this.#joined++ === 0) this.#host.onJoined(this);
    this.#agentlessSeconds = 0;
    const resumed = roster.enter(agent);
    // One ping more than needed, in case the device sends its calls again only after the next one.
    agent.calls?.resume(agent, this.confirmLater(agent, false) + 1);
    link.heartbeat(this.clock.latencyMs, Number.NaN, 0);
    const { slot, ticket } = agent;
    const { capabilities } = link;
    this.send(encodeFrame({ type: "joined", agent: slot, capabilities, ticket, resumed }), 0);
    roster.applyKeyState(agent, admission);
  }

  #fail(agent: JoinedAgent, error: unknown): void {
    const { reason, message } = this.#refusalFor(error);
    this.refuse(agent, reason, message);
  }

  #refusalFor(error: unknown): DeviceRefusalError {
    if (error instanceof DeviceRefusalError) return error;
    if (error instanceof FrameError || error instanceof InvalidOptionError)
      return new DeviceRefusalError("bad-frame", error.message);
    if (Object(error).code === "MESH_DEVICE_UNAVAILABLE")
      return new DeviceRefusalError("unavailable", (error as Error).message);
    this.#host.onError(error);
    return new DeviceRefusalError("unavailable", "the mesh has failed to handle this; see its log");
  }

  #drop(agent: JoinedAgent): void {
    const { link } = agent;
    agent.line = agent.link = this.#agents[agent.slot] = undefined;
    this.#callers?.delete(agent);
    this.#timed?.delete(agent);
    if (link === undefined) {
      this.#joining--;
      return;
    }
    this.#joined--;
    link.detach();
    this.#host.roster.leave(agent, this.#host.clock.nowMs());
  }
}
