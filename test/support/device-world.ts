// The world outside a simulated mesh: true time, and devices that run the real client over links that can fail.
import type { DeviceConnection } from "../../base/api/named/device-access.ts";
import { joinOne } from "../../features/client/gateway.ts";
import { SeededRandom } from "../../testing/simulator/random.ts";

const encoder = new TextEncoder();

/** True time and its events. The mesh's clock follows it, except while the mesh sleeps. */
export class World {
  /** The mesh's end of the join protocol. */
  endpoint;
  devices = [];
  meshWakesMs = 0;
  #time;
  #sleptMs = 0;
  #events = new Set();
  /** Set while the mesh sleeps. */
  #nowMs;

  constructor(time) {
    this.#time = time;
  }

  get nowMs() {
    return this.#nowMs ?? this.#time.currentMs + this.#sleptMs;
  }

  get isMeshAsleep() {
    return this.#nowMs !== undefined;
  }

  get isSigning() {
    return this.endpoint.joins.running > 0 || this.devices.some(({ isSigning }) => isSigning);
  }

  /** Returns a function that cancels the event. */
  at(atMs, run) {
    const event = { atMs, run, timer: 0 };
    this.#events.add(event);
    if (this.#nowMs === undefined) this.#arm(event);
    return () => {
      this.#events.delete(event);
      this.#time.unschedule(event.timer);
    };
  }

  #arm(event) {
    event.timer = this.#time.at(event.atMs - this.#sleptMs, () => {
      this.#events.delete(event);
      event.run();
    });
  }

  /** Lets `ms` pass for everything but the mesh. Call it while the mesh's clock is paused. */
  async sleepMesh(ms) {
    this.#nowMs = this.nowMs;
    this.meshWakesMs = this.#nowMs + ms;
    for (const { timer } of this.#events) this.#time.unschedule(timer);
    for (;;) {
      const next = [...this.#events].reduce((a, b) => (b.atMs < a.atMs ? b : a), {
        atMs: Infinity,
      });
      if (next.atMs >= this.meshWakesMs) break;
      this.#events.delete(next);
      this.#nowMs = Math.max(this.#nowMs, next.atMs);
      next.run();
      do await new Promise(setImmediate);
      while (this.isSigning);
    }
    this.#nowMs = undefined;
    this.#sleptMs += ms;
    this.#time.stepWallClock(ms);
    for (const event of this.#events) this.#arm(event);
  }
}

/** A machine with wrong clocks, and its link. */
export class SimulatedDevice {
  /** Added to the delay toward the mesh and from it, ms. */
  congestion = { up: 0, down: 0 };
  /** The client is making a key or a signature. */
  isSigning = false;
  /** For tests of the checks: whether the client sees its wall clock, and what becomes of the mesh's frames. */
  hasWallClock = true;
  alter = (text) => text;
  #world;
  #random;
  #latencyMs;
  #originMs;
  #rate;
  #wallOffsetMs = 0;
  /** All sleeps, the current one included, and when that ends. */
  #sleptMs = 0;
  #wakesMs = 0;
  #outageEndsMs = 0;
  #resets = new Set();

  constructor(world, key, seed, latencyMs) {
    this.key = key;
    this.#world = world;
    this.#random = new SeededRandom(seed, key);
    this.#latencyMs = latencyMs;
    this.#originMs = this.#random.between(-5000, 5000) - world.nowMs;
    this.#rate = 1 + this.#random.between(-100e-6, 100e-6);
    world.devices.push(this);
  }

