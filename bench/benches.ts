import { idle } from "./capacity/idle.ts";
import { spawn } from "./capacity/spawn.ts";
import { timerHeartbeats } from "./capacity/timer-heartbeats.ts";
import { watchServices } from "./capacity/watch-services.ts";
import { chatLimited, chatToken, chatTokenAfterTool } from "./chat/index.ts";
import { CLIENTS } from "./clients/index.ts";
import { firstPaint } from "./console/first-paint.ts";
import { watched } from "./console/watched.ts";
import { actAtT } from "./devices/act-at-t.ts";
import { DEVICES } from "./devices/index.ts";
import { mixedFleet } from "./devices/mixed-fleet.ts";
import { reconnect } from "./devices/reconnect.ts";
import { servicesAtT } from "./devices/services-at-t.ts";
import { eventBacklog } from "./events/index.ts";
import { freeze } from "./faults/freeze.ts";
import { hang } from "./faults/hang.ts";
import { restart } from "./faults/restart.ts";
import { workerKill } from "./faults/worker-kill.ts";
import type { Bench } from "./harness/harness.ts";
import { headline } from "./headline.ts";
import { JOURNAL } from "./journal/index.ts";
import { transfers } from "./load/transfers.ts";
import { members } from "./members/index.ts";
import { flood } from "./messages/flood.ts";
import { overload } from "./messages/overload.ts";
import { trust } from "./messages/trust.ts";
import { values } from "./messages/values.ts";
import { MODELS } from "./models/index.ts";
import { NAMED } from "./named/index.ts";
import { linkTell } from "./nodes/link-tell.ts";
import { computingActAtT, fixedActAtT, savedActAtT, tellingActAtT } from "./operations/act-at-t.ts";
import { arrival } from "./operations/arrival.ts";
import { delegate } from "./operations/delegate.ts";
import { firstCascade, firstCascadeBusy } from "./operations/first-cascade.ts";
import { operations } from "./operations/operations.ts";
import { punctuality } from "./operations/punctuality.ts";
import { release } from "./operations/release.ts";
import { waitingEvents } from "./operations/waiting-events.ts";
import { WORKING_DAYS } from "./operations/working-day.ts";
import { SOAK_EVENTS } from "./soak/events.ts";
import { soakLoad } from "./soak/load.ts";
import { STORED_ACTORS } from "./stored-actors/index.ts";
import { WORKLOADS } from "./workloads/index.ts";

/** All benchmarks, in the order in which they run. */
export const BENCHES: readonly Bench[] = [
  headline,
  ...STORED_ACTORS,
  ...WORKLOADS,
  ...NAMED,
  transfers,
  ...MODELS,
  ...CLIENTS,
  chatToken,
  chatTokenAfterTool,
  chatLimited,
  ...DEVICES,
  linkTell,
  trust,
  values,
  ...WORKING_DAYS,
  waitingEvents,
  tellingActAtT,
  computingActAtT,
  fixedActAtT,
  savedActAtT,
  release,
  punctuality,
  firstCascade,
  firstCascadeBusy,
  actAtT,
  servicesAtT,
  mixedFleet,
  reconnect,
  operations,
  delegate,
  spawn,
  restart,
  workerKill,
  hang,
  flood,
  overload,
  freeze,
  ...JOURNAL,
  eventBacklog,
  members,
  arrival,
  idle,
  timerHeartbeats,
  watchServices,
  ...SOAK_EVENTS,
  soakLoad,
  watched,
  firstPaint,
];
