// list-shard.ts INDEX COUNT: prints the jobs of one shard of `.ci/all`, a line each: a test file, or `checks`.
import { execFileSync } from "node:child_process";
import { relative } from "node:path";
import type { TestProjectInlineConfiguration } from "vitest/config";
import config from "../vitest.config.ts";
import { readDurations } from "./durations.ts";
import { divide, type Group, type Job, secondsOf } from "./shards.ts";

/** The time of `check_source`. */
const CHECKS_SECONDS = 110;
/** For a file without a recorded duration, by project. */
const UNRECORDED_SECONDS: Readonly<Record<string, number>> = {
  units: 0.3,
  quick: 2,
  scenarios: 20,
};
const UNRECORDED_SLOW_SECONDS = 45;

interface Line extends Job {
  readonly text: string;
}

const durations = readDurations();
const groups = new Map<number, Group>();

/** Vitest runs the projects of one `groupOrder` together. */
function groupOf(projectName: string): Group {
  const projects = config.test?.projects as TestProjectInlineConfiguration[];
  const project = projects.find(({ test }) => test?.name === projectName)?.test;
  const key = project?.sequence?.groupOrder ?? 0;
  const group = groups.get(key) ?? {
    workers: Number(project?.maxWorkers ?? config.test?.maxWorkers),
  };
  groups.set(key, group);
  return group;
}

function testFiles(): Line[] {
  const list = ["node_modules/vitest/vitest.mjs", "list", "--filesOnly", "--json"];
  const json = execFileSync(process.execPath, list, {
    encoding: "utf8",
  });
  const files: { file: string; projectName: string }[] = JSON.parse(json);
  return files
    .map(({ file, projectName }) => {
      const path = relative(".", file);
      const seconds = durations[path] ?? UNRECORDED_SECONDS[projectName] ?? UNRECORDED_SLOW_SECONDS;
      return { text: path, group: groupOf(projectName), seconds };
    })
    .sort((one, other) => (one.text < other.text ? -1 : 1));
}

const [index, count] = process.argv.slice(2).map(Number);
const jobs: Line[] = [
  { text: "checks", group: { workers: 1 }, seconds: CHECKS_SECONDS },
  ...testFiles(),
];
const shard = divide(jobs, count)[index - 1];
console.error(
  `== shard ${index}/${count}: ${shard.length} jobs, about ${Math.round(secondsOf(shard))} s`,
);
for (const { text } of shard) console.log(text);
