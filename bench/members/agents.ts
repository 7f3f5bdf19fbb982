import { type Behavior, defineAgent, ready } from "../../index.ts";

interface Sensor {
  readonly window: number[];
  readings: number;
}

/** A reading, or the question of how many a sensor has had. */
export type SensorMessage = { readonly celsius: number } | "count";

const WINDOW = 12;
const SILENT_MS = 600_000;

function defineSensor(noticesSilence: boolean): Behavior<Sensor, SensorMessage, number> {
  return defineAgent<Sensor, SensorMessage, number>({
    init: () => ({ window: [], readings: 0 }),
    receive(state, message, ctx) {
      if (message === "count") return ready(state.readings);
      if (state.window.push(message.celsius) > WINDOW) state.window.shift();
      state.readings++;
      if (noticesSilence) ctx.timers.idle(SILENT_MS, "count");
    },
    snapshot: (state) => state,
    restore: (state) => state as Sensor,
  });
}

/** Stores its latest readings. */
export const sensor: Behavior<Sensor, SensorMessage, number> = defineSensor(false);

/** Also puts off an idle timer with each reading. */
export const watchful: Behavior<Sensor, SensorMessage, number> = defineSensor(true);
