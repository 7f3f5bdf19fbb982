// Loaded ahead of all else, into every thread: the clocks of this process are CLOCK_APART_MS ahead of the machine's.
import { performance } from "node:perf_hooks";

const apartMs = Number(process.env.CLOCK_APART_MS);
const { now } = Date;
Date.now = () => now() + apartMs;
Object.defineProperty(performance, "timeOrigin", { value: performance.timeOrigin + apartMs });
