import type { Log } from "../../actors/ports.ts";
import type { SavedState } from "../dispatch/requests.ts";
import { isUsersFile } from "../plan/agent-modules.ts";
import { ModuleCopies } from "./module-copies.ts";

/** What workers begin with: the version of each module that holds, whatever its file says by then. */
export class ModuleVersions {
  /** By module: the URL of the version that holds; its own until its file changes. */
  readonly sources: string[];
  /** By thread: states of agents that count more than what its predecessor has left. */
  readonly states: Map<number, readonly SavedState[]> = new Map();
  readonly copies: ModuleCopies;
  readonly #modules: readonly string[];
  readonly #log: Log;

  constructor(modules: readonly string[], dataDir: string | undefined, log: Log) {
    this.sources = [...modules];
    this.copies = new ModuleCopies(modules.filter(isUsersFile), dataDir);
    this.#modules = modules;
    this.#log = log;
  }

  /** The URL of a copy of the version that holds, which is its source from now on. Rejects when none can be written. */
  async pin(place: number): Promise<string> {
    const module = this.#modules[place];
    if (this.sources[place] === module) {
      const copy = await this.copies.first(module);
      if (this.sources[place] === module) this.sources[place] = copy;
      else await this.copies.drop(copy);
    }
    return this.sources[place];
  }

  /** Before a thread loads the {@link sources}: pins those whose files say something else by now. Never rejects. */
  async pinChanged(): Promise<void> {
    for (const [place, module] of this.#modules.entries()) {
      if (this.sources[place] !== module || !this.copies.hasChanged(module)) continue;
      await this.pin(place).catch(({ message: error }: Error) =>
        this.#log.warn(
          { module, error },
          "the version that runs cannot be copied: its file counts",
        ),
      );
    }
  }
}
