// A mesh that is embedded in the test's process, and the command line that reaches it.
import { EventEmitter } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable, Writable } from "node:stream";
import { onTestFinished } from "vitest";
import { wordsOf } from "../../console/command/words.ts";
import { main } from "../../dist/console/cli/main.js";
import { createMesh } from "./mesh.ts";

/** A directory that is deleted after the test. */
export function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), "mesh-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** A mesh that is stopped after the test. */
export async function openMesh(options) {
  const mesh = await createMesh({ workers: 1, log: "silent", watchdogMs: 60_000, ...options });
  onTestFinished(() => mesh.stop());
  return mesh;
}

/** Runs `mesh-30k LINE --data DIR`. `input` is its stdin, and with `isTTY` is typed at a terminal. With `showsProgress`, stderr is one. */
export async function commandLine(dataDir: string, line: string, options = {}) {
  const { input = "", isTTY = false, signals = new EventEmitter(), onOutput, onNotice } = options;
  const printed = { stdout: "", stderr: "" };
  const output = (name: keyof typeof printed): Writable =>
    new Writable({
      write(chunk, _encoding, done) {
        printed[name] += chunk;
        (name === "stdout" ? onOutput : onNotice)?.(String(chunk));
        done();
      },
    });
  const code = await main([...wordsOf(line), "--data", dataDir], {
    stdin: Object.assign(Readable.from([Buffer.from(input)]), { isTTY }),
    stdout: output("stdout"),
    stderr: Object.assign(output("stderr"), { isTTY: options.showsProgress }),
    signals,
  });
  return { code, ...printed };
}
