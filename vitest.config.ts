import type { TestProjectInlineConfiguration, ViteUserConfig } from "vitest/config";
import { LongestFirst } from "./test/support/longest-first.ts";

/** Slow, but need only Node. */
const INTEGRATION = [
  "test/integration/*.test.ts",
  "console/what-if.test.ts",
  "simulator/simulation.test.ts",
];

const EACH: TestProjectInlineConfiguration["test"] = {
  // Processes, not threads: a test that starts worker threads then owns its process.
  pool: "forks",
  // The built package is plain JavaScript: Node loads it as it does for users, and sooner than the runner would.
  server: { deps: { external: [/\/dist\//] } },
  setupFiles: ["test/support/property-seed.ts"],
  testTimeout: 60_000,
  // Servers and their thousands of files go there, on a disk that others use too.
  hookTimeout: 60_000,
};

const config: ViteUserConfig = {
  test: {
    // Once for all projects, which therefore extend nothing.
    globalSetup: [
      "test/support/own-certificates.ts",
      "test/support/build.ts",
      "test/support/temporary-files.ts",
    ],
    // Much of a run is waiting: of three at once two cores are never without one that works.
    maxWorkers: 3,
    sequence: { sequencer: LongestFirst },
    projects: [
      {
        test: {
          ...EACH,
          name: "units",
          include: ["**/*.test.ts"],
          exclude: [...INTEGRATION, "test/**", "simulator/**", "**/node_modules/**", "dist/**"],
          // They share nothing but modules, and to load those again for each file takes longer than its tests.
          isolate: false,
        },
      },
      {
        test: {
          ...EACH,
          name: "quick",
          include: ["test/quick/*.test.ts", "simulator/*.test.ts"],
          exclude: INTEGRATION,
        },
      },
      { test: { ...EACH, name: "integration", include: INTEGRATION } },
      { test: { ...EACH, name: "services", include: ["test/services/*.test.ts"] } },
    ],
  },
};

export default config;
