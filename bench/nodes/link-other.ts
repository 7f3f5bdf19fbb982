import { fork } from "node:child_process";
import { fileURLToPath } from "node:url";
import { loaderFlags } from "../../base/platform/package-files.ts";
import { moduleUrl } from "../harness/threads.ts";
import type { LinkQuestion } from "./link-process.ts";

/** Starts the second node, or the peer's second client, in a child process that ends with its parent. */
export async function otherNode(question: LinkQuestion): Promise<AsyncDisposable> {
  const child = fork(fileURLToPath(moduleUrl("nodes/link-process")), [JSON.stringify(question)], {
    execArgv: loaderFlags(),
    stdio: ["ignore", "ignore", "inherit", "ipc"],
  });
  const ended = new Promise<void>((resolve) => child.once("exit", () => resolve()));
  await new Promise<void>((resolve, reject) => {
    child.once("message", () => resolve());
    child.once("error", reject);
    child.once("exit", (code) => reject(new Error(`the other side ended with ${code}`)));
  });
  return {
    async [Symbol.asyncDispose]() {
      child.kill("SIGKILL");
      await ended;
    },
  };
}
