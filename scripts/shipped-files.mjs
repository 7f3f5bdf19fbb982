// The part of dist/ that is published. The rest is the compiler's output, which only benchmarks and tests import.

/** What users import, and what the package starts or imports by URL. Each is bundled to `dist/NAME.js`. */
export const ENTRY_POINTS = [
  "adapters/a2a/a2a-agent",
  "adapters/http/http-agent",
  "adapters/human/human-agent",
  "adapters/isolated/isolated-agent",
  "adapters/isolated/isolated-host",
  "adapters/llm/llm-agent",
  "adapters/nats/nats-agent",
  "features/ai/index",
  "features/ai/react",
  "console/cli/main",
  "console/cli/simulate/what-if-process",
  "base/coordination/index",
  "demo/trace-agent",
  "index",
  "features/named/named-agent",
  "features/named/stores/sqlite-thread",
  "runtime/modules/preflight-thread",
  "runtime/workers/worker",
  "runtime/workers/worker-entry",
  "storage/journal/journal-worker",
  "supervisors/conflicts/store/log-copy-thread",
  "supervisors/conflicts/store/log-thread",
  "testing/index",
];

/** The client's bundles, in `dist/features/client/`. */
const CLIENT_BUNDLES = ["connect", "index", "nats", "node", "react", "standalone"];

/** The text of `dist/.npmignore`. It ignores every file, and then names the exceptions. */
export function npmIgnore() {
  const shipped = [
    "*.d.ts",
    "/chunks/*.js",
    "/chunks/*.js.map",
    "/console/cli/remote-main.js",
    "/console/dashboard/**",
    "/console/grammar/families.txt",
    "/console/grammar/learned.json.gz",
    ...ENTRY_POINTS.flatMap((name) => [`/${name}.js`, `/${name}.js.map`]),
    ...CLIENT_BUNDLES.map((name) => `/features/client/${name}.js`),
  ];
  // The client's bundler replaces ai/react.js, without a map.
  const ignored = ["/features/ai/react.js.map", "/bench/", "/test/"];
  return ["*.*", ...shipped.map((pattern) => `!${pattern}`), ...ignored, ""].join("\n");
}
