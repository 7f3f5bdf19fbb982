import { addressOf, clusterAddress, sectorAddress } from "../../coordination/topology/address.ts";
import type { Topology } from "../../coordination/topology/topology.ts";
import type { MainServices } from "../../runtime/main-services.ts";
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

/** Injects faults: at random, at a profile's rates, and on request. */
export class Chaos {
  readonly #ports: ChaosPorts;
  readonly #topology: Topology;
  #isOver = false;

  constructor(ports: ChaosPorts) {
    this.#ports = ports;
    this.#topology = ports.mainServices.dispatcher.view.topology;
  }

  /** Starts injecting random faults. */
  begin(): void {
    const { profile, chance, mainServices } = this.#ports;
    const worker = (): number => 1 + chance.below(mainServices.dispatcher.plan.threads - 1);
    this.#hourly(profile.workerDeathsAnHour, () => {
      const at = FAILPOINTS[chance.below(FAILPOINTS.length + 2)];
      const how = at === undefined ? { blameless: true } : { at };
      return { kind: "kill-worker", thread: worker(), ...how };
    });
    this.#hourly(profile.workerHangsAnHour, () => ({ kind: "hang-worker", thread: worker() }));
    this.#hourly(profile.workerOutagesAnHour, () => ({
      kind: "lose-worker",
      thread: worker(),
      ms: chance.between(0.5, 1) * profile.workerOutageMs,
    }));
    this.#hourly(profile.workerStallsAnHour, () => ({
      kind: "stall",
      thread: worker(),
      ms: chance.wait(profile.workerStallMs),
    }));
    this.#hourly(profile.mainStallsAnHour, () => ({
      kind: "stall",
      thread: 0,
      ms: chance.wait(profile.mainStallMs),
    }));
    this.#hourly(profile.diskFaultsAnHour, () => ({
      kind: "spoil-disk",
      how: chance.pick(DISK_FAULTS),
      ms: chance.wait(profile.diskFaultMs),
    }));
    this.#hourly(profile.clusterFailuresAnHour, () => ({
      kind: "fail-cluster",
      cluster: chance.below(this.#topology.clusters),
    }));
    this.#hourly(profile.coordinatorDeathsAnHour, () => ({
      kind: "kill-coordinator",
      sector: chance.below(this.#topology.sectors),
    }));
    this.#hourly(profile.leadDeathsAnHour, () => ({
      kind: "kill-lead",
      cluster: chance.below(this.#topology.clusters),
    }));
    this.#hourly(profile.partitionsAnHour, () => ({
      kind: "partition",
      share: profile.partitionShare,
      ms: chance.wait(profile.partitionMs),
    }));
    this.#hourly(profile.floodsAnHour, () => ({
      kind: "flood",
      agent: chance.below(this.#topology.agents),
      messages: profile.floodMessages,
    }));
  }

  /** Stops injecting faults, and heals the network, disk and agents. */
  end(): void {
    this.#isOver = true;
    this.#ports.network.heal();
    this.#ports.disk.heal();
    this.#ports.agentFaults.heal();
  }

  #hourly(rate: number, draw: () => Fault): void {
    if (rate <= 0) return;
    const { time, chance } = this.#ports;
    time.later(chance.wait(HOUR_MS / rate), () => {
      if (this.#isOver) return;
      this.inject(draw());
      this.#hourly(rate, draw);
    });
  }

  /** Injects a fault, and counts it if it took effect. */
  inject(fault: Fault): void {
    const { threads, agentFaults } = this.#ports;
    switch (fault.kind) {
      case "kill-worker":
        if (!threads.isUp(fault.thread)) return;
        noteFault(this.#ports, "kill-worker", fault.thread);
        if (fault.at !== undefined) threads.arm(fault.thread, fault.at, ARMED_MS);
        else if (fault.blameless === true) threads.kill(fault.thread, "killed at random");
        else threads.replace(fault.thread, "crashed");
        return;
      case "hang-worker":
        if (!threads.isUp(fault.thread)) return;
        noteFault(this.#ports, "hang-worker", fault.thread);
        threads.stall(fault.thread, Number.POSITIVE_INFINITY);
        return;
      case "lose-worker":
        if (!threads.isUp(fault.thread)) return;
        noteFault(this.#ports, "lose-worker", fault.thread);
        threads.lose(fault.thread, fault.ms);
        return;
      case "stall":
        noteFault(this.#ports, fault.thread === 0 ? "stall-main" : "stall-worker", fault.thread);
        threads.stall(fault.thread, fault.ms);
        return;
      case "spoil-disk":
        noteFault(this.#ports, "spoil-disk", DISK_FAULTS.indexOf(fault.how));
        this.#ports.disk.injectFault(fault.how, this.#ports.time.currentMs + fault.ms);
        return;
      case "crash-agent":
        agentFaults.failNextTurn(fault.agent);
        return;
      case "fail-cluster":
        this.#failCluster(fault.cluster);
        return;
      case "kill-coordinator":
        this.#killHolder(fault.kind, fault.sector, sectorAddress(fault.sector));
        return;
      case "kill-lead":
        this.#killHolder(fault.kind, fault.cluster, clusterAddress(this.#topology, fault.cluster));
        return;
      case "partition":
        this.#partition(fault);
        return;
      case "flood":
        this.#flood(fault.agent, fault.messages);
        return;
      case "timing-attack":
        noteFault(this.#ports, "timing-attack", Math.round(fault.share * 100));
        agentFaults.conspire(fault.share, fault.factor);
        return;
      case "corrupt":
        noteFault(this.#ports, "corrupt", fault.agents.length);
        agentFaults.corrupt(fault.agents);
        return;
      default:
        fault satisfies never;
    }
  }

  #failCluster(cluster: number): void {
    const { mainServices, mayCrash, threads } = this.#ports;
    noteFault(this.#ports, "fail-cluster", cluster);
    threads.inside(0, () => {
      const first = cluster * this.#topology.agentsPerCluster;
      for (let agent = first; agent < first + this.#topology.agentsPerCluster; agent++) {
        if (!mayCrash(agent)) continue;
        // The result is not awaited. If the thread dies meanwhile, the mesh has to deal with it.
        mainServices.adminActions.kill(addressOf(this.#topology, agent)).catch(() => {});
      }
    });
  }

  /** Kills a role's holder, as an operator would. */
  #killHolder(name: "kill-coordinator" | "kill-lead", about: number, address: string): void {
    const { mainServices, threads } = this.#ports;
    threads.inside(0, () => {
      mainServices.adminActions.kill(address).then(
        () => noteFault(this.#ports, name, about),
        // Its thread was down for too long to answer.
        () => {},
      );
    });
  }

  #partition({ share, ms, sector }: Extract<Fault, { kind: "partition" }>): void {
    const { network, chance, time } = this.#ports;
    const cut: number[] = [];
    for (let agent = 0; agent < this.#topology.agents; agent++) {
      const isInside =
        sector === undefined || Math.floor(agent / this.#topology.agentsPerSector) === sector;
      if (isInside && chance.happens(share)) cut.push(agent);
    }
    if (cut.length === 0) return;
    noteFault(this.#ports, "partition", cut.length);
    network.cut(cut, time.currentMs + ms);
  }

  #flood(agent: number, messages: number): void {
    const { mainServices, threads } = this.#ports;
    noteFault(this.#ports, "flood", agent);
    threads.inside(0, () => {
      for (let i = 0; i < messages; i++)
        mainServices.tell(agent, { flood: i }, { priority: 0, ttlMs: 10_000 });
    });
  }
}
