import {
  addressOf,
  clusterAddress,
  sectorAddress,
} from "../../base/coordination/topology/address.ts";
import type { MainServices } from "../../runtime/main/main-services.ts";
import type { AgentFaults } from "./agent-faults.ts";
import { DISK_FAULTS, type Disk } from "./disk.ts";
import { FAILPOINTS, type Fault, type FaultPorts, noteFault } from "./faults.ts";
import type { Network } from "./network.ts";
import type { Threads } from "./threads.ts";

const HOUR_MS = 3_600_000;
/** An armed failpoint kills its thread within this time. If it is not reached, the thread dies between two cycles. */
const ARMED_MS = 200;

/** The parts of the simulation that faults are injected into. */
export interface ChaosPorts extends FaultPorts {
  readonly threads: Threads;
  readonly network: Network;
  readonly disk: Disk;
  readonly agentFaults: AgentFaults;
  readonly mainServices: MainServices;
  /** Agents that may crash: all but bookkeepers, whose state a restart would discard. */
  readonly mayCrash: (agent: number) => boolean;
}

/** The source of a run's faults. */
export interface Chaos {
  /** Injects a fault, and counts it if it took effect. */
  inject(fault: Fault): void;
  /** Stops injecting faults, and heals the network, disk and agents. */
  end(): void;
}

