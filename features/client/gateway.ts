/** Joins agents over one connection. `joinMesh` is a gateway with one agent. */
import { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
import { MAX_AGENTS_PER_CONNECTION } from "../../base/api/protocol/frames.ts";
import { Agent, type AgentHost } from "./agent.ts";
import type { AgentOptions, Gateway, GatewayOptions, JoinOptions, Link } from "./api.ts";
import { HubConnection } from "./connection.ts";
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
  return gatewayOver(options, runtime);
}

/** Implements `joinMesh`. */
export async function joinOne(options: JoinOptions, runtime: Runtime): Promise<Link> {
  checkOptions(options, { ...GATEWAY_RULES, ...AGENT_RULES }, ["kind", "key"]);
  return gatewayOver(options, runtime).add(options);
}

/** A gateway. Its `add` joins an agent whose options have been checked. */
function gatewayOver(
  options: GatewayOptions,
  runtime: Runtime,
): Gateway & { add(options: AgentOptions): Promise<Link> } {
  const { url, joinToken, clock = deviceClock, connectTimeoutMs = CONNECT_TIMEOUT_MS } = options;
  runtime.check?.(options);
  if (options.transport && url !== undefined)
    throw new InvalidOptionError("url", url, "either url or transport");
  const transport =
    options.transport ?? webSocketTransport(url, (href) => runtime.openSocket(href, options));
  const byNumber = new Map<number, Agent>();
  const addresses = new Set<string>();
  const keyQueues: Promise<unknown>[] = [];
  let nextNumber = 0;
  const agents = (): Agent[] => [...byNumber.values()];
  const timing = { clock, after, random: Math.random, ...runtime.timing };
  const connection: HubConnection = new HubConnection(transport, timing, connectTimeoutMs, {
    welcome() {
      for (const agent of agents()) agent.join();
    },
    frame(frame) {
      const agent = byNumber.get(frame.agent);
      if (agent !== undefined) agent.onFrame(frame);
      // The agent was closed while its join was on its way.
      else if (frame.type === "joined")
        connection.send(connection.encode({ type: "leave", agent: frame.agent }));
    },
    lost(error, isFinal) {
      for (const agent of agents()) {
        if (isFinal) void agent.close(error);
        else agent.offline(error);
      }
    },
    profiles: () => agents().flatMap((one) => (one.status === "online" ? one.profile() : [])),
  });
  const host: AgentHost = {
    connection,
    scope: runtime.handlerScope ?? synchronousScope,
    joinToken,
    keyStore: options.keyStore ?? runtime.defaultKeyStore(),
    enqueue(agent, work) {
      const queue = agent % KEY_QUEUES;
      const done = Promise.resolve(keyQueues[queue]).then(work);
      keyQueues[queue] = done.catch(() => {});
      return done;
    },
    async remove({ number, address }) {
      byNumber.delete(number);
      addresses.delete(address);
      if (byNumber.size === 0) await connection.stop();
    },
  };

  async function join(given: AgentOptions): Promise<Link> {
    checkOptions(given, AGENT_RULES, ["kind", "key"]);
    return add(given);
  }

  function add(given: AgentOptions): Promise<Link> {
    given.signal?.throwIfAborted();
    checkOptions(given.queue ?? {}, QUEUE_RULES);
    if (addresses.has(`${given.kind}:${given.key}`))
      throw new InvalidOptionError("key", given.key, "one that this gateway has not joined");
    if (byNumber.size === MAX_AGENTS_PER_CONNECTION) {
      const text = `a gateway has at most ${MAX_AGENTS_PER_CONNECTION} agents; open another`;
      throw new MeshError("MESH_TOO_MANY_AGENTS", text);
    }
    // Numbers are reused as late as possible, because frames for a closed agent may still be on their way.
    let number: number;
    do number = nextNumber++ % MAX_AGENTS_PER_CONNECTION;
    while (byNumber.has(number));
    const agent = new Agent(number, given, host);
    byNumber.set(number, agent);
    addresses.add(agent.address);
    return agent.joined;
  }

  async function close(): Promise<void> {
    await Promise.all(agents().map((agent) => agent.leave()));
  }

  return { join, add, close, [Symbol.asyncDispose]: close };
}
