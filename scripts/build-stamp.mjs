// Records the state of the sources and of dist/ after a build, so that the next build can skip its work if neither has
// changed. The compiler is incremental, but the bundler is not, and each test run begins with a build.
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const STAMP = "dist/.build-stamp";
/** Names that no build reads: hidden files, installed packages, tests and their data, prose and the build's own output. */
const NOT_A_SOURCE =
  /^(?:\..*|node_modules|dist|fixtures|llms-full\.txt|.*\.(?:test\.ts|md|log|tgz))$/;
/** The build's copy of the Python client, in the root. */
const COPY = "client";
/** Hidden files in dist/ are records, such as the stamp itself and that of the type check. */
const NOT_AN_OUTPUT = /^\./;

/** A digest of the name, size and modification time of each file below `directory`. */
function stateOf(directory, ignored) {
  const hash = createHash("sha256");
  const visit = (parent) => {
    for (const entry of readdirSync(parent, { withFileTypes: true })) {
      if (ignored.test(entry.name) || (parent === directory && entry.name === COPY)) continue;
      const path = join(parent, entry.name);
      if (entry.isDirectory()) visit(path);
      else {
        const stats = statSync(path, { throwIfNoEntry: false });
        hash.update(`${path} ${stats?.size} ${stats?.mtimeMs}\n`);
      }
    }
  };
  visit(directory);
  return hash.digest("hex");
}

/**
 * Calls `build`, unless dist/ under `root` is the untouched result of a successful build of the same sources with the
 * same compiler `flags`. `build` resolves to an exit code, which this returns.
 */
export async function buildIfChanged(root, flags, build) {
  const stamp = join(root, STAMP);
  const outputsNow = () => stateOf(join(root, "dist"), NOT_AN_OUTPUT);
  // Taken before the build, so that an edit during the build makes the next one run.
  const sources = stateOf(root, NOT_A_SOURCE);
  const stampFor = (used) => `${sources} ${outputsNow()} ${used.join(" ")}`;
  if (existsSync(stamp)) {
    const last = readFileSync(stamp, "utf8");
    // A build with the type check also serves a request for one without it.
    const checked = flags.filter((flag) => flag !== "--noCheck");
    if (last === stampFor(flags) || last === stampFor(checked)) return 0;
    rmSync(stamp, { force: true });
  }
  const exitCode = await build();
  if (exitCode === 0) writeFileSync(stamp, stampFor(flags));
  return exitCode;
}
