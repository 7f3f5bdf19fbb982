import { systemClock } from "../../dist/base/platform/clock.js";

/** A device that attaches to a mesh's hub directly, and behaves as the protocol asks: it handles an id once. */
export class FakeDevice {
  /** The messages that it has handled and acted on, and the number of deliveries, repeats included. */
  received = [];
  acted = [];
  cancelled = [];
  deliveries = 0;
  isReplaced = false;
  link;
  #reports = new Map();
  #timers = new Map();
  #heartbeats;

  /** Options: `capabilities`, `receive`, `act`, `latencyMs`, `lateMs` (added to the reported time), `reportsActs`. */
  constructor(
    readonly key,
    readonly options = {},
  ) {}

  async connect(mesh) {
    const session = {
      deliver: (delivery) => this.#deliver(JSON.parse(JSON.stringify(delivery))),
      cancel: (id) => {
        this.cancelled.push(id);
        clearTimeout(this.#timers.get(id));
      },
      replaced: () => {
        this.isReplaced = true;
      },
      clock: () => ({ offsetMs: 12, boundMs: 1, driftPpm: 3 }),
    };
    this.link = await mesh.devices.attach(
      "lamp",
      this.key,
      this.options.capabilities ?? [],
      session,
    );
    this.beat(mesh);
    return this;
  }

  beat(mesh) {
    const beat = () => this.link.heartbeat(this.options.latencyMs ?? 1, 2, this.options.queue ?? 0);
    this.fallSilent();
    this.#heartbeats = setInterval(beat, mesh.devices.heartbeatMs).unref();
    beat();
  }

  fallSilent() {
    clearInterval(this.#heartbeats);
  }

  disconnect() {
    this.fallSilent();
    this.link.detach();
  }

  async #deliver({ id, action, args, payload, act, atMs }) {
    this.deliveries++;
    if (this.#reports.has(id)) {
      for (const [type, ...rest] of this.#reports.get(id)) this.link[type](id, ...rest);
      return;
    }
    const reports = [];
    const report = (type, ...rest) => {
      reports.push([type, ...rest]);
      this.link[type](id, ...rest);
    };
    const message = action === undefined ? payload : [action, ...args];
    const { receive = () => undefined, lateMs = 0, reportsActs = true } = this.options;
    this.#reports.set(id, reports);
    this.received.push(message);
    try {
      report("ready", await receive(message), 2);
    } catch ({ message: text, name, code }) {
      return report("failed", { message: text, name, code });
    }
    if (!act || this.cancelled.includes(id)) return;
    const run = () => {
      this.acted.push(message);
      const value = this.options.act?.(message);
      if (reportsActs) report("acted", (atMs ?? systemClock.nowMs()) + lateMs, value);
    };
    this.#timers.set(id, setTimeout(run, Math.max(0, (atMs ?? 0) - systemClock.nowMs())));
  }
}
