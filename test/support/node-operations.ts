// Operations on two or three nodes in virtual time, amid random faults, checked by a ledger outside the mesh.
import { defineAgent } from "../../base/api/actor/behavior.ts";
import { ready } from "../../base/api/actor/result.ts";
import { wallNowMs } from "../../base/platform/clock.ts";
import { nodeKey } from "../../features/network/nodes/leases/lease-records.ts";
import { JournalDisk } from "../../testing/simulator/journal-disk.ts";
import { SeededRandom } from "../../testing/simulator/random.ts";
import { NodeServer } from "./node-network.ts";
import { OperationLedger } from "./operation-ledger.ts";
import { meshWorld, passUntil } from "./simulated-mesh.ts";
import { SimulatedNode } from "./simulated-node.ts";

const [SECTORS, PER_SECTOR] = [6, 2];
const topology = {
  sectors: SECTORS,
  clustersPerSector: 1,
  agentsPerCluster: PER_SECTOR,
  spawnCapacity: 8,
  classes: { CLASS_A_EDGE: 1 },
};
export const PUMPS = Array.from({ length: SECTORS * PER_SECTOR }, (_, row) => row);
export const LEASE_MS = 800;
/** The nodes measure the offsets of their clocks to within this, ms. */
const SKEW_MS = 4;
/** Time after a fault in which sectors and operations move, ms. */
const RECOVERY_MS = 2_500;
/** Time in which operations are called and faults begin, ms. */
const STORM_MS = 8_000;
/** The window of the operations that catch up, ms. It outlasts the storm. */
const LONG_WINDOW_MS = 30_000;
/** The ledger's key of the schedule's first occurrence. */
const FIRST_OCCURRENCE = 100;

/** Pumps on nodes with journals. Each `act` appends what `onAct` returns to its pump's state. */
export class PumpNodes {
  readonly nodes: SimulatedNode[] = [];
  readonly world;
  readonly server: NodeServer;
  readonly acts = [];
  /** Those of the nodes that start from now on. */
  schedules = {};
  onAct = (act) => act.key;
  onEffect = (effect) => effect.key;
  readonly #expected: number;
  readonly #disks = new Map<string, JournalDisk>();

  constructor(seed: number, expected: number) {
    this.#expected = expected;
    this.world = meshWorld(seed, PUMPS.length);
    this.server = new NodeServer(this.world.time, new SeededRandom(seed, "network"));
    this.server.sharedStore = "postgres";
  }

  get dateMs(): number {
    return wallNowMs(this.world.time);
  }

  get alive(): SimulatedNode[] {
    return this.nodes.filter(({ isAlive }) => isAlive);
  }

