// One worker of the peer `postMessage`, which post-message-pool.ts describes.
import { type MessagePort, parentPort, workerData } from "node:worker_threads";
import { moduleUrl } from "../harness/threads.ts";
import type { PeerRuntime } from "./peer-runtime.ts";
import { type PoolRequest, type PoolSetup, threadOf } from "./post-message-pool.ts";

const { program, thread, ports, groups, groupSize } = workerData as PoolSetup;
const main = parentPort as MessagePort;

const handlers = Array<(message: unknown) => void>(groups * groupSize);
/** Messages to this thread's agents. They wait here so that no handler runs inside another. */
const queue: { readonly agent: number; readonly message: unknown }[] = [];

function send(agent: number, message: unknown): void {
  const port = ports[threadOf(agent, groupSize, ports.length)];
  if (port !== undefined) port.postMessage({ agent, message });
  else if (queue.push({ agent, message }) === 1) drain();
}

function drain(): void {
  // The loop also reaches the messages that the handlers append.
  for (const { agent, message } of queue) handlers[agent](message);
  queue.length = 0;
}

const runtime: PeerRuntime<unknown> = {
  agents: [...handlers.keys()].filter(
    (agent) => threadOf(agent, groupSize, ports.length) === thread,
  ),
  spawn(agent, receive) {
    handlers[agent] = receive;
  },
  send,
};

const { start } = await import(moduleUrl(program).href);
const commands: Record<string, (...args: unknown[]) => unknown> = start(runtime, {
  groups,
  groupSize,
});

for (const port of ports) port?.on("message", ({ agent, message }) => send(agent, message));
// Commands run one after another, because the main thread matches the results by their order.
let answered: Promise<void> = Promise.resolve();
main.on("message", (request: PoolRequest) => {
  if ("agent" in request) return send(request.agent, request.message);
  const { command, args } = request;
  answered = answered.then(async () => main.postMessage(await commands[command](...args)));
});
main.postMessage(Object.keys(commands));
