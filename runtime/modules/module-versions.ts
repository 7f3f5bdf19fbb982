import type { Log } from "../../base/api/actor/ports.ts";
import { isUsersFile } from "../config/agent-modules.ts";
import { ModuleCopies } from "./module-copies.ts";
import { RollbackStates } from "./rollback-states.ts";

/** The active version of each module, which new workers load even if the module's file has changed. */
export class ModuleVersions {
  /** By module: the URL of the active version. It is the module's own URL until its file changes. */
  readonly sources: string[];
  /** By thread: agent states that override those left by the thread's predecessor. */
  readonly states: RollbackStates = new RollbackStates();
  readonly copies: ModuleCopies;
  readonly #modules: readonly string[];
  readonly #log: Log;

  constructor(modules: readonly string[], dataDir: string | undefined, log: Log) {
    this.sources = [...modules];
    this.copies = new ModuleCopies(modules.filter(isUsersFile), dataDir, log);
    this.#modules = modules;
    this.#log = log;
  }

  /** Makes a copy of the active version the module's source, and returns its URL. Rejects if it cannot be written. */
  async pin(place: number): Promise<string> {
    const module = this.#modules[place];
    if (this.sources[place] === module) {
      const copy = await this.copies.first(module);
      if (this.sources[place] === module) this.sources[place] = copy;
      else await this.copies.drop(copy);
    }
    return this.sources[place];
  }

  /** Pins the modules whose files have changed. Call it before a thread loads {@link sources}. Never rejects. */
  async pinChanged(): Promise<void> {
    for (const [place, module] of this.#modules.entries()) {
      if (this.sources[place] !== module || !this.copies.hasChanged(module)) continue;
      await this.pin(place).catch(({ message: error }: Error) =>
        this.#log.warn(
          { module, error },
          "the running version could not be copied: using its original file",
        ),
      );
    }
  }
}
