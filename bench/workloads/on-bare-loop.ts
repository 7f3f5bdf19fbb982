/**
 * The handlers of `mesh-agent.ts` in one loop on one thread: the most that a runtime in Node could reach. Like a mesh, it
 * writes each message to shared memory under a 64-byte header, queues it by agent, decodes it at its turn, counts it,
 * and publishes the running agent. It has no supervision, priorities, limits, tracing or second thread.
 *
 *     slot  ├ NEXT ┼ SOURCE ┼ TARGET ┼ CODEC ┼ STAMP ┼ … ┼ ORDER f64 ┼ SENT f64 ┼ … ┼ 8 fields f64 ┤
 *           0                                            32                         64           128
 */
import assert from "node:assert/strict";
import type { ActorContext, ActorRef } from "../../index.ts";
import agent, { type Message } from "./mesh-agent.ts";
import { type Driver, runOnAgents } from "./on-mesh.ts";
import { GROUP, type Prepared, type Workload } from "./workload.ts";

const [NEXT, SOURCE, TARGET, CODEC, STAMP] = [0, 1, 2, 3, 4];
const [ORDER_F64, SENT_F64, FIELDS_F64] = [4, 5, 8];
const [SLOT_WORDS, SLOT_DOUBLES] = [32, 16];
/** Slot 0 is never used, so 0 ends a list. */
const SLOTS = 2 ** 16;
const [RUNNING, COMMITTED] = [0, 1];
const TURNS_PER_COMMIT = 2_048;

/** Reads and writes the messages of one `type`, whose other fields are numbers. */
interface Codec {
  readonly id: number;
  write(message: Message, doubles: Float64Array, at: number): void;
  read(doubles: Float64Array, at: number): Message;
}

/** Generates the code, as the mesh does for each shape. */
function compileCodec({ type, ...fields }: Message, id: number): Codec {
  const names = Object.keys(fields);
  const writes = names.map((name, i) => `doubles[at + ${i}] = message.${name};`);
  const reads = names.map((name, i) => `${name}: doubles[at + ${i}]`);
  const write = new Function("message", "doubles", "at", writes.join(""));
  const read = new Function("doubles", "at", `return { type: "${type}", ${reads.join()} };`);
  return { id, write, read } as Codec;
}

/** An agent: its state, its mailbox, and as much of a context as the workloads use. */
class Cell {
  readonly self: number;
  readonly state: Parameters<typeof agent.receive>[0];
  head = 0;
  tail = 0;
  isQueued = false;
  nextQueued: Cell | undefined;
  readonly #loop: BareLoop;

  constructor(self: number, loop: BareLoop) {
    this.self = self;
    this.#loop = loop;
    this.state = agent.init(this.context) as Cell["state"];
  }

  get context(): ActorContext<Message> {
    return this as unknown as ActorContext<Message>;
  }

  tell(target: number, message: Message): void {
    this.#loop.send(this.self, target, message);
  }
}

class BareLoop implements Driver {
  readonly cells: readonly Cell[];
  readonly #words = new Int32Array(new SharedArrayBuffer(SLOTS * SLOT_WORDS * 4));
  readonly #doubles = new Float64Array(this.#words.buffer);
  readonly #control = new Int32Array(new SharedArrayBuffer(8));
  readonly #codecs: Codec[] = [];
  readonly #codecOfType = new Map<string, Codec>();
  #freeSlot = 1;
  #firstQueued: Cell | undefined;
  #lastQueued: Cell | undefined;
  #sent = 0;
  #handled = 0;
  #cycle = 1;
  #nowMs = performance.now();

  constructor(agents: number) {
    for (let slot = 1; slot < SLOTS - 1; slot++) this.#words[slot * SLOT_WORDS + NEXT] = slot + 1;
    this.cells = Array.from({ length: agents }, (_, self) => new Cell(self, this));
  }

  tell(target: ActorRef, message: Message): void {
    this.send(-1, target, message);
  }

  /** Runs all waiting messages first. The question itself only sets up or checks a run, and is not copied. */
  async ask(target: ActorRef, message: Message): Promise<unknown> {
    this.#drain();
    const { state, context } = this.cells[target];
    return (agent.receive(state, message, context) as { value: unknown } | undefined)?.value;
  }

  send(source: number, target: number, message: Message): void {
    const words = this.#words;
    const doubles = this.#doubles;
    const slot = this.#freeSlot;
    if (slot === 0) throw new Error(`more than ${SLOTS - 1} messages are waiting`);
    const codec = this.#codecOfType.get(message.type) ?? this.#addCodec(message);
    const word = slot * SLOT_WORDS;
    const double = slot * SLOT_DOUBLES;
    this.#freeSlot = words[word + NEXT];
    words[word + NEXT] = 0;
    words[word + SOURCE] = source;
    words[word + TARGET] = target;
    words[word + CODEC] = codec.id;
    words[word + STAMP] = this.#cycle;
    doubles[double + ORDER_F64] = ++this.#sent;
    doubles[double + SENT_F64] = this.#nowMs;
    codec.write(message, doubles, double + FIELDS_F64);
    const cell = this.cells[target];
    if (cell.head === 0) cell.head = slot;
    else words[cell.tail * SLOT_WORDS + NEXT] = slot;
    cell.tail = slot;
    if (cell.isQueued) return;
    cell.isQueued = true;
    if (this.#lastQueued === undefined) this.#firstQueued = cell;
    else this.#lastQueued.nextQueued = cell;
    this.#lastQueued = cell;
  }

  #addCodec(message: Message): Codec {
    const codec = compileCodec(message, this.#codecs.length);
    this.#codecs.push(codec);
    this.#codecOfType.set(message.type, codec);
    return codec;
  }

  #drain(): void {
    for (let cell = this.#firstQueued; cell !== undefined; cell = this.#firstQueued) {
      this.#control[RUNNING] = cell.self;
      while (cell.head !== 0) this.#turn(cell);
      this.#firstQueued = cell.nextQueued;
      if (cell.nextQueued === undefined) this.#lastQueued = undefined;
      cell.nextQueued = undefined;
      cell.isQueued = false;
    }
    assert.equal(this.#handled, this.#sent);
  }

  #turn(cell: Cell): void {
    const words = this.#words;
    const slot = cell.head;
    const word = slot * SLOT_WORDS;
    cell.head = words[word + NEXT];
    const codec = this.#codecs[words[word + CODEC]];
    const message = codec.read(this.#doubles, slot * SLOT_DOUBLES + FIELDS_F64);
    agent.receive(cell.state, message, cell.context);
    words[word + STAMP] = -this.#cycle;
    words[word + NEXT] = this.#freeSlot;
    this.#freeSlot = slot;
    if (++this.#handled % TURNS_PER_COMMIT !== 0) return;
    Atomics.store(this.#control, COMMITTED, this.#cycle++);
    this.#nowMs = performance.now();
  }
}

/** Creates the agents of a workload whose agents only tell each other. Throws for any other. */
export function onBareLoop(workload: Workload): Prepared {
  const loop = new BareLoop(agentsOf(workload));
  const agents = loop.cells.map(({ self }) => self as ActorRef);
  return { run: () => runOnAgents(workload, loop, agents), stop: async () => {} };
}

function agentsOf(workload: Workload): number {
  if (workload.kind === "ring") return workload.actors;
  if (workload.kind === "heartbeats") return workload.leads * (GROUP + 1);
  throw new Error(`the bare loop cannot run ${workload.kind}`);
}
