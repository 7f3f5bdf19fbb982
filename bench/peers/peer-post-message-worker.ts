import { parentPort, workerData } from "node:worker_threads";
import { Pause } from "../faults/pause.ts";
import { nowMs } from "../harness/threads.ts";
import { type CargoKind, createCargo } from "../messages/cargo.ts";
import type { ExchangeData } from "../messages/exchange.ts";

/** Data for the threads that use a MessageChannel. */
export interface PostMessageData {
  readonly cargo: CargoKind;
  /** One word: how many messages the consumer has taken. A channel has no limit. */
  readonly credit: SharedArrayBuffer;
}

/** The most messages in flight. */
const WINDOW = 8_192;

const data = workerData as ExchangeData & PostMessageData;
const { port } = data;
const cargo = createCargo(data.cargo);
const taken = new Int32Array(data.credit);
const total = data.warm + data.measured;
if (data.role === "producer") produce();
else consume();

function produce(): void {
  const pause = new Pause();
  for (let number = 0; number < total; number++) {
    while (number - Atomics.load(taken, 0) > WINDOW) pause.wait();
    pause.reset();
    port.postMessage(cargo.make(number));
  }
  parentPort?.postMessage(total);
  port.unref();
}

function consume(): void {
  let next = 0;
  let startMs = 0;
  port.on("message", (message: unknown) => {
    cargo.take(message, next++);
    Atomics.store(taken, 0, next);
    if (next === data.warm) startMs = nowMs();
    if (next < total) return;
    parentPort?.postMessage(nowMs() - startMs);
    port.close();
  });
}
