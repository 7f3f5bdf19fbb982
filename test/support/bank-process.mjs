// A mesh with the accounts of `bank-kinds.mjs`, in a process that a test can kill. See `bank.ts`.
import { createServer } from "node:http";
import { setTimeout } from "node:timers/promises";
import { attachMesh, createMesh, readCut, serveMesh } from "../../dist/index.js";
import { answerRequests } from "./answer-requests.mjs";

const { from, clientPort, ...options } = JSON.parse(process.argv[2]);
const mesh = await createMesh({
  kinds: new URL("../agents/bank-kinds.mjs", import.meta.url),
  log: "silent",
  ...(from && { from: await readCut(from) }),
  ...options,
}).catch(async (error) => {
  await new Promise((sent) =>
    process.send({ id: 0, error: `${error.code} ${error.message}` }, sent),
  );
  process.exit(1);
});

if (clientPort !== undefined)
  await attachMesh(mesh, createServer().listen(clientPort, "127.0.0.1"), { allow: () => true });

const FORMS = [
  ["transfer"],
  ["slowTransfer"],
  ["transfer", { oneWay: true }],
  ["scheduledTransfer"],
  ["refusedTransfer"],
];
const LANES = 8;
const WINDOW_MS = 120_000;
let isResting = false;
let lanes = [];
let server;

async function transfers(first, accounts) {
  for (let id = first; !isResting; id += LANES) {
    const [action, how] = FORMS[id % FORMS.length];
    const [from, to] = [0, 0].map(() => String(Math.floor(Math.random() * accounts)));
    const outcome = await mesh
      .get("account", from, how ?? { timeoutMs: 20_000 })
      [action](id, to)
      .then(
        () => "acknowledged",
        (error) => error.code ?? error.message,
      );
    process.send({ transfer: id, outcome });
    await setTimeout(5);
  }
}

const actions = {
  transfer(first, accounts) {
    isResting = false;
    lanes = Array.from({ length: LANES }, (_, lane) => transfers(first + lane, accounts));
  },
  async rest() {
    isResting = true;
    await Promise.all(lanes);
  },
  read: (accounts) =>
    Promise.all(
      Array.from({ length: accounts }, async (_, key) => {
        const account = mesh.get("account", String(key));
        return { scheduled: await account.scheduled(), ...(await account.read()) };
      }),
    ),
  async killWorker(worker) {
    const back = new Promise((resolve) => mesh.on("workerBack", resolve));
    await mesh.kill(`worker-${worker}`);
    await back;
  },
  counter: (key, action) => mesh.get("counter", key, { timeoutMs: 1000 })[action](),
  planDose(id, atMs) {
    const options = { select: "pump", strategy: "parallel", windowMs: WINDOW_MS };
    // The process usually stops before the operation ends.
    mesh.cascade({ id, payload: "dose", at: new Date(atMs) }, options).catch(() => {});
  },
  planCount(atMs) {
    const counters = mesh.all("counter", { at: new Date(atMs), windowMs: WINDOW_MS });
    counters.add().catch(() => {});
  },
  doses: (pumps) =>
    Promise.all(pumps.map(async (pump) => (await mesh.ask(pump, 0, { timeoutMs: 20_000 })).value)),
  operations: () => mesh.operations.list().map(({ id }) => id),
  sectors: () => mesh.nodes.status().nodes.find(({ here }) => here)?.sectors,
  ledgers: (keys) => Promise.all(keys.map((key) => mesh.get("ledger", key).ids())),
  /** Resolves with the backup's path, or with the command's error. */
  async backup() {
    server ??= await serveMesh(mesh);
    const headers = { authorization: `Bearer ${server.token}`, "content-type": "application/json" };
    const response = await fetch(`${server.origin}/v1/commands/backup`, {
      method: "POST",
      headers,
      body: "{}",
    });
    const { backup, error } = await response.json();
    return { path: backup?.path, error };
  },
  counts: () => mesh.named.counts(),
  freeze: async (file) => void (await mesh.freeze("all", { file })),
  thaw: async () => void (await mesh.thaw()),
  stop: () => mesh.stop(),
};

answerRequests(actions);
