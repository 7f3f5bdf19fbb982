// Measures a mesh's cost by size in the simulator, and writes the results to bench/notes.md and its picture.
// Needs the build and an otherwise idle machine, or the CPU times are skewed. Prints each result as JSON.
//   npm run bench:scale
import { readFileSync, writeFileSync } from "node:fs";
import { cpus } from "node:os";
import { fileURLToPath } from "node:url";
import { nodesFormula } from "../../dist/bench/capacity/scale-formula.js";
import { askProcess } from "../../dist/bench/harness/processes.js";
import { legend, Panel, sheet } from "../../scripts/chart.mjs";

const PAGE = fileURLToPath(new URL("../notes.md", import.meta.url));
const PICTURE = fileURLToPath(new URL("../pictures/scale.svg", import.meta.url));
const MARKS = /(<!-- figures: begin -->\n).*(\n<!-- figures: end -->)/s;

const SIZES = [3_000, 10_000, 30_000, 100_000, 300_000, 1_000_000];
const ONE_MESH = { idleMs: 60_000, messages: 200_000, turns: 300_000 };
/** The formula is fitted to the first three and checked against the last. */
const NODES = [1, 2, 5, 10];
const MAX_NODES = 33;
const AGENTS_EACH = 30_000;
const SOME_NODES = { agentsEach: AGENTS_EACH, idleMs: 60_000, workMs: 10_000, told: 1_000 };
/** A few nodes, each with as many agents and messages as in the extrapolated meshes. */
const LARGE_NODES = { ...SOME_NODES, nodes: 4, agentsEach: 250_000, told: 8_250 };

const MIB = 1024 * 1024;
const whole = (value) => Math.round(value).toLocaleString("en-US");
/** Two significant digits, because further digits vary between runs. */
const about = (value) => Number(value.toPrecision(2)).toLocaleString("en-US");

async function each(name, questions) {
  const answers = [];
  for (const question of questions) {
    const answer = await askProcess(name, question);
    process.stdout.write(`${JSON.stringify(answer)}\n`);
    answers.push(answer);
  }
  return answers;
}

/** Renders a table with a name and its figures in each row. */
function table(head, rows) {
  const line = (cells) => `| ${cells.join(" | ")} |`;
  const rule = head.map((_, at) => (at === 0 ? "---" : "---:"));
  return [head, rule, ...rows].map(line).join("\n");
}

function meshTable(meshes) {
  const figures = [
    ["resident memory", (mesh) => `${whole(mesh.residentBytes / MIB)} MiB`],
    ["… per agent", (mesh) => `${whole(mesh.residentBytes / mesh.agents)} B`],
    ["idle CPU, share of a core", (mesh) => `${about((mesh.idleUs * mesh.agents) / 10_000)} %`],
    ["CPU per message", (mesh) => `${about(mesh.messageUs)} µs`],
    ["CPU per agent in a cascade", (mesh) => `${about(mesh.operationUs)} µs`],
    ["… on the main thread", (mesh) => `${about(mesh.operationMainUs)} µs`],
    [
      "heap per awaiting agent",
      ({ awaitingBytes }) => (awaitingBytes === undefined ? "" : `${whole(awaitingBytes)} B`),
    ],
  ];
  return table(
    ["agents", ...meshes.map(({ agents }) => whole(agents))],
    figures.map(([name, write]) => [name, ...meshes.map(write)]),
  );
}

const percent = (value) => `${about(value)} %`;
const aSecond = (value) => `${about(value)}/s`;
const kilobytes = (value) => `${about(value)} kB/s`;
/** Figures per node; the server forwards what all nodes receive. */
const FIGURES = {
  idleMain: { of: ({ idle }) => idle.mainMs / 10, write: percent },
  idleMessages: { of: ({ idle }) => idle.heard.messages, write: aSecond },
  idleBytes: { of: ({ idle }) => idle.heard.bytes / 1_000, write: kilobytes },
  workMain: { of: ({ working }) => working.mainMs / 10, write: percent },
  workMessages: { of: ({ working }) => working.heard.messages, write: aSecond },
  workBytes: { of: ({ working }) => working.heard.bytes / 1_000, write: kilobytes },
  cascadeBytes: {
    of: ({ cascade }) => cascade.said.bytes / 1_000,
    write: (value) => `${about(value)} kB`,
  },
};

/** Extrapolates a figure from the number of nodes. */
function onPaper(fleets, { of }) {
  return nodesFormula(...fleets.slice(0, 3).map((fleet) => [fleet.nodes, of(fleet)]));
}

