// Tests that start threads run on the built package, because the test runner does not transform what a
// worker loads. The build is incremental: the compiler decides what is older than its source.
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";

/** The compiler's exit code for "wrote the files, but found errors". */
const EMITTED_WITH_ERRORS = 2;

export default function setup(): void {
  const build = spawnSync(process.execPath, ["scripts/build.mjs", "--noCheck"], {
    cwd: fileURLToPath(new URL("../../", import.meta.url)),
    encoding: "utf8",
  });
  if (build.status === 0) return;
  const report = `${build.error ?? ""}${build.stdout}${build.stderr}`;
  // Type errors are left to `npm run typecheck`. The output is up to date, so a half-done change in one directory does
  // not block the tests of another.
  if (build.status === EMITTED_WITH_ERRORS) {
    process.stderr.write(`errors in the build before the tests:\n${report}\n`);
    return;
  }
  throw new Error(`the build before the tests failed:\n${report}`);
}
