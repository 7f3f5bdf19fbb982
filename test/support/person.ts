// A simulated console user: types or pipes lines, reads both streams, and sends signals.
import { EventEmitter } from "node:events";
import { PassThrough } from "node:stream";
import { stripVTControlCharacters } from "node:util";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { askModel } from "../../console/cli/ask-model.ts";
import { COMMANDS } from "../../console/cli/commands.ts";
import { main } from "../../console/cli/main.ts";
import type { FrontEnd } from "../../console/command/front-end.ts";
import { FakeMesh } from "./fake-mesh.ts";

/** The user's environment. */
export interface Surroundings {
  readonly cwd: string;
  readonly env?: Record<string, string>;
  /** Both ends are terminals. */
  readonly terminal?: boolean;
  readonly stdinEnds?: boolean;
  readonly createMesh?: FrontEnd["createMesh"];
}

/** One user, valid for one command line. */
export class Person {
  readonly stdin: PassThrough = new PassThrough();
  readonly stdout: PassThrough = new PassThrough();
  readonly stderr: PassThrough = new PassThrough();
  readonly signals: EventEmitter = new EventEmitter();
  readonly exits: number[] = [];
  readonly meshes: FakeMesh[] = [];
  readonly face: FrontEnd;
  #out = "";
  #talk = "";

  constructor({ cwd, env = {}, terminal = false, stdinEnds = true, createMesh }: Surroundings) {
    this.stdout.on("data", (chunk) => {
      this.#out += chunk;
    });
    this.stderr.on("data", (chunk) => {
      this.#talk += chunk;
    });
    const tty = { isTTY: terminal, columns: 120, rows: 30, setRawMode: () => {} };
    this.face = {
      stdin: Object.assign(this.stdin, tty),
      stdout: Object.assign(this.stdout, tty),
      stderr: Object.assign(this.stderr, tty),
      // Concurrent users cannot all have the default port, and few need a port.
      env: { XDG_STATE_HOME: cwd, XDG_RUNTIME_DIR: cwd, MESH_HTTP: "off", ...env },
      cwd,
      commands: COMMANDS,
      signals: this.signals,
      stdinEnds,
      json: false,
      data: undefined,
      askModel,
      createMesh: createMesh ?? ((options) => Promise.resolve(this.#make(options))),
      exit: (code) => void this.exits.push(code),
    };
  }

  /** The data output, as written. */
  get out(): string {
    return this.#out;
  }

  /** Diagnostics, without colours. */
  get talk(): string {
    return stripVTControlCharacters(this.#talk);
  }

  /** The mesh that this person has started. */
  get mesh(): FakeMesh {
    return this.meshes[0];
  }

  run(...argv: string[]): Promise<number> {
    return main(argv, this.face);
  }

  type(...lines: string[]): void {
    for (const line of lines) this.stdin.write(`${line}\n`);
  }

  /** Resolves when the output on either stream matches. Only the test's timeout limits the wait. */
  async hears(pattern: RegExp): Promise<void> {
    while (!pattern.test(this.talk) && !pattern.test(stripVTControlCharacters(this.out))) {
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  }

  #make(options: Parameters<FrontEnd["createMesh"]>[0]): Mesh {
    const made = new FakeMesh(options);
    this.meshes.push(made);
    const total = made.topology.agents;
    options.onProgress?.({ ready: 0, total });
    options.onProgress?.({ ready: total, total });
    return made.mesh;
  }
}