function nodesTable(fleets, large) {
  const run = (fleet) => ({ ...fleet, how: ", run", read: ({ of }) => of(fleet) });
  const columns = [
    ...fleets.map(run),
    ...[fleets.at(-1).nodes, MAX_NODES].map((nodes) => ({
      nodes,
      agentsEach: AGENTS_EACH,
      how: ", estimated",
      read: (figure) => onPaper(fleets, figure)(nodes),
    })),
    { ...run(large), how: " large, run" },
  ];
  const row = (name, figure) => [name, ...columns.map(({ read }) => figure.write(read(figure)))];
  const { workMessages, workBytes } = FIGURES;
  const megabits = ({ nodes, read }) => (nodes * read(workBytes) * 8) / 1_000;
  return table(
    ["nodes", ...columns.map(({ nodes, how }) => `${nodes}${how}`)],
    [
      ["agents", ...columns.map(({ nodes, agentsEach }) => whole(nodes * agentsEach))],
      [
        "resident memory",
        ...columns.map(({ residentBytes }) =>
          residentBytes === undefined ? "" : `${whole(residentBytes / MIB)} MiB`,
        ),
      ],
      row("idle: main-thread CPU", FIGURES.idleMain),
      row("… messages received", FIGURES.idleMessages),
      row("… bytes received", FIGURES.idleBytes),
      row("loaded: main-thread CPU", FIGURES.workMain),
      row("… messages received", workMessages),
      row("… bytes received", workBytes),
      [
        "… server messages",
        ...columns.map(({ nodes, read }) => aSecond(nodes * read(workMessages))),
      ],
      ["… server bandwidth", ...columns.map((column) => `${about(megabits(column))} Mbit/s`)],
      row("sent per cascade", FIGURES.cascadeBytes),
    ],
  );
}

const BOX = { width: 370, height: 130 };

function meshPanels(meshes) {
  const nameX = (log) => (log < 6 ? `${whole(10 ** log / 1_000)}k` : "1M");
  const xTicks = SIZES.map(Math.log10);
  const points = (figureOf) => meshes.map((mesh) => [Math.log10(mesh.agents), figureOf(mesh)]);
  const draw = (left, title, yTicks, curves) => {
    const panel = new Panel({ ...BOX, left, top: 40 }, [xTicks[0], 6], [0, yTicks.at(-1)]);
    return [
      panel.frame({ title, xTicks, yTicks, xName: "agents of one process", nameX }),
      curves.map(([colour, figureOf]) => [
        panel.line(points(figureOf), colour),
        ...panel.dots(points(figureOf), colour),
      ]),
    ].flat(3);
  };
  return [
    draw(
      52,
      "Resident memory, bytes an agent",
      [0, 1_000, 2_000, 3_000, 4_000],
      [["a", (mesh) => mesh.residentBytes / mesh.agents]],
    ),
    draw(
      482,
      "Processor time, µs",
      [0, 2, 4, 6, 8, 10],
      [
        ["b", (mesh) => mesh.messageUs],
        ["c", (mesh) => mesh.operationUs],
      ],
    ),
  ].flat();
}

function nodesPanels(fleets) {
  const xTicks = [1, 5, 10, 20, MAX_NODES];
  const range = Array.from({ length: MAX_NODES }, (_, at) => at + 1);
  const draw = (left, title, yTicks, curves) => {
    const panel = new Panel({ ...BOX, left, top: 266 }, [1, MAX_NODES], [0, yTicks.at(-1)]);
    const curve = ([colour, figure]) => {
      const formula = onPaper(fleets, figure);
      const run = fleets.map((fleet) => [fleet.nodes, figure.of(fleet)]);
      return [
        panel.line(
          range.map((nodes) => [nodes, formula(nodes)]),
          colour,
        ),
        ...panel.dots(run, colour, 3),
      ];
    };
    const xName = "nodes of 30,000 agents";
    return [...panel.frame({ title, xTicks, yTicks, xName }), ...curves.flatMap(curve)];
  };
  return [
    ...draw(
      52,
      "What a node hears, kB a second",
      [0, 1_000, 2_000, 3_000, 4_000],
      [
        ["a", FIGURES.idleBytes],
        ["d", FIGURES.workBytes],
      ],
    ),
    ...draw(
      482,
      "Main thread of a node, % of a core",
      [0, 20, 40, 60, 80],
      [
        ["a", FIGURES.idleMain],
        ["d", FIGURES.workMain],
      ],
    ),
  ];
}

function picture(meshes, fleets) {
  return sheet({
    width: 880,
    height: 466,
    title: "What an agent and a message cost, by the size of the mesh and the number of its nodes",
    parts: [
      meshPanels(meshes),
      legend(482, 224, [
        ["b", "a message"],
        ["c", "an agent's part of a cascade"],
      ]),
      nodesPanels(fleets),
      legend(52, 456, [
        ["a", "idle"],
        [
          "d",
          "at work: 1,000 messages a second to agents of each node (dots: run; lines: the formula)",
        ],
      ]),
    ],
  });
}

const meshes = await each(
  "capacity/scale-mesh-process",
  SIZES.map((agents) => ({ agents, ...ONE_MESH })),
);
const fleets = await each(
  "nodes/scale-nodes-process",
  NODES.map((nodes) => ({ nodes, ...SOME_NODES })),
);
const [large] = await each("nodes/scale-nodes-process", [LARGE_NODES]);
const [{ model }] = cpus();
const by = `By \`npm run bench:scale\`, Node ${process.version}, ${cpus().length} × ${model.trim()}.`;
const figures = [meshTable(meshes), nodesTable(fleets, large), by].join("\n\n");
writeFileSync(PAGE, readFileSync(PAGE, "utf8").replace(MARKS, `$1\n${figures}\n$2`));
writeFileSync(PICTURE, picture(meshes, fleets));
