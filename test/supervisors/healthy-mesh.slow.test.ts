import { expect, test } from "vitest";
import { CONTROL_PULSE_F64 } from "../../mailbox/layout.ts";
import { runHealthyMesh } from "../support/healthy-mesh.ts";

const SEEDS = [1, 2, 3, 4, 5, 6];
const workersOf = (mesh) => [1, 2].map((thread) => mesh.threads.dispatcherOf(thread));

test("bursts and pauses trigger no safeguard", async () => {
  let [timeouts, pauses] = [0, 0];
  for (const seed of SEEDS) {
    const outcome = await runHealthyMesh(seed);
    expect(outcome.violation).toBeUndefined();
    timeouts += outcome.timeouts;
    pauses += outcome.pauses;
  }
  expect(timeouts).toBeGreaterThan(1_000);
  expect(pauses).toBeGreaterThan(5);
}, 120_000);

const MUTANTS = [
  {
    name: "every timeout counts against its agent",
    detail: /not answered/,
    sabotage({ mainServices: { dispatcher, guards } }) {
      dispatcher.replyRouter.onAskTimeout = (agent, ms) => guards.failures.silent(agent, ms);
    },
  },
  {
    name: "workers do not log their stalls",
    detail: /degraded|impedance|spike|skips/,
    sabotage(mesh) {
      for (const worker of workersOf(mesh)) worker.thread.stalls.busy = () => {};
    },
  },
  {
    name: "a wait for the worker makes an agent too slow for later cascades",
    detail: /skips|none of 240 agents/,
    sabotage(mesh) {
      for (const { arrivalPlanner, turnRunner } of workersOf(mesh)) {
        const arrived = arrivalPlanner.arrived.bind(arrivalPlanner);
        arrivalPlanner.arrived = (part, bit, nowMs) => {
          turnRunner.times.lastMs = turnRunner.times.lastElapsedMs = nowMs - part.createdMs;
          arrived(part, bit, nowMs);
        };
      }
    },
  },
  {
    name: "pauses of the process go unnoticed",
    detail: /has not yielded/,
    sabotage({ mainServices, later }) {
      const forget = () => {
        mainServices.dispatcher.view.controlDoubles[CONTROL_PULSE_F64] = 0;
        later(10, forget);
      };
      forget();
    },
  },
];

test.each(MUTANTS)(
  "the invariant fails when $name",
  async ({ detail, sabotage }) => {
    let violation: unknown;
    for (const seed of SEEDS) violation ??= (await runHealthyMesh(seed, sabotage)).violation;
    expect(violation).toMatchObject({
      invariant: "safeguards",
      detail: expect.stringMatching(detail),
    });
  },
  120_000,
);
