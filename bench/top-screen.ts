import { spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { loaderFlags, packageUrl } from "../platform/package-files.ts";
import { moduleUrl } from "./threads.ts";

const BIN = fileURLToPath(packageUrl("runtime/index.js"));
/** What stands at the foot of each frame, and nowhere before the first. */
const FOOT = "q quit";

/** `mesh-30k top`, open in a process of its own. */
export interface TopScreen {
  /** From the start of its process to the first frame on the screen, ms. */
  readonly firstMs: number;
  /** As somebody does who has seen enough. */
  leave(): Promise<void>;
}

/** Opens `mesh-30k top` at the mesh of a data folder, as from a terminal. */
export async function openTop(dataDir: string): Promise<TopScreen> {
  const loaded = [...loaderFlags(), "--import", moduleUrl("terminal").href];
  const startMs = performance.now();
  const child = spawn(process.execPath, [...loaded, BIN, "top", "--data", dataDir], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  const ended = once(child, "close");
  await new Promise<void>((resolve, reject) => {
    let shown = "";
    child.stdout.on("data", (chunk) => {
      // Read on, so that it never waits for us.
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
