// The proofs that `npm run prove` runs, each as rows of fault, count and outcome.

import { DEFAULT_LEASE_MS } from "../../base/api/mesh/node-api.ts";
import { journalStorm } from "../support/journal-storm.ts";
import { randomOf } from "../support/mesh.ts";
import { NatsServer } from "../support/nats-server.ts";
import { nodeStorm } from "../support/node-storm.ts";
import { FAULTS, partitionBank } from "../support/partitioned-bank.ts";
import { containers } from "./container-proof.ts";
import { damagedFiles } from "./damage-proof.ts";
import { gracefulStops, rollingDeploys } from "./deploy-proofs.ts";
import { killDurable } from "./durable-kills.ts";
import { conflictLog, durableSubjects, hastyLog } from "./durable-subjects.ts";
import { Explorer } from "./explorer.ts";
import { hosting } from "./hosting-proof.ts";
import { type Explored, explored } from "./interleavings.ts";
import { killNodes } from "./node-kills.ts";
import { PLAYBOOKS, play, watchDays } from "./operator-trials.ts";
import { ordinaryDay } from "./ordinary-day.ts";
import { cutAgain, cutPower, killWriter, whyNoDisks } from "./power-cut.ts";
import { count, number, type Proof, type Row, type Trial } from "./proof.ts";
import { releaseUpgrade } from "./release-upgrade.ts";
import { type HeardAfter, RevokedNodes } from "./revoked-nodes.ts";
import { serverKills } from "./server-proof.ts";
import { simulatedHour } from "./simulated-hour.ts";
import { smallFleet, smallMachine } from "./small-machine.ts";
import { sweepSeeds } from "./swept-seeds.ts";
import { attackTiming, honestHalfHour, MAX_LOCK_MS, type TimingTrial } from "./timing-trials.ts";
import { forgeries, hostileMemory, malformedInput, renewals } from "./trust-proofs.ts";
import { killWorkers } from "./worker-kills.ts";
import { workflows } from "./workflow-nodes.ts";

/** The results of all cases of a protocol. */
interface Explorations {
  /** States in the exhaustively explored cases, and the number of those cases. */
  readonly whole: number;
  readonly cases: number;
  /** States in the cases that were stopped at their limit. */
  readonly partial: number;
  readonly depth: number;
  readonly mortal: boolean;
  readonly fault: string | undefined;
}

function explore({ name, small, full }: Explored, { full: isFull, tell }: Trial): Explorations {
  const sum = { whole: 0, cases: 0, partial: 0, depth: 0, mortal: false };
  let fault: string | undefined;
  const cases = isFull ? [...small.filter(({ maxStates }) => !maxStates), ...full] : small;
  for (const { name: size, make, maxStates } of cases) {
    const protocol = make();
    sum.mortal ||= protocol.roles.some(({ deaths }) => deaths > 0);
    const found = new Explorer(protocol, maxStates === undefined ? {} : { maxStates }).run();
    if (found.whole) {
      sum.whole += found.states;
      sum.cases++;
    } else sum.partial += found.states;
    sum.depth = Math.max(sum.depth, found.depth);
    fault ??= found.fault && `${found.fault.sentence}: ${found.fault.trace}`;
    tell(`${name} ${size}: ${found.states} states, ${found.depth} deep, whole ${found.whole}`);
  }
  return { ...sum, fault };
}

const interleavings: Proof = {
  name: "interleavings",
  question: "Is the built code correct under every interleaving of its threads?",
  run: async (trial) => {
    const rows: Row[] = [];
    for (const protocol of explored) {
      const startMs = performance.now();
      const { whole, cases, partial, depth, mortal, fault } = explore(protocol, trial);
      const seconds = Math.round((performance.now() - startMs) / 1000);
      const stopped =
        partial === 0 ? "" : `, and ${number.format(partial)} more in cases stopped at their limit`;
      rows.push({
        fault: `${protocol.name}: all interleavings${mortal ? ", with a thread death at any step" : ""}`,
        count: `${count(whole, "states")}, all of ${cases} cases${stopped}; ${depth} deep, in ${seconds} s`,
        outcome: fault ?? "0 errors",
        holds: fault === undefined,
      });
      const { mutants, small } = protocol;
      const found = mutants.filter(
        ({ on, edits }) => new Explorer(small[on].make(edits), { maxStates: 400_000 }).run().fault,
      ).length;
      rows.push({
        fault: `${protocol.name}: deliberate bugs`,
        count: count(mutants.length, "mutants"),
        outcome: `${found} found`,
        holds: found === mutants.length,
      });
    }
    return rows;
  },
};

