// Bugs injected into the runtime, each of a kind that has occurred before: the simulator must find each.
import { assert, describe, test } from "vitest";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_PARKED } from "../../mailbox/layout.ts";
import { REPORT_MAPS } from "../../mailbox/operation-frame.ts";
import type { MainServices } from "../../runtime/main/main-services.ts";
import { MemoryLog } from "../../supervisors/conflicts/store/memory-log.ts";
import type { FaultProfile } from "../../testing/simulator/faults.ts";
import type { Invariant } from "../../testing/simulator/oracle.ts";
import type { Sabotage, SimulationOptions } from "../../testing/simulator/simulation.ts";
import { DENSE_LOAD } from "../../testing/simulator/workload.ts";
import { failingCluster, profile, simulateSmall } from "../support/simulated.ts";

/** Seeds that are tried until one finds the bug. */
const SEEDS = 30;
/** A relay's count is in the snapshot too, so a lost snapshot would break `emitted` before the invariant under test. */
const WITHOUT_RELAYS = { load: { ...DENSE_LOAD, relayEveryMs: 0 } };

interface Mutant {
  readonly name: string;
  /** Any of these reveals it. */
  readonly found: readonly Invariant[];
  readonly sabotage: Sabotage;
  readonly faults?: FaultProfile;
  readonly options?: Partial<SimulationOptions>;
}

/** Returns true on every `count`th call. */
function every(count: number): () => boolean {
  let calls = 0;
  return () => ++calls % count === 0;
}

/** Makes one of main's services read a different clock from all the others. */
function atAnotherTime(mainServices: MainServices, timeOf: (nowMs: number) => number): void {
  const { guards, dispatcher } = mainServices;
  const { ports } = dispatcher;
  const wrong = { ...ports, clock: { nowMs: () => timeOf(ports.clock.nowMs()) } };
  for (const part of [guards.circuits, guards.modes]) {
    const tick = part.tick.bind(part) as (...counts: number[]) => void;
    part.tick = (...counts: number[]) => {
      Object.assign(dispatcher.thread, { ports: wrong });
      tick(...counts);
      Object.assign(dispatcher.thread, { ports: ports });
    };
  }
}

const ABSENT: FaultProfile = { ...profile("crashes"), workerOutagesAnHour: 1200 };