  /** Resolves to the link. With `isReleased` the mesh takes it for a client that cannot be told ahead. */
  join(options, isReleased = false) {
    const clock = {
      nowMs: () => (this.#awakeMs() + this.#originMs) * this.#rate,
      wallOffsetMs: () => (this.hasWallClock ? this.#wallOffsetMs + this.#sleptMs : 0),
    };
    const transport = {
      name: "the simulated mesh",
      connect: (events) => this.#connect(events, isReleased),
    };
    const timing = { after: (ms, run) => this.#after(ms, run), random: () => this.#random.next() };
    const secret = Array.from({ length: 64 }, () => this.#random.below(16).toString(16)).join("");
    const keyStore = new Map([[`${options.kind}:${this.key}`, secret]]);
    this.isSigning = true;
    return joinOne({ ...options, key: this.key, transport, clock, keyStore }, { timing });
  }

  stepWallClock(ms) {
    this.#wallOffsetMs += ms;
  }

  /** Its monotonic clock and its timers are paused, and frames wait in its socket. */
  sleep(ms) {
    this.#sleptMs += ms;
    this.#wakesMs = Math.max(this.#wakesMs, this.#world.nowMs) + ms;
  }

  /** Frames wait until the link is back, as with TCP. With `resets`, both ends also lose their connection. */
  cut(ms, resets) {
    this.#outageEndsMs = Math.max(this.#outageEndsMs, this.#world.nowMs + ms);
    if (resets) for (const reset of [...this.#resets]) reset();
  }

  #awakeMs() {
    return Math.max(this.#world.nowMs, this.#wakesMs) - this.#sleptMs;
  }

  #after(ms, run) {
    const dueMs = this.#awakeMs() + ms;
    let cancel: () => void;
    const arm = () => {
      const sleptMs = this.#sleptMs;
      cancel = this.#world.at(dueMs + sleptMs, () => (this.#sleptMs === sleptMs ? run() : arm()));
    };
    arm();
    return () => cancel();
  }

  /** One direction of a connection, which keeps its order. */
  #pipe(direction, receiverWakesMs) {
    const world = this.#world;
    const queue = [];
    const next = () => {
      const dueMs = Math.max(queue[0].atMs, this.#outageEndsMs, receiverWakesMs());
      // The timers of virtual time round to a fraction of a millisecond.
      if (dueMs > world.nowMs + 0.1) return void world.at(dueMs, next);
      const { arrive } = queue.shift();
      if (queue.length > 0) world.at(world.nowMs, next);
      arrive();
    };
    return (arrive) => {
      const delayMs = this.#latencyMs + this.#random.wait(0.5) + this.congestion[direction];
      const atMs = world.nowMs + delayMs;
      if (queue.push({ atMs, arrive }) === 1) world.at(atMs, next);
    };
  }

  #connect(events, isReleased) {
    const world = this.#world;
    const up = this.#pipe("up", () => world.meshWakesMs);
    const down = this.#pipe("down", () => this.#wakesMs);
    let connection: DeviceConnection | undefined;
    let [isOpenHere, isOpenThere] = [true, true];
    const closeHere = () => {
      if (isOpenHere) events.close("the connection was closed");
      isOpenHere = false;
    };
    const closeThere = () => {
      this.#resets.delete(reset);
      isOpenThere = false;
      connection?.closed();
    };
    const reset = () => {
      this.#after(0, closeHere);
      world.at(world.meshWakesMs, closeThere);
    };
    const receive = (text) => {
      if (!isOpenHere) return;
      if (/"type":"welcome"|"reason":"stale-ticket"/.test(text)) this.isSigning = true;
      events.frame(this.alter(text));
    };
    this.isSigning = false;
    this.#resets.add(reset);
    up(() => {
      if (!isOpenThere) return;
      connection = world.endpoint.open({
        send: (text) => down(() => receive(text)),
        close: () => down(closeHere),
        bufferedBytes: 0,
        pause() {},
        resume() {},
      });
      down(() => isOpenHere && events.open());
    });
    return {
      send: (frame) => {
        const isText = typeof frame === "string";
        if (isText && frame.includes('"type":"join"')) this.isSigning = false;
        const text = isText && isReleased ? frame.replace(',"schedules":true', "") : frame;
        up(() => isOpenThere && connection.receive(isText ? encoder.encode(text) : frame));
      },
      close: () => {
        isOpenHere = this.isSigning = false;
        up(closeThere);
      },
    };
  }
}
