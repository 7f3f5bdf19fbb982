import type { TestProjectInlineConfiguration, ViteUserConfig } from "vitest/config";
import { LongestFirst } from "./.ci/longest-first.ts";
import { RepeatReporter } from "./.ci/reporter.ts";

/** They load the machine, but need only Node. */
const INTEGRATION = [
  "test/*/*.heavy.test.ts",
  "console/cli/simulate/what-if.test.ts",
  "mailbox/custody-recovery.test.ts",
  "runtime/workers/jit-warmup.test.ts",
  "testing/simulator/simulation.test.ts",
];

/** Several nodes under a steady load, which they cannot keep up with on less than two cores. */
const DEPLOYS = ["test/nodes/{nodes-deploys,hosting}.service.test.ts"];

/** The tests of the starters in `examples/` are for `node --test`. */
const NOT_FOR_VITEST = ["examples/**", "test/fixtures/**", "**/node_modules/**", "dist/**"];

const EACH: TestProjectInlineConfiguration["test"] = {
  // Processes, not threads: a test that starts worker threads then owns its process.
  pool: "forks",
  // The built package is plain JavaScript, so let Node load it: that matches real use and is faster than the runner.
  server: { deps: { external: [/\/dist\//] } },
  // Keeps transformed modules by their content, so that each further run or shard does not transform them again.
  fsModuleCache: true,
  setupFiles: ["test/support/property-seed.ts"],
  // Some tests take 40 s on two slow cores.
  testTimeout: 120_000,
  // By default `expect.poll` gives up after a second, which a busy machine can exceed.
  expect: { poll: { timeout: 20_000 } },
  // Hooks remove servers and their thousands of files, on a disk that may be busy.
  hookTimeout: 60_000,
};

const config: ViteUserConfig = {
  test: {
    // Runs once for all projects, which is why they do not extend this configuration.
    globalSetup: [
      "test/support/own-certificates.ts",
      "test/support/build.ts",
      "test/support/compile-cache.ts",
      "test/support/temporary-files.ts",
    ],
    // Tests spend much of their time waiting, so three workers keep two cores busy.
    maxWorkers: 3,
    reporters: ["default", new RepeatReporter()],
    sequence: { sequencer: LongestFirst },
    projects: [
      {
        test: {
          ...EACH,
          name: "units",
          include: ["**/*.test.ts"],
          exclude: [
            ...INTEGRATION,
            ...NOT_FOR_VITEST,
            "**/*.slow.test.ts",
            "test/**",
            "testing/simulator/**",
          ],
          // These tests share only modules, and reloading those for each file takes longer than the tests.
          isolate: false,
        },
      },
      {
        test: {
          ...EACH,
          name: "quick",
          include: ["test/*/*.test.ts"],
          exclude: ["**/*.{slow,heavy,service}.test.ts", "test/fixtures/**"],
        },
      },
      {
        test: {
          ...EACH,
          name: "scenarios",
          include: ["**/*.slow.test.ts", "testing/simulator/*.test.ts"],
          exclude: [...INTEGRATION, ...NOT_FOR_VITEST],
        },
      },
      {
        test: {
          ...EACH,
          name: "integration",
          include: INTEGRATION,
          // Each of these loads the machine, so they run two at a time, after the scenarios.
          maxWorkers: 2,
          sequence: { groupOrder: 1 },
        },
      },
      {
        test: {
          ...EACH,
          name: "services",
          include: ["test/*/*.service.test.ts"],
          exclude: DEPLOYS,
          // They share their two workers with the integration tests. A third gains nothing on two cores.
          maxWorkers: 2,
          sequence: { groupOrder: 1 },
        },
      },
      {
        test: {
          ...EACH,
          name: "deploys",
          include: DEPLOYS,
          maxWorkers: 1,
          sequence: { groupOrder: 2 },
        },
      },
    ],
  },
};

export default config;