const workerKills: Proof = {
  name: "worker-kills",
  question: "Is a message lost, torn, out of order or handled twice when workers die under load?",
  run: async ({ full, seed }) => {
    const kills = full ? 1_000 : 200;
    const counted = await killWorkers(kills, seed);
    const kinds = Object.entries(counted.kills).map(([kind, times]) => `${times} ${kind}`);
    const faults = counted.faults.length;
    return [
      {
        fault: `a worker dies under load: ${kinds.join(", ")}`,
        count: `${count(kills, "deaths")}, ${count(counted.told, "messages")}`,
        outcome:
          faults === 0
            ? `0 lost, 0 torn, 0 out of order, 0 twice; ${count(counted.redelivered, "redelivered")}`
            : `${faults} faults: ${counted.faults.slice(0, 3).join("; ")}`,
        holds: faults === 0 && counted.got === counted.told,
      },
    ];
  },
};

const powerCuts: Proof = {
  name: "power-cuts",
  question: "Does a power cut lose acknowledged writes?",
  run: async ({ full, seed }) => {
    const why = await whyNoDisks();
    if (why !== undefined)
      return [
        { fault: "power cut", count: "0 cuts", outcome: `not run: ${why.trim()}`, holds: true },
      ];
    const random = randomOf(seed);
    const rows: Row[] = [];
    for (const subject of durableSubjects) {
      const { cuts, acked, lost, faults } = await cutPower(subject, full ? 20 : 3, random);
      rows.push({
        fault: `power cut: ${subject.name}`,
        count: `${count(cuts, "cuts")}, ${count(acked, "acknowledged")}`,
        outcome: `${lost} lost${faults.length > 0 ? `; ${faults.slice(0, 3).join("; ")}` : ""}`,
        holds: lost === 0 && faults.length === 0 && acked > 0,
      });
    }
    const again = await cutAgain(conflictLog, full ? 20 : 5, random);
    rows.push({
      fault: `power cut: ${conflictLog.name}, on one disk that fills up and fails across cuts`,
      count: `${count(again.cuts, "cuts")}, ${count(again.acked, "acknowledged")}`,
      outcome: `${again.lost} lost${again.faults.length > 0 ? `; ${again.faults[0]}` : ""}`,
      holds: again.lost === 0 && again.faults.length === 0 && again.acked > 0,
    });
    const control = await cutPower(hastyLog, 3, random);
    rows.push({
      fault: `power cut: ${hastyLog.name}`,
      count: `${count(control.cuts, "cuts")}, ${count(control.acked, "acknowledged")}`,
      outcome: `${number.format(control.lost)} lost, as expected`,
      holds: control.lost > 0,
    });
    return rows;
  },
};

const processKills: Proof = {
  name: "process-kills",
  question: "Does killing the writing process lose acknowledged writes?",
  run: async ({ full, seed }) => {
    const random = randomOf(seed);
    const rows: Row[] = [];
    for (const subject of durableSubjects) {
      const { cuts, acked, lost, faults } = await killWriter(subject, full ? 100 : 10, random);
      rows.push({
        fault: `kill -9: ${subject.name}`,
        count: `${count(cuts, "kills")}, ${count(acked, "acknowledged")}`,
        outcome: `${lost} lost${faults.length > 0 ? `; ${faults.slice(0, 3).join("; ")}` : ""}`,
        holds: lost === 0 && faults.length === 0 && acked > 0,
      });
    }
    return rows;
  },
};

const durableKills: Proof = {
  name: "durable-kills",
  question:
    "Does a mesh with a data directory keep every acknowledged message through repeated kills?",
  run: async ({ full, seed }) => {
    const kills = full ? 100 : 10;
    const { promised, lost, unfinished, faults } = await killDurable(kills, seed, randomOf(seed));
    return [
      {
        fault: "kill -9 of a mesh under durable load, repeatedly on one data directory",
        count: `${count(kills, "kills")}, ${count(promised, "messages acknowledged")}`,
        outcome:
          faults.length === 0
            ? `${lost} lost, 0 twice, 0 out of order; ${count(unfinished, "recovered and handled")}`
            : `${lost} lost; ${faults.slice(0, 3).join("; ")}`,
        holds: lost === 0 && faults.length === 0 && promised > 0,
      },
    ];
  },
};

/** Maximum time from a node's kill until its sectors answer on another node, ms. */
const AWAY_MS = 5_000;

