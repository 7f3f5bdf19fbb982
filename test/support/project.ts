// A user's project in a temporary directory, with the built package installed in it.
import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { onTestFinished } from "vitest";

export const ROOT: string = fileURLToPath(new URL("../../", import.meta.url));

/** A package.json that lists the package, so that `init` does not spend seconds on packing it. */
export const MANIFEST: string = JSON.stringify({
  type: "module",
  dependencies: { "mesh-30k": `file:${ROOT}` },
});

/** How a process ended; `code` is null when it had to be killed. */
export interface Ended {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface Project {
  readonly directory: string;
  /** Runs `node` with these arguments in the directory, for at most 50 s. */
  node(...args: string[]): Promise<Ended>;
}

/** Writes the files, by name, into a project that is removed when the test ends. */
export function projectWith(files: Readonly<Record<string, string>>): Project {
  const directory = mkdtempSync(join(tmpdir(), "mesh-30k-project-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  mkdirSync(join(directory, "node_modules"));
  symlinkSync(ROOT, join(directory, "node_modules/mesh-30k"));
  symlinkSync(join(ROOT, "node_modules/@types"), join(directory, "node_modules/@types"));
  for (const [name, text] of Object.entries({ "package.json": MANIFEST, ...files })) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  }
  const options = { cwd: directory, timeout: 50_000, killSignal: "SIGKILL" } as const;
  const node = (...args: string[]): Promise<Ended> =>
    new Promise((resolve) => {
      const child = execFile(process.execPath, args, options, (_, stdout, stderr) =>
        resolve({ code: child.exitCode, stdout, stderr }),
      );
    });
  return { directory, node };
}