  /** Starts the expected nodes, and resolves with them when each has its sectors. */
  async open(): Promise<SimulatedNode[]> {
    const nodes = Array.from({ length: this.#expected }, (_, i) => this.start(`n${i}`));
    await this.pass(20_000, () => nodes.every(({ isReady }) => isReady));
    await this.pass(1_200);
    return nodes;
  }

  start(name: string, onReady = (_node: SimulatedNode) => {}): SimulatedNode {
    if (!this.#disks.has(name))
      this.#disks.set(name, new JournalDisk(() => this.server.chance.next()));
    const node = new SimulatedNode(this.world, this.server, {
      topology,
      workers: 1,
      name,
      number: this.nodes.length + 1,
      leaseMs: LEASE_MS,
      expected: this.#expected,
      disk: this.#disks.get(name),
      behavior: this.#pump(() => node),
      schedules: this.schedules,
    });
    this.nodes.push(node);
    void node.join().then(() => node.mesh.inside(() => onReady(node)));
    return node;
  }

  #pump(nodeOf: () => SimulatedNode) {
    return defineAgent({
      init: () => ({ acts: [], tells: [] }),
      receive: (state, message) => {
        if (message.from !== undefined) state.tells.push(this.onEffect(message));
        return ready(message === "state" ? state : undefined);
      },
      act: (state, { key, tells }, ctx) => {
        const { redelivered } = ctx.envelope;
        const act = { key, pump: ctx.self, redelivered, node: nodeOf(), atMs: this.dateMs };
        this.acts.push(act);
        if (tells)
          ctx.tell((ctx.self + 5) % PUMPS.length, { key, from: ctx.self }, { durable: true });
        state.acts.push(this.onAct(act));
      },
      snapshot: (state) => state,
      restore: (state) => state,
    });
  }

  /** The node's next process starts on an empty disk. */
  replaceDisk(name: string): void {
    this.#disks.delete(name);
  }

  kill(node: SimulatedNode): void {
    this.#disks.get(node.name).crash();
    node.die();
  }

  pause(node: SimulatedNode, ms: number, threads = [0, 1]): void {
    for (const thread of threads) node.mesh.threads.stall(thread, ms);
  }

  /** Runs `act` on a node's main thread. The returned object gets the `value` or the `error`. */
  on(node: SimulatedNode, act, then = (_outcome) => {}) {
    const outcome = { value: undefined, error: undefined, atMs: undefined };
    const settle = (fields) =>
      node.isAlive && then(Object.assign(outcome, fields, { atMs: this.dateMs }));
    node.mesh.inside(() =>
      (async () => act(node.mesh.mainServices.ingress))().then(
        (value) => settle({ value }),
        (error) => settle({ error }),
      ),
    );
    return outcome;
  }

  async pass(ms: number, isDone = () => false): Promise<void> {
    const { world } = this;
    const meshes = () => this.alive.map(({ mesh }) => mesh);
    await passUntil(world, meshes, world.time.currentMs + ms, isDone);
  }

  /** That list of each pump's state; undefined for a pump that does not answer. */
  async states(list: "acts" | "tells" = "acts") {
    const node = this.alive.find(({ isReady }) => isReady);
    const answers = PUMPS.map((pump) =>
      this.on(node, (mesh) => mesh.ask(pump, "state", { timeoutMs: 10_000 })),
    );
    await this.pass(11_000, () => answers.every(({ atMs }) => atMs !== undefined));
    return answers.map(({ value }) => value?.value?.[list]);
  }
}

/** `store`: one node loses the database, and still reaches the others. `database`: all lose it. `overload`: a worker stalls. */
const FAULTS = ["kill", "cut", "pause", "main", "store", "database", "overload", "stop", "join"];
/** What keeps agents from acting on all nodes alike. Each returns what ends it. */
const OBSTACLES = {
  route({ route }) {
    route.avoid("sector-2");
    return () => route.allow("sector-2");
  },
  breaker({ guards: { circuits } }) {
    void circuits.trip("sector-2");
    return () => circuits.reset("sector-2");
  },
  mode({ guards: { modes } }) {
    void modes.set("EMERGENCY");
    return () => modes.auto();
  },
};

/** Runs one seed, and resolves with the broken rules and the counts of what happened. `sabotage` gets each node. */
export async function operationStorm(seed: number, sabotage = (_node: SimulatedNode) => {}) {
  const chance = new SeededRandom(seed, "storm");
  const plant = new PumpNodes(seed, 2 + chance.below(2));
  const { time, oracle } = plant.world;
  const ledger = new OperationLedger(() => plant.dateMs, 0);
  const { violations } = ledger;
  const accuse = (rule, detail) => violations.push({ rule, detail });
  const counts = { operations: 0, faults: 0, results: 0, cancelled: 0, resumed: 0 };
  const story: string[] = [];
  const note = (text) => story.push(`${Math.round(time.currentMs)} ${text}`);
  /** The operations that the program issues on every node at every start. */
  const dayPlan = [];
  /** The keys of the operations that their callers resume. The ledger knows no resume, so they have negative keys. */
  const resumable = new Set<number>();
  const failedWaves = new Set<number>();
  /** The ends on all nodes, as `history` has them. A successor's result may reach no caller. */
  const history = [];
  let faults = 0;
  let lastMs = 0;

  plant.onAct = ({ key, pump, redelivered, node }) => {
    const { state, incarnation } = plant.server.records.get(nodeKey(node.name)).value;
    note(`${node.name} acts ${key} at ${pump}`);
    if (state === "dead" || !node.member.key.endsWith(` ${incarnation}`))
      accuse("lease", `operation ${key}: ${pump} acted on ${node.name}, which was declared dead`);
    return key < 0 ? key : ledger.act(key, `${pump}`, redelivered, undefined);
  };
  plant.onEffect = ({ key, from }) => ledger.arrived(key, `${from}`, "durable tell");

  // The nodes are up before the first occurrence.
  const firstMs = Math.round(plant.dateMs + 6_000);
  const dates = chance.happens(0.5) ? [0, 2_500, 5_000].map((ms) => firstMs + ms) : [];
  plant.schedules = {
    dose: {
      at: (after) => dates.map((ms) => new Date(ms)).find((date) => date > after) ?? null,
      payload: (at) => ({ key: FIRST_OCCURRENCE + dates.indexOf(at.getTime()), tells: true }),
      windowMs: LONG_WINDOW_MS,
    },
  };
  const cancelledDates = dates.filter(() => chance.happens(0.2));
  for (const [i, at] of dates.entries()) {
    const key = FIRST_OCCURRENCE + i;
    // An occurrence catches up until the next one that is not cancelled.
    const next = dates.find((date) => date > at && !cancelledDates.includes(date));
    expect(key, at, { windowMs: next - at || LONG_WINDOW_MS, catchUp: true });
    if (cancelledDates.includes(at)) cancelOccurrence(at, key);
  }

  /** If the cancellation is not confirmed by T, the occurrence may still end the catching up of an earlier one. */
  function cancelOccurrence(at: number, key: number): void {
    time.later(at - plant.dateMs - 1_000, () => {
      const outcome = cancel(`dose@${new Date(at).toISOString()}`, key);
      time.later(Math.max(0, at - plant.dateMs - SKEW_MS), () => {
        if (outcome?.value !== undefined) return;
        const earlier = dates.findLastIndex((date) => date < at && !cancelledDates.includes(date));
        if (earlier >= 0) ledger.mayHaveEnded(FIRST_OCCURRENCE + earlier);
      });
    });
  }

  /** Notes an operation, so that the run lasts until its end. */
  function expect(key: number, at: number, { windowMs, aheadMs = 0, catchUp }): void {
    lastMs = Math.max(lastMs, time.currentMs + at - plant.dateMs + windowMs + 2_500);
    if (key < 0) resumable.add(key);
    else
      ledger.called({
        key,
        arrivalMs: at - SKEW_MS,
        windowMs: windowMs + 2 * SKEW_MS,
        aheadMs,
        phases: 1,
        agents: PUMPS.map(String),
        isAmple: faults === 0,
        isAsync: false,
        catchesUp: catchUp,
        effects: ["durable tell"],
      });
  }

  function observe(node: SimulatedNode): void {
    sabotage(node);
    node.mesh.mainServices.gathers.watch({
      ended({ plan, counts: { ready } }, end) {
        if (!plan.isPart && (end === "reported" || end === "timeout"))
          history.push({ key: plan.payload.key, node: node.name, ready });
      },
    });
  }

  function issue(node: SimulatedNode, { operation, options, isShared }): void {
    const { key } = operation.payload;
    note(`${node.name} calls ${JSON.stringify([operation, options])}`);
    const call = (mesh) => mesh.cascade(operation, options);
    plant.on(node, call, ({ value, error }) => {
      note(
        `${node.name} gets ${key}: ${error ?? `${value.status} ${value.ready} ${value.quorum.cause}`}`,
      );
      if (error !== undefined && error.code === undefined) accuse("error", error.stack);
      if (key < 0) return value?.transit > 0 && resume(node, value);
      if (error?.code === "MESH_CANCELLED") ledger.cancelled(key);
      if (error?.code === "MESH_MODE") ledger.mayHaveEnded(key);
      if (error !== undefined) return;
      counts.results++;
      if (value.status === "FAILED_AT_SECTOR") {
        ledger.mayHaveEnded(key);
        if (!isShared) failedWaves.add(key);
      }
      // Several calls get different results if the first node is replaced.
      if (!isShared || value.status === "SUCCESS") ledger.ended(key, value);
    });
  }

  function resume(node: SimulatedNode, result): void {
    const again = () => result.resume({ timeoutMs: 2_000 });
    const delayMs = chance.between(0, 4_000);
    lastMs = Math.max(lastMs, time.currentMs + delayMs + 2_500);
    time.later(delayMs, () =>
      plant.on(node, again, ({ value, error }) => {
        note(`${node.name} resumes: ${error ?? value.ready}`);
        if (value !== undefined) counts.resumed++;
      }),
    );
  }

  function cancel(id: string, key: number) {
    const node = chance.pick(plant.alive.filter(({ isReady }) => isReady));
    if (node === undefined) return;
    ledger.mayHaveEnded(key);
    const wasCalm = faults === 0;
    note(`${node.name} cancels ${key}`);
    return plant.on(
      node,
      () => node.operations.cancel(id),
      ({ value, error }) => {
        note(`${node.name} has cancelled ${key}: ${error ?? value.acted}`);
        if (value === undefined) return;
        counts.cancelled++;
        // A lost node's acts are not counted unless it has reported them.
        ledger.cancelled(key, wasCalm && faults === 0 ? value.acted : undefined);
      },
    );
  }

  function call(): void {
    const nodes = plant.alive.filter(({ isReady }) => isReady);
    if (nodes.length === 0) return;
    const use = chance.pick(["plain", "shared", "cancelled", "resumed"]);
    const key = (use === "resumed" ? -1 : 1) * ++counts.operations;
    const aheadMs = key > 0 && chance.happens(0.3) ? 1_500 : 0;
    // With a minute more, it waits as a record through a part of the storm.
    const waitMs = key > 0 && chance.happens(0.03) ? 61_000 : 0;
    const leadMs = waitMs + aheadMs + chance.between(300, chance.pick([1_500, 7_000]));
    const catchUp = key > 0 && chance.happens(0.15);
    const windowMs = catchUp ? LONG_WINDOW_MS : chance.pick([200, 1_000, 4_000]);
    const at = Math.round(plant.dateMs + leadMs);
    const id = use === "shared" || use === "cancelled" ? `plan-${key}` : undefined;
    const operation = {
      payload: { key, tells: key > 0 },
      at,
      id,
      aheadMs: aheadMs || undefined,
    };
    const options = { strategy: chance.pick(["wave", "parallel"]), windowMs, catchUp };
    const asked = { operation, options, isShared: use === "shared" };
    expect(key, at, { windowMs, aheadMs, catchUp });
    if (asked.isShared) dayPlan.push(asked);
    for (const node of asked.isShared ? nodes : [chance.pick(nodes)]) issue(node, asked);
    if (use === "cancelled") time.later(chance.between(50, leadMs + 20), () => cancel(id, key));
    // Most faults would otherwise miss the acts.
    if (chance.happens(0.3)) time.later(leadMs - aheadMs + chance.between(-20, 10), fail);
  }

  function start(name: string, then: () => void): void {
    const onReady = (node) => {
      for (const asked of dayPlan)
        if (plant.dateMs < asked.operation.at - 2_000) issue(node, asked);
      then();
    };
    observe(plant.start(name, onReady));
  }

  /** One fault at a time, except that another node's worker may stall during it. */
  function fail(): void {
    const fault = faults > 0 ? "overload" : chance.pick(FAULTS);
    const node = chance.pick(plant.alive);
    const awayMs = chance.between(100, 3_500);
    if (fault === "join" && plant.alive.length > 2) return;
    note(`${fault} of ${node.name} for ${Math.round(awayMs)}`);
    counts.faults++;
    faults++;
    const ends = [ledger.fault("crash"), ledger.fault("worker")];
    const recover = () =>
      time.later(RECOVERY_MS, () => {
        faults--;
        for (const end of ends) end();
      });
    const repairLater = (repair = () => {}) =>
      time.later(awayMs, () => {
        repair();
        recover();
      });
    const restartLater = () => time.later(awayMs, () => start(node.name, recover));
    if (fault === "kill") {
      plant.kill(node);
      restartLater();
    } else if (fault === "stop") node.mesh.inside(() => void node.stop().then(restartLater));
    else if (fault === "join") start("joined", recover);
    else if (fault === "cut") {
      node.line.cut();
      repairLater(() => node.line.reconnect());
    } else if (fault === "store" || fault === "database") {
      const repairs = (fault === "store" ? [node] : plant.alive).map(({ line }) =>
        line.loseStore(),
      );
      repairLater(() => repairs.map((repair) => repair()));
    } else {
      plant.pause(node, awayMs, { pause: [0, 1], main: [0], overload: [1] }[fault]);
      repairLater();
    }
  }

  /** Simulated nodes share no routes, breakers and modes, so each gets the same command. */
  function obstruct(): void {
    const obstacle = chance.pick([...Object.keys(OBSTACLES), "clock"]);
    const forMs = chance.between(100, 3_500);
    note(`${obstacle} for ${Math.round(forMs)}`);
    const end = ledger.fault(obstacle, obstacle === "route" ? ["2", "3"] : undefined);
    if (obstacle === "clock") time.stepWallClock(Math.round(forMs));
    else
      for (const { mesh } of plant.alive)
        mesh.inside(() => mesh.later(forMs, OBSTACLES[obstacle](mesh.mainServices)));
    time.later(forMs + RECOVERY_MS, end);
  }

  for (const node of await plant.open()) observe(node);
  if (chance.happens(0.5)) time.later(chance.between(0, STORM_MS), obstruct);
  for (let i = 0; i < 8; i++) time.later(chance.between(0, STORM_MS / 2), call);
  for (let i = 0; i < 2; i++) time.later(chance.between(0, STORM_MS), fail);
  await plant.pass(STORM_MS);
  await plant.pass(120_000, () => faults === 0 && time.currentMs > lastMs);
  const states = await plant.states();
  if (faults > 0 || states.includes(undefined)) accuse("settles", "the nodes have not recovered");
  else {
    const kept = states.map((acts, pump) => [`${pump}`, acts.filter((n) => n >= 0)]);
    ledger.audit(new Map(kept), (await plant.states("tells")).flat());
  }
  for (const key of resumable)
    if (states.some((acts) => acts?.filter((n) => n === key).length > 1))
      accuse("once", `operation ${key}: a resume changed a state twice`);
  for (const { key, node, ready } of history) {
    const begun = new Set(plant.acts.filter((act) => act.key === key).map(({ pump }) => pump)).size;
    if (ready > begun)
      accuse("history", `operation ${key}: ${node} counted ${ready} ready for ${begun} acts`);
  }
  for (const key of failedWaves)
    if (plant.acts.some((act) => act.key === key))
      accuse("gate", `operation ${key}: agents acted although the wave failed at the sectors`);
  for (const node of plant.alive)
    if (node.mesh.mainServices.operations.open.list().length > 0)
      accuse("ends", `${node.name} still has an operation`);
  if (oracle.violation !== undefined) accuse("oracle", JSON.stringify(oracle.violation));
  return { violations, story, ...counts, acts: plant.acts.length };
}