const nodeKills: Proof = {
  name: "node-kills",
  question: "Does killing nodes under load lose accepted messages?",
  run: async ({ full, seed, tell }) => {
    const [kills, nodes] = full ? [50, 3] : [2, 2];
    const options = { kills, nodes, leaseMs: DEFAULT_LEASE_MS, random: randomOf(seed), tell };
    const rows = [];
    for (const [isFullSize, frames, ending] of [
      [false, "core", "lost"],
      [true, "core", "lost"],
      [true, "jetstream", "lost"],
      [true, "core", "young"],
    ] as const) {
      const counted = await killNodes({ ...options, isFullSize, frames, ending });
      const { disks, promised, lost, twice, awayMs, behindMs, faults } = counted;
      const mesh = `${nodes} nodes of ${isFullSize ? "30,000" : "40"} agents, frames over ${frames},`;
      const who = ending === "young" ? "the newest" : "one";
      rows.push({
        fault: `kill -9 of ${who} of ${mesh} under durable load, ${disks} times with its disk`,
        count: `${count(kills, "kills")}, ${count(promised, "messages acknowledged")}`,
        outcome: [
          `${lost} lost, ${twice} twice`,
          `its sectors answer on other nodes after ${middleAndLongest(awayMs)}`,
          `their backlog is handled after ${middleAndLongest(behindMs)}`,
          ...faults.slice(0, 3),
        ].join("; "),
        holds: faults.length === 0 && promised > 0 && Math.max(...awayMs) <= AWAY_MS,
      });
    }
    return rows;
  },
};

function middleAndLongest(timesMs: readonly number[]): string {
  const seconds = [...timesMs].sort((a, b) => a - b).map((ms) => (ms / 1000).toFixed(1));
  return `${seconds[seconds.length >>> 1]} s, ${seconds.at(-1)} s at most`;
}

/** Maximum time from an agent's revocation on one node until no other node accepts its messages, ms. */
const REVOKED_MS = 1_000;

const revocations: Proof = {
  name: "revocations",
  question: "How long do other nodes accept messages of a revoked agent?",
  run: async ({ full, tell }) => {
    const rounds = full ? 100 : 10;
    await using server = await NatsServer.start();
    await using nodes = await RevokedNodes.open(server.url);
    const heard: HeardAfter[] = [];
    for (let round = 0; round < rounds; round++) {
      const after = await nodes.revoke();
      heard.push(after);
      tell(`${after.messages} messages, ${after.forMs} ms`);
      await nodes.renew();
    }
    const times = heard.map(({ forMs }) => forMs).sort((one, other) => one - other);
    const longestMs = times[rounds - 1];
    const messages = heard.reduce((sum, each) => sum + each.messages, 0);
    return [
      {
        fault: "an agent that sends constantly on one node is revoked on another",
        count: count(rounds, "revocations"),
        outcome:
          `${count(messages, "messages")} accepted afterwards in total; the last after ` +
          `${times[rounds >>> 1]} ms, ${longestMs} ms at most`,
        holds: longestMs <= REVOKED_MS,
      },
    ];
  },
};

async function stormsOverNodes(seed: number, seeds: number, isDurable: boolean): Promise<Row> {
  const sums = { told: 0, promised: 0, takeovers: 0, kills: 0, disks: 0, stops: 0 };
  const more = { cuts: 0, pauses: 0, workers: 0, resets: 0 };
  let violation: string | undefined;
  let run = 0;
  for (; run < seeds && violation === undefined; run++) {
    const outcome = await nodeStorm({ seed: seed + run, forMs: 5_000, isDurable });
    const { detail, invariant } = outcome.violation ?? {};
    if (detail !== undefined) violation = `seed ${seed + run}: ${invariant}: ${detail}`;
    for (const name of Object.keys(sums) as (keyof typeof sums)[]) sums[name] += outcome[name];
    for (const name of Object.keys(more) as (keyof typeof more)[]) more[name] += outcome[name];
  }
  const faults = [
    count(sums.kills, "nodes killed"),
    ...(isDurable ? [count(sums.disks, "with their disks"), count(sums.stops, "stopped")] : []),
    count(more.cuts, "cut off"),
    count(more.pauses, "paused"),
    count(more.workers, "workers dead"),
    `server state lost ${more.resets} times`,
  ];
  const messages = isDurable ? count(sums.promised, "acknowledged") : count(sums.told, "messages");
  const twice = isDurable ? ", 0 twice in a state" : "";
  return {
    fault: `a simulated storm over three nodes${isDurable ? " with journals" : ""}: ${faults.join(", ")}`,
    count: `${count(run, "seeds")} from ${seed}, ${messages}, ${count(sums.takeovers, "takeovers")}`,
    outcome:
      violation ?? `0 sectors with two holders in one epoch, 0 messages lost${twice}, all settled`,
    holds: violation === undefined && run === seeds,
  };
}

