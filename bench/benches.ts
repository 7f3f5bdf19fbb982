import { arrival } from "./arrival.ts";
import { askCross } from "./ask-cross.ts";
import { askLocal } from "./ask-local.ts";
import { CLIENTS } from "./clients/index.ts";
import { codec } from "./codec.ts";
import { actAtT } from "./devices/act-at-t.ts";
import { DEVICES } from "./devices/index.ts";
import { reconnect } from "./devices/reconnect.ts";
import { durable } from "./durable.ts";
import { firstPaint } from "./first-paint.ts";
import { flood } from "./flood.ts";
import { freeze } from "./freeze.ts";
import { hang } from "./hang.ts";
import type { Bench } from "./harness.ts";
import { idle } from "./idle.ts";
import { linkCascade } from "./link-cascade.ts";
import { linkRegistry } from "./link-registry.ts";
import { linkTell } from "./link-tell.ts";
import { NAMED } from "./named/index.ts";
import { NODE_BENCHES } from "./nodes/index.ts";
import { operations } from "./operations.ts";
import { overload } from "./overload.ts";
import { punctuality } from "./punctuality.ts";
import { release } from "./release.ts";
import { restart } from "./restart.ts";
import { ring } from "./ring.ts";
import { spawn } from "./spawn.ts";
import { tellCross } from "./tell-cross.ts";
import { trust } from "./trust.ts";
import { watched } from "./watched.ts";
import { workerKill } from "./worker-kill.ts";
import { guarantees } from "./workloads/guarantees.ts";
import { WORKLOADS } from "./workloads/index.ts";

/** All benchmarks, in the order in which they run. */
export const BENCHES: readonly Bench[] = [
  ...WORKLOADS,
  guarantees,
  ...NODE_BENCHES,
  ...NAMED,
  ...CLIENTS,
  ...DEVICES,
  ring,
  codec,
  tellCross,
  askCross,
  askLocal,
  durable,
  linkTell,
  linkCascade,
  linkRegistry,
  trust,
  release,
  punctuality,
  actAtT,
  reconnect,
  operations,
  spawn,
  restart,
  workerKill,
  hang,
  flood,
  overload,
  freeze,
  arrival,
  idle,
  watched,
  firstPaint,
];
