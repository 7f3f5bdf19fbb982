/** Joins agents over one connection. `joinMesh` is a gateway with one agent. */
import { InvalidOptionError, MeshError } from "../api/actor/errors.ts";
import { MAX_AGENTS_PER_CONNECTION } from "../api/protocol/frames.ts";
import { Agent, type AgentHost } from "./agent.ts";
import type { AgentOptions, Gateway, GatewayOptions, JoinOptions, Link } from "./api.ts";
import { type AgentFrame, HubConnection } from "./connection.ts";
import { type HandlerScope, synchronousScope } from "./handler-scope.ts";
import type { KeyStore } from "./key-store.ts";
import { AGENT_RULES, checkOptions, GATEWAY_RULES, QUEUE_RULES } from "./options.ts";
import { after, deviceClock, type Timing } from "./timers.ts";
import { type Socket, webSocketTransport } from "./websocket-transport.ts";

const CONNECT_TIMEOUT_MS = 3_000;
/** Keys that are read or used at a time. More would delay the acts of the agents that have joined. */
const KEY_QUEUES = 8;

/** What differs between Node and other runtimes. */
export interface Runtime {
  /** Throws if the client cannot work here with these options. */
  check?(options: GatewayOptions): void;
  openSocket(url: string, options: GatewayOptions): Socket;
  defaultKeyStore(): KeyStore;
  readonly handlerScope?: HandlerScope;
  /** By default real timers and `Math.random`. */
  readonly timing?: Omit<Timing, "clock">;
}

/** Implements `createGateway`. */
export function openGateway(options: GatewayOptions, runtime: Runtime): Gateway {
  checkOptions(options, GATEWAY_RULES);
  return new SharedConnection(options, runtime);
}

/** Implements `joinMesh`. */
export async function joinOne(options: JoinOptions, runtime: Runtime): Promise<Link> {
  checkOptions(options, { ...GATEWAY_RULES, ...AGENT_RULES }, ["kind", "key"]);
  return new SharedConnection(options, runtime).add(options);
}

class SharedConnection implements Gateway {
  readonly #host: AgentHost;
  readonly #agents = new Map<number, Agent>();
  readonly #addresses = new Set<string>();
  readonly #keyQueues: Promise<unknown>[] = [];
  #nextNumber = 0;

  constructor(options: GatewayOptions, runtime: Runtime) {
    const { url, joinToken, clock = deviceClock, connectTimeoutMs = CONNECT_TIMEOUT_MS } = options;
    runtime.check?.(options);
    if (options.transport && url !== undefined)
      throw new InvalidOptionError("url", url, "either url or transport");
    const transport =
      options.transport ?? webSocketTransport(url, (href) => runtime.openSocket(href, options));
    const agents = (): Agent[] => [...this.#agents.values()];
    const timing = { clock, after, random: Math.random, ...runtime.timing };
    const connection = new HubConnection(transport, timing, connectTimeoutMs, {
      welcome() {
        for (const agent of agents()) agent.join();
      },
      frame: (frame) => this.#route(frame),
      lost(error, isFinal) {
        for (const agent of agents()) {
          if (isFinal) void agent.close(error);
          else agent.offline(error);
        }
      },
      profiles: () => agents().flatMap((one) => (one.status === "online" ? one.profile() : [])),
    });
    this.#host = {
      connection,
      scope: runtime.handlerScope ?? synchronousScope,
      joinToken,
      keyStore: options.keyStore ?? runtime.defaultKeyStore(),
      enqueue: (agent, work) => {
        const queue = agent % KEY_QUEUES;
        const done = Promise.resolve(this.#keyQueues[queue]).then(work);
        this.#keyQueues[queue] = done.catch(() => {});
        return done;
      },
      remove: async ({ number, address }) => {
        this.#agents.delete(number);
        this.#addresses.delete(address);
        if (this.#agents.size === 0) await connection.stop();
      },
    };
  }

  async join(options: AgentOptions): Promise<Link> {
    checkOptions(options, AGENT_RULES, ["kind", "key"]);
    return this.add(options);
  }

  /** Joins an agent whose options have been checked. */
  add(options: AgentOptions): Promise<Link> {
    options.signal?.throwIfAborted();
    checkOptions(options.queue ?? {}, QUEUE_RULES);
    if (this.#addresses.has(`${options.kind}:${options.key}`))
      throw new InvalidOptionError("key", options.key, "one that this gateway has not joined");
    if (this.#agents.size === MAX_AGENTS_PER_CONNECTION) {
      const text = `a gateway has at most ${MAX_AGENTS_PER_CONNECTION} agents; open another`;
      throw new MeshError("MESH_TOO_MANY_AGENTS", text);
    }
    // Numbers are reused as late as possible, because frames for a closed agent may still be on their way.
    let number: number;
    do number = this.#nextNumber++ % MAX_AGENTS_PER_CONNECTION;
    while (this.#agents.has(number));
    const agent = new Agent(number, options, this.#host);
    this.#agents.set(number, agent);
    this.#addresses.add(agent.address);
    return agent.joined;
  }

  async close(): Promise<void> {
    await Promise.all([...this.#agents.values()].map((agent) => agent.leave()));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #route(frame: AgentFrame): void {
    const agent = this.#agents.get(frame.agent);
    const { connection } = this.#host;
    if (agent !== undefined) agent.onFrame(frame);
    // The agent was closed while its join was on its way.
    else if (frame.type === "joined")
      connection.send(connection.encode({ type: "leave", agent: frame.agent }));
  }
}