const nodeStorms: Proof = {
  name: "node-storms",
  question: "Do simulated nodes stay consistent through kills, pauses and partitions?",
  run: async ({ full, seed, seeds = full ? 1_000 : 50 }) => [
    await stormsOverNodes(seed, seeds, false),
    await stormsOverNodes(seed, seeds, true),
  ],
};

const simulatedSeeds: Proof = {
  name: "simulated-seeds",
  question: "Do the invariants hold in simulated fault storms?",
  run: async ({ full, seed, seeds = full ? 10_000 : 100, tell }) => {
    const { run, happened, smallest } = await sweepSeeds(seed, seeds, tell);
    const faults = Object.entries(happened).map(([name, times]) => count(times, name));
    return [
      {
        fault: `a storm: ${faults.join(", ")}`,
        count: `${count(run, "seeds")} from ${seed}, 60 agents for 20 s each`,
        outcome:
          smallest === null ? "0 invariants broken" : `seed ${smallest.seed}: ${smallest.why}`,
        holds: smallest === null && run === seeds,
      },
    ];
  },
};

const operatorDays: Proof = {
  name: "operator-days",
  question: "Are compromised operators detected without false alarms?",
  run: async ({ full, seed, tell }) => {
    const rows: Row[] = [];
    const variants = full ? 100 : 10;
    for (const playbook of PLAYBOOKS) {
      const played = Array.from({ length: variants }, (_, nth) => play(playbook, seed + nth));
      const found = played.filter(({ alarm }) => alarm?.rule === playbook.rule);
      const steps = found.map((each) => each.steps);
      const range = `${Math.min(...steps)} to ${Math.max(...steps)}`;
      rows.push({
        fault: `playbook: ${playbook.name}`,
        count: count(variants, "variants"),
        outcome: `${found.length} found by the rule ${playbook.rule}, at act ${range} of up to ${played[0].of}`,
        holds: found.length === variants,
      });
      tell(`${playbook.rule}: ${found.length} of ${variants}`);
    }
    const runs = full ? 20 : 1;
    const sum = { days: 0, acts: 0, freezes: 0, alarms: [] as string[] };
    for (let nth = 0; nth < runs; nth++) {
      const { days, acts, freezes, alarms } = watchDays(30, seed + nth);
      sum.days += days;
      sum.acts += acts;
      sum.freezes += freezes;
      sum.alarms.push(...alarms);
      tell(`days, seed ${seed + nth}: ${alarms.length} alarms`);
    }
    rows.push({
      fault:
        "an ordinary operator-day: incidents, healing, freezes, rollouts, drills, mass scale, keys, reviews",
      count: `${count(sum.days, "days")}, ${count(sum.acts, "acts")}`,
      outcome:
        sum.alarms.length === 0
          ? "0 false freezes, 0 false alarms"
          : `${sum.freezes} false freezes; ${sum.alarms.slice(0, 3).join("; ")}`,
      holds: sum.freezes === 0,
    });
    return rows;
  },
};

const timingAttacks: Proof = {
  name: "timing-attacks",
  question:
    "Are agents that collude to misreport their timing detected, without harm to honest agents?",
  run: async ({ full, seed, tell }) => {
    const rows: Row[] = [];
    const runs = full ? 50 : 5;
    // The baseline: the same meshes and operations with only honest agents.
    const honest: TimingTrial[] = [];
    for (let nth = 0; nth < runs; nth++) honest.push(await attackTiming(seed + nth, 1));
    const falsely = honest.filter(({ lockedMs }) => lockedMs !== undefined).length;
    for (const factor of [0.1, 0.3, 3, 10]) {
      const trials: TimingTrial[] = [];
      for (let nth = 0; nth < runs; nth++) trials.push(await attackTiming(seed + nth, factor));
      const found = trials.filter(({ lockedMs = -1 }) => lockedMs > 0 && lockedMs <= MAX_LOCK_MS);
      const slowest = Math.max(...found.map(({ lockedMs = 0 }) => lockedMs)) / 1000;
      const falls = trials.map(({ during }, nth) => (honest[nth].during - during) * 100);
      const worst = Math.max(...falls);
      rows.push({
        fault: `a tenth of 600 agents says that it takes ${factor} times as long as it does`,
        count: count(runs, "attacks"),
        outcome:
          `${found.length} locked in time, the last after ${slowest.toFixed(1)} s; ` +
          `the honest agents' READY share falls by ${Math.max(0, worst).toFixed(2)} points at worst`,
        holds: found.length === runs && worst <= 1 && falsely === 0,
      });
      tell(`${factor}: ${found.length} of ${runs}, ${worst.toFixed(2)} points`);
    }
    const hours = full ? 20 : 2;
    for (const faults of ["none", "default", "network", "crashes"]) {
      const early: string[] = [];
      for (let nth = 0; nth < hours; nth++) {
        const why = await honestHalfHour(seed + nth, faults);
        if (why !== undefined) early.push(`seed ${seed + nth}: ${why}`);
      }
      rows.push({
        fault: `faults "${faults}", all agents honest: half an hour of 600 agents`,
        count: count(hours, "runs"),
        outcome: early[0] ?? "0 locked, 0 frozen",
        holds: early.length === 0,
      });
      tell(`${faults}: ${early.length} of ${hours}`);
    }
    return rows;
  },
};

