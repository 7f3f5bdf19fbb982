import { spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { loaderFlags, packageUrl } from "../../base/platform/package-files.ts";
import { moduleUrl } from "../harness/threads.ts";

const BIN = fileURLToPath(packageUrl("runtime/index.js"));
/** The footer of each frame, which does not appear before the first. */
const FOOT = "q quit";

/** `mesh-30k top`, running in a child process. */
export interface TopScreen {
  /** From the start of its process to the first frame on the screen, ms. */
  readonly firstMs: number;
  /** Quits it. */
  leave(): Promise<void>;
}

/** Opens `mesh-30k top` on the mesh of a data directory, as from a terminal. */
export async function openTop(dataDir: string): Promise<TopScreen> {
  const loaded = [...loaderFlags(), "--import", moduleUrl("harness/terminal").href];
  const startMs = performance.now();
  const child = spawn(process.execPath, [...loaded, BIN, "top", "--data", dataDir], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  const ended = once(child, "close");
  await new Promise<void>((resolve, reject) => {
    let shown = "";
    child.stdout.on("data", (chunk) => {
      // Keep reading, so that it never blocks on its output.
      if (shown.includes(FOOT)) return;
      shown += chunk;
      if (shown.includes(FOOT)) resolve();
    });
    ended.then(([code]) => reject(new Error(`top ended with ${code} before it showed anything`)));
  });
  const firstMs = performance.now() - startMs;
  const leave = async (): Promise<void> => {
    child.stdin.write("q");
    const [code] = await ended;
    if (code !== 0) throw new Error(`top ended with ${code}`);
  };
  return { firstMs, leave };
}
