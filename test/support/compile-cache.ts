// Lets the processes and threads that tests start share V8's compiled code, which saves each about a fifth of its start.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

export default function setup(): () => void {
  const directory = mkdtempSync(join(tmpdir(), "mesh-compile-cache-"));
  process.env.NODE_COMPILE_CACHE = directory;
  return () => rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
}