const journalStorms: Proof = {
  name: "journal-storms",
  question: "Do acknowledged journal entries survive machine crashes and disk failures?",
  run: async ({ full, seed, seeds = full ? 2_000 : 200 }) => {
    const sums = { accepted: 0, mainDeaths: 0, workerDeaths: 0, diskFaults: 0, tornBytes: 0 };
    let violation: string | undefined;
    let run = 0;
    for (; run < seeds && violation === undefined; run++) {
      const outcome = await journalStorm({ seed: seed + run, steps: 400 });
      if (outcome.violation !== undefined) violation = `seed ${seed + run}: ${outcome.violation}`;
      for (const name of Object.keys(sums) as (keyof typeof sums)[]) sums[name] += outcome[name];
    }
    const faults = [
      count(sums.mainDeaths, "deaths of main"),
      count(sums.workerDeaths, "of its worker"),
      count(sums.diskFaults, "failed writes"),
      count(sums.tornBytes, "bytes torn off"),
    ];
    return [
      {
        fault: `a simulated storm over a journal: ${faults.join(", ")}`,
        count: `${count(run, "seeds")} from ${seed}, ${count(sums.accepted, "acknowledged")}`,
        outcome: violation ?? "0 lost, 0 twice, 0 out of order",
        holds: violation === undefined && run === seeds && sums.accepted > 0,
      },
    ];
  },
};

const partitions: Proof = {
  name: "partitions",
  question:
    "With PostgreSQL, does each acknowledged call take effect once, is nothing stale or undone seen, and is each backup whole?",
  run: async (trial) => [await partitionsRow(trial, true), await partitionsRow(trial, false)],
};

async function partitionsRow({ full, seed, tell }: Trial, hasNats: boolean): Promise<Row> {
  const rounds = full ? [0, 1, 2] : [0];
  const faults = FAULTS.filter((fault) => hasNats || !fault.includes("nats"));
  const plan = rounds.flatMap((round) => faults.map((fault, i) => [fault, (seed + round + i) % 3]));
  const found = await partitionBank(plan, tell, randomOf(seed), hasNats);
  const { transfers, reads, calls, events, backups, backMs, violation } = found;
  const where = hasNats
    ? "three nodes: partitions from NATS, PostgreSQL and both"
    : "three nodes without NATS: partitions from PostgreSQL";
  return {
    fault: `${plan.length} faults on ${where}, in one or both directions; kills, pauses, database restarts`,
    count: `${count(transfers, "acknowledged transfers")}, ${count(reads, "reads")}, ${count(calls, "calls of clients")}, ${count(events, "events")}, ${count(backups, "backups restored")}`,
    outcome:
      violation ??
      `0 lost, 0 twice, 0 stale, 0 undone; with a node cut off, all agents answered within ${(backMs / 1000).toFixed(1)} s`,
    holds: violation === undefined && backups > 0 && backMs <= 15_000,
  };
}

export const proofs: readonly Proof[] = [
  ordinaryDay,
  interleavings,
  workerKills,
  powerCuts,
  processKills,
  durableKills,
  damagedFiles,
  nodeKills,
  serverKills,
  partitions,
  workflows,
  gracefulStops,
  rollingDeploys,
  hosting,
  releaseUpgrade,
  revocations,
  nodeStorms,
  simulatedSeeds,
  simulatedHour,
  journalStorms,
  forgeries,
  renewals,
  hostileMemory,
  malformedInput,
  operatorDays,
  timingAttacks,
  smallMachine,
  smallFleet,
  containers,
];