const MUTANTS: readonly Mutant[] = [
  {
    name: "an event that leaves before its turn has committed",
    found: ["emitted"],
    sabotage: {
      thread: ({ thread, outbox: { staged, events } }) => {
        staged.addEvent = (cell, length, hold) => events.post(cell, thread.codec, 0, length, hold);
      },
    },
    faults: { ...profile("none"), workerDeathsAnHour: 1800 },
    options: { load: { ...DENSE_LOAD, relayEveryMs: 10 } },
  },
  {
    name: "an event that is lost",
    found: ["emitted"],
    sabotage: {
      thread: ({ outbox: { posts } }) => {
        const [event, isLost] = [posts.event.bind(posts), every(20)];
        posts.event = (...given) => isLost() || event(...given);
      },
    },
    faults: profile("none"),
  },
  {
    name: "a later answer that goes to the asker after its own",
    found: ["later"],
    sabotage: {
      thread: ({ replyRouter }) => {
        const [askerOf, answerAsker] = [replyRouter.askerOf, replyRouter.answerAsker];
        const askers = [];
        replyRouter.askerOf = (slot) => askers[askers.push(askerOf.call(replyRouter, slot)) - 1];
        replyRouter.answerAsker = (asker, ...answer) =>
          answerAsker.call(replyRouter, askers[askers.indexOf(asker) + 1] ?? asker, ...answer);
      },
    },
    options: { load: { ...DENSE_LOAD, relayEveryMs: 5 } },
  },
  {
    name: "a terminated that overtakes the last messages of its actor",
    found: ["terminated"],
    sabotage: {
      thread: ({ outbox }) => {
        const signal = outbox.signal.bind(outbox);
        outbox.signal = (source, target, message, tag) =>
          signal(source, target, { ...message, watchId: undefined }, tag);
      },
    },
  },
  {
    name: "a terminated that a replacement worker sends before it has redelivered the old messages",
    found: ["terminated"],
    sabotage: {
      thread: ({ deathWatch }) => {
        deathWatch.holdSignals = () => {};
      },
    },
    faults: { ...profile("none"), workerDeathsAnHour: 1800 },
    options: { workers: 1, load: { ...DENSE_LOAD, jobEveryMs: 40 } },
  },
  {
    name: "a failure that deletes the agent's snapshot",
    found: ["stored"],
    sabotage: {
      thread: ({ checkpoints }) => {
        checkpoints.survivesFailure = () => false;
      },
    },
    faults: { ...profile("none"), crashes: 0.2 },
    options: WITHOUT_RELAYS,
  },
  {
    name: "a link that forgets what it has taken",
    found: ["once"],
    sabotage: {
      elsewhere: ({ receiver, done }) => {
        receiver.take = ({ payload }) => [payload];
        done.has = () => false;
      },
    },
  },
  {
    name: "a memory of what was done that forgets, under a link that does not",
    found: ["once"],
    sabotage: {
      elsewhere: ({ done }) => {
        done.has = () => false;
      },
    },
  },
  {
    name: "an ask whose deadline is forgotten, with its answer",
    found: ["settles"],
    sabotage: {
      mainServices: ({ dispatcher: { asks } }) => {
        asks.onTimer = () => {};
        asks.resolve = () => true;
      },
    },
  },
  {
    name: "a successor that skips the first message that it should deliver again",
    found: ["lost", "settles"],
    sabotage: {
      thread: ({ inbox, thread: { epoch } }) => {
        const deliver = inbox.deliver.bind(inbox);
        let skips = epoch > 1 ? 1 : 0;
        inbox.deliver = (slot) => {
          if (skips-- <= 0) deliver(slot);
        };
      },
    },
  },
  {
    name: "a successor that does not see all of its custody",
    found: ["conservation", "monotone", "lost"],
    sabotage: {
      thread: ({ view: { custody } }) => {
        const recover = custody.recover.bind(custody);
        custody.recover = (committed) => {
          const found = recover(committed);
          return { ...found, messages: found.messages.slice(1) };
        };
      },
    },
  },
  {
    name: "a clock that is behind where deadlines are looked at",
    found: ["deadline"],
    sabotage: {
      thread: (dispatcher) => {
        const { clock } = dispatcher.ports;
        const slow = { nowMs: () => clock.nowMs() - 20 };
        Object.assign(dispatcher.thread, { ports: { ...dispatcher.ports, clock: slow } });
      },
    },
    options: {
      load: {
        cascadeEveryMs: 0,
        scatterEveryMs: 0,
        askEveryMs: 20,
        delegateEveryMs: 0,
        tellEveryMs: 15,
      },
    },
  },
  {
    name: "a commit that now and then leaves its counts behind",
    found: ["conservation", "monotone"],
    sabotage: {
      thread: ({ thread: { counters } }) => {
        const prepare = counters.prepare.bind(counters);
        const forgets = every(50);
        counters.prepare = () => {
          if (!forgets()) prepare();
        };
      },
    },
  },
  {
    name: "a publication that wakes nobody",
    found: ["sleeper"],
    sabotage: {
      thread: ({ view: { lanes }, plan }) => {
        const publish = lanes.publish.bind(lanes);
        lanes.publish = () => {
          const controls = Array.from({ length: plan.threads }, (_, thread) =>
            controlOf(plan.memory.control, thread),
          );
          const asleep = controls.filter((control) => control[CONTROL_PARKED] === 1);
          publish();
          for (const control of asleep) control[CONTROL_PARKED] = 1;
        };
      },
    },
  },
  {
    name: "a mailbox that lets a message pass those before it",
    found: ["order"],
    sabotage: {
      thread: ({ thread: { mailboxes } }) => {
        const push = mailboxes.push.bind(mailboxes);
        mailboxes.push = (agent, priority, slot, bytes) =>
          mailboxes.depth[agent] > 0
            ? mailboxes.pushFront(agent, priority, slot, bytes)
            : push(agent, priority, slot, bytes);
      },
    },
    options: {
      load: {
        cascadeEveryMs: 0,
        scatterEveryMs: 0,
        askEveryMs: 0,
        delegateEveryMs: 0,
        tellEveryMs: 2,
      },
    },
  },
  {
    name: "a snapshot that is not taken at every turn",
    found: ["lost", "once", "order"],
    sabotage: {
      thread: ({ checkpoints }) => {
        const commit = checkpoints.commitSnapshot.bind(checkpoints);
        const forgets = every(5);
        checkpoints.commitSnapshot = (agent, slot, durably) => {
          if (forgets()) checkpoints.discard(agent, slot);
          else commit(agent, slot, durably);
        };
      },
    },
    options: WITHOUT_RELAYS,
  },
  {
    name: "a report that counts an agent that has not answered",
    found: ["accounted", "sound"],
    sabotage: {
      mainServices: ({ gathers }) => {
        const onReport = gathers.onReport.bind(gathers);
        gathers.onReport = (ring, word) => {
          ring.words[word + REPORT_MAPS] |= 1 << 3;
          onReport(ring, word);
        };
      },
    },
  },
  {
    name: "a restart that only ends what it should start again",
    found: ["healing"],
    sabotage: {
      thread: ({ lifecycle }) => {
        lifecycle.restart = (agent) => {
          lifecycle.stopper.suspend([agent]);
          return undefined;
        };
      },
    },
    faults: { ...profile("none"), crashes: 0.01 },
    options: { forMs: 40_000 },
  },
  {
    name: "a new lead that forgets who waits to be started again",
    found: ["healing"],
    sabotage: {
      thread: ({ roles, supervisionTree }) => {
        roles.loseLead = (cluster) => supervisionTree.forgetLead(cluster);
      },
    },
    faults: { ...profile("none"), crashes: 0.2, leadDeathsAnHour: 7200 },
    options: { forMs: 40_000 },
  },
  {
    name: "a log that writes again what it has written already",
    found: ["recorded"],
    sabotage: {
      disk: (log) => {
        const { append } = log;
        log.append = (entries) => append(entries);
      },
    },
    faults: { ...profile("byzantine"), diskFaultsAnHour: 3600, diskFaultMs: 1000 },
  },
  {
    name: "a log that restarts with each write",
    found: ["monotone"],
    sabotage: {
      disk: (log, disk) => {
        const { append } = log;
        log.append = (entries) => {
          disk.file = new MemoryLog();
          return append(entries);
        };
      },
    },
    faults: profile("byzantine"),
  },
  {
    name: "a breaker whose clock is half a minute ahead",
    found: ["circuits"],
    sabotage: {
      mainServices: (mainServices) => atAnotherTime(mainServices, (nowMs) => nowMs + 30_000),
    },
    faults: profile("none"),
    options: { forMs: 20_000, script: failingCluster(1000, 4000, 7000) },
  },
  {
    name: "a breaker that takes an answered probe for recovery",
    found: ["circuits"],
    sabotage: {
      mainServices: ({ listeners, guards: { circuits } }) => {
        listeners.on("circuit", ({ action, targetId }) => {
          if (action === "HALF_OPEN") circuits.reset(targetId);
        });
      },
    },
    faults: profile("none"),
    options: { forMs: 60_000, script: failingCluster(1000, 4000, 7000) },
  },
  {
    name: "a mode that is taken without being due for long",
    found: ["modes"],
    sabotage: {
      mainServices: (mainServices) => atAnotherTime(mainServices, (nowMs) => 5 * nowMs),
    },
    faults: ABSENT,
  },
  {
    name: "a mode that counts every second agent",
    found: ["modes"],
    sabotage: {
      mainServices: ({ guards: { modes } }) => {
        const tick = modes.tick.bind(modes);
        modes.tick = (active, total) => tick(active / 2, total);
      },
    },
  },
  {
    name: "a mode that nobody hears of",
    found: ["modes"],
    sabotage: {
      mainServices: ({ listeners, dispatcher: { view } }) => {
        listeners.on("mode", () => {
          view.routes.words.fill(0);
        });
      },
    },
    faults: ABSENT,
    options: { forMs: 20_000 },
  },
];

describe("the simulator detects:", () => {
  for (const { name, found, sabotage, faults, options } of MUTANTS) {
    test(name, async () => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const { violation } = await simulateSmall(seed, {
          ...(faults !== undefined && { faults }),
          ...options,
          sabotage,
        });
        if (violation === undefined) continue;
        assert.include(found, violation.invariant, `seed ${seed}: ${violation.detail}`);
        assert.equal(violation.seed, seed);
        return;
      }
      assert.fail(`not one of ${SEEDS} seeds finds it`);
    });
  }
});