/** Starts injecting random faults, at the profile's rates. */
export function startChaos(ports: ChaosPorts): Chaos {
  const { profile, chance, time, threads, network, disk, agentFaults, mainServices } = ports;
  const { topology } = mainServices.dispatcher.view;
  let isOver = false;

  const worker = (): number => 1 + chance.below(mainServices.dispatcher.plan.threads - 1);
  hourly(profile.workerDeathsAnHour, () => {
    const at = FAILPOINTS[chance.below(FAILPOINTS.length + 2)];
    const how = at === undefined ? { blameless: true } : { at };
    return { kind: "kill-worker", thread: worker(), ...how };
  });
  hourly(profile.workerHangsAnHour, () => ({ kind: "hang-worker", thread: worker() }));
  hourly(profile.workerOutagesAnHour, () => ({
    kind: "lose-worker",
    thread: worker(),
    ms: chance.between(0.5, 1) * profile.workerOutageMs,
  }));
  hourly(profile.workerStallsAnHour, () => ({
    kind: "stall",
    thread: worker(),
    ms: chance.wait(profile.workerStallMs),
  }));
  hourly(profile.mainStallsAnHour, () => ({
    kind: "stall",
    thread: 0,
    ms: chance.wait(profile.mainStallMs),
  }));
  hourly(profile.diskFaultsAnHour, () => ({
    kind: "spoil-disk",
    how: chance.pick(DISK_FAULTS),
    ms: chance.wait(profile.diskFaultMs),
  }));
  hourly(profile.clusterFailuresAnHour, () => ({
    kind: "fail-cluster",
    cluster: chance.below(topology.clusters),
  }));
  hourly(profile.coordinatorDeathsAnHour, () => ({
    kind: "kill-coordinator",
    sector: chance.below(topology.sectors),
  }));
  hourly(profile.leadDeathsAnHour, () => ({
    kind: "kill-lead",
    cluster: chance.below(topology.clusters),
  }));
  hourly(profile.partitionsAnHour, () => ({
    kind: "partition",
    share: profile.partitionShare,
    ms: chance.wait(profile.partitionMs),
  }));
  hourly(profile.floodsAnHour, () => ({
    kind: "flood",
    agent: chance.below(topology.agents),
    messages: profile.floodMessages,
  }));
  hourly(profile.clockStepsAnHour, () => ({
    kind: "step-clock",
    ms: chance.between(-1, 1) * profile.clockStepMs,
  }));

  function end(): void {
    isOver = true;
    network.heal();
    disk.heal();
    agentFaults.heal();
  }

  function hourly(rate: number, draw: () => Fault): void {
    if (rate <= 0) return;
    time.later(chance.wait(HOUR_MS / rate), () => {
      if (isOver) return;
      inject(draw());
      hourly(rate, draw);
    });
  }

  function inject(fault: Fault): void {
    switch (fault.kind) {
      case "kill-worker":
        if (!threads.isUp(fault.thread)) return;
        noteFault(ports, "kill-worker", fault.thread);
        if (fault.at !== undefined) threads.arm(fault.thread, fault.at, ARMED_MS);
        else if (fault.blameless === true) threads.kill(fault.thread, "killed at random");
        else threads.replace(fault.thread, "crashed");
        return;
      case "hang-worker":
        if (!threads.isUp(fault.thread)) return;
        noteFault(ports, "hang-worker", fault.thread);
        threads.stall(fault.thread, Number.POSITIVE_INFINITY);
        return;
      case "lose-worker":
        if (!threads.isUp(fault.thread)) return;
        noteFault(ports, "lose-worker", fault.thread);
        threads.lose(fault.thread, fault.ms);
        return;
      case "stall":
        noteFault(ports, fault.thread === 0 ? "stall-main" : "stall-worker", fault.thread);
        threads.stall(fault.thread, fault.ms);
        return;
      case "spoil-disk":
        noteFault(ports, "spoil-disk", DISK_FAULTS.indexOf(fault.how));
        disk.injectFault(fault.how, time.currentMs + fault.ms);
        return;
      case "step-clock":
        noteFault(ports, "step-clock", Math.round(Math.abs(fault.ms) / 1000));
        time.stepWallClock(fault.ms);
        return;
      case "crash-agent":
        agentFaults.failNextTurn(fault.agent);
        return;
      case "fail-cluster":
        failCluster(fault.cluster);
        return;
      case "kill-coordinator":
        killHolder(fault.kind, fault.sector, sectorAddress(fault.sector));
        return;
      case "kill-lead":
        killHolder(fault.kind, fault.cluster, clusterAddress(topology, fault.cluster));
        return;
      case "partition":
        partition(fault);
        return;
      case "flood":
        noteFault(ports, "flood", fault.agent);
        threads.inside(0, () => {
          for (let i = 0; i < fault.messages; i++)
            mainServices.tell(fault.agent, { flood: i }, { priority: 0, ttlMs: 10_000 });
        });
        return;
      case "timing-attack":
        noteFault(ports, "timing-attack", Math.round(fault.share * 100));
        agentFaults.conspire(fault.share, fault.factor);
        return;
      case "corrupt":
        noteFault(ports, "corrupt", fault.agents.length);
        agentFaults.corrupt(fault.agents);
        return;
      default:
        fault satisfies never;
    }
  }

  function failCluster(cluster: number): void {
    noteFault(ports, "fail-cluster", cluster);
    threads.inside(0, () => {
      const first = cluster * topology.agentsPerCluster;
      for (let agent = first; agent < first + topology.agentsPerCluster; agent++) {
        if (!ports.mayCrash(agent)) continue;
        // The result is not awaited. If the thread dies meanwhile, the mesh has to deal with it.
        mainServices.adminActions.kill(addressOf(topology, agent)).catch(() => {});
      }
    });
  }

  /** Kills a role's holder, as an operator would. */
  function killHolder(
    name: "kill-coordinator" | "kill-lead",
    about: number,
    address: string,
  ): void {
    threads.inside(0, () => {
      mainServices.adminActions.kill(address).then(
        () => noteFault(ports, name, about),
        // Its thread was down for too long to answer.
        () => {},
      );
    });
  }

  function partition({ share, ms, sector }: Extract<Fault, { kind: "partition" }>): void {
    const cut: number[] = [];
    for (let agent = 0; agent < topology.agents; agent++) {
      const isInside =
        sector === undefined || Math.floor(agent / topology.agentsPerSector) === sector;
      if (isInside && chance.happens(share)) cut.push(agent);
    }
    if (cut.length === 0) return;
    noteFault(ports, "partition", cut.length);
    network.cut(cut, time.currentMs + ms);
  }

  return { inject, end };
}
