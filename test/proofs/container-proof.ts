// Proves that the Docker commands in docs/deployment.md, run verbatim, behave as documented.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { until } from "../support/mesh.ts";
import { blocksOf, consoleOf } from "../support/snippets.ts";
import { ContainerEngine } from "./container-engine.ts";
import { count, type Proof, type Row } from "./proof.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const PAGE = "docs/deployment.md";
const LINK = /http:\/\/localhost:7300\/#invitation=\S+ enrols the first operator/;
/** Time allowed for a 30,000-agent mesh to start on a busy machine. */
const START_MS = 120_000;

interface Seen {
  readonly lines: number;
  /** The expected output that was actually seen. */
  readonly seen: readonly string[];
  readonly missing: readonly string[];
}

/** Records which of the expected outputs appeared. */
function look(lines: number, said: string, wanted: Readonly<Record<string, RegExp>>): Seen {
  const names = Object.keys(wanted);
  const seen = names.filter((name) => wanted[name].test(said));
  return { lines, seen, missing: names.filter((name) => !seen.includes(name)) };
}

/** The run command occupies its terminal until the container is stopped. */
async function image(engine: ContainerEngine, clone: string): Promise<Seen> {
  const { typed } = consoleOf(PAGE, "docker build");
  const [build, run, status] = typed;
  await engine.type(clone, build);
  let said = "";
  const ended = engine.type(clone, run).then(
    (all) => `${all}\nended with 0`,
    (error: Error) => error.message,
  );
  try {
    const id = await until(
      "healthy",
      async () => {
        const words = "--filter volume=mesh --filter health=healthy";
        return (await engine.type(clone, `docker ps -q ${words}`)).trim();
      },
      START_MS,
    );
    said = await engine.type(clone, status.replace("CONTAINER", id), `docker stop --time 30 ${id}`);
  } finally {
    await engine.type(clone, "docker ps -aq --filter volume=mesh | xargs -r docker rm -f");
    said += await ended;
    await engine.type(clone, "docker volume rm mesh");
  }
  return look(typed.length, said, {
    "it is healthy, and status answers": /Mode: FULL/,
    "its log has the link that enrols the first operator": LINK,
    "SIGTERM drains it": /ended with 0/,
  });
}

async function compose(engine: ContainerEngine, clone: string): Promise<Seen> {
  const { typed } = consoleOf(PAGE, "cd deploy");
  return look(typed.length, await engine.type(clone, ...typed), {
    "the link that enrols the first operator": LINK,
    "health answers": /HEALTHY/,
  });
}

/** Continues in the directory where the previous commands ended. */
async function nodes(engine: ContainerEngine, clone: string): Promise<Seen> {
  const deploy = join(clone, "deploy");
  const certs = blocksOf(PAGE).find(({ text }) =>
    text.startsWith("$ mesh-30k certs init --hosts nats"),
  );
  const made = (certs?.text ?? "")
    .trim()
    .split("\n")
    .map((line) => line.replace(/^\$ /, ""));
  const typed = [...made, ...consoleOf(PAGE, "chown -R 1000 certs").typed];
  await engine.type(deploy, ...typed);
  const status = "docker compose exec mesh mesh-30k status || true";
  const said = await until(
    "two nodes",
    async () => {
      const now = await engine.type(deploy, status);
      return /Node node-2: \d+ sectors/.test(now) ? now : "";
    },
    START_MS,
  );
  return look(typed.length, said, { "two nodes share the sectors": /Node node-1: \d+ sectors/ });
}

/** Removes what the commands created, by the names that they used. */
const REMOVE = [
  "[ ! -f deploy/.env ] || (cd deploy && docker compose --profile nodes down --volumes)",
  "docker image rm -f mesh-30k",
];

const TRIALS = [
  ["the image: built, run, asked, stopped", image],
  ["compose: a mesh and its PostgreSQL", compose],
  ["compose: two nodes, and NATS that wants certificates", nodes],
] as const;

/** Fails if Docker already has a mesh, which these commands would replace along with its data. */
const MUST_BE_NEW = `test -z "$(docker volume ls -q | grep -E '^mesh(-30k_|$)')$(docker images -q mesh-30k)"`;

export const containers: Proof = {
  name: "containers",
  question: "Do the manual's Docker commands work?",
  run: async ({ tell }) => {
    const why = ContainerEngine.whyNone();
    if (why !== undefined)
      return [{ fault: PAGE, count: "0 lines", outcome: `not run: ${why}`, holds: true }];
    const clone = mkdtempSync(join(tmpdir(), "mesh-clone-"));
    try {
      tell("makes an engine ready");
      await using engine = await ContainerEngine.start();
      await engine.type(ROOT, `git ls-files -z | tar -c --null -T - | tar -x -C ${clone}`);
      // The file name for engines that accept no other.
      await engine.type(clone, "cp deploy/Dockerfile.dockerignore .dockerignore", MUST_BE_NEW);
      const rows: Row[] = [];
      try {
        for (const [fault, trial] of TRIALS) {
          const startMs = performance.now();
          const { lines, seen, missing } = await trial(engine, clone);
          const seconds = Math.round((performance.now() - startMs) / 1000);
          const outcome =
            missing.length === 0 ? seen.join("; ") : `not seen: ${missing.join("; ")}`;
          rows.push({
            fault: `${fault} (${engine.name})`,
            count: `${count(lines, "lines")}, ${seconds} s`,
            outcome,
            holds: missing.length === 0,
          });
          tell(`${fault}: ${outcome}`);
        }
      } finally {
        await engine.type(clone, ...REMOVE);
      }
      return rows;
    } finally {
      rmSync(clone, { recursive: true, force: true });
    }
  },
};
