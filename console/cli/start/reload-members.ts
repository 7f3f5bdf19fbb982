/** Reads the config file of a running `start` again, for `reload --members`. */
import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import type { MemberChanges } from "../../../base/api/named/services.ts";
import { flagOf, SETTINGS, variableOf } from "../../command/settings.ts";
import { keepVariables } from "../../process/start-variables.ts";
import { ConfigError } from "../../terminal/exit.ts";
import { type Config, type ConfigSources, readConfig } from "./config.ts";

/** The settings of one `start`, as of the latest reload of its members. */
export class ReloadableConfig {
  current: Config;
  readonly #from: ConfigSources;

  /** Throws as `readConfig` does. */
  constructor(from: ConfigSources) {
    this.#from = from;
    this.current = readConfig(from);
  }

  /** See `MemberReload`. */
  async reloadMembers(mesh: Mesh): Promise<MemberChanges> {
    const services = mesh.devices?.services;
    const source = this.current.sources.remoteKinds;
    if (services === undefined)
      throw new MeshError(
        "MESH_UNSUPPORTED",
        "reload: this mesh has no services, and the first one requires a restart",
      );
    if (/^(?:--[\w-]+|MESH_\w+)$/.test(source))
      throw new MeshError(
        "MESH_UNSUPPORTED",
        `reload: the members are from ${source}; put them into the file of --config`,
      );
    const next = this.#read();
    const changed = Object.keys(SETTINGS).filter(
      (key) =>
        key !== "remoteKinds" &&
        next.variables[variableOf(key)] !== this.current.variables[variableOf(key)],
    );
    if (changed.length > 0)
      throw new InvalidOptionError(
        "config",
        changed.map(flagOf).join(", "),
        "only changes of members, because other changes require a restart of the mesh",
      );
    const changes = await services.reload(next.settings.remoteKinds ?? {});
    this.current = next;
    keepVariables(mesh, next.variables);
    return changes;
  }

  /** The mesh keeps running, so a bad file must not get the exit code of a start that has failed. */
  #read(): Config {
    try {
      return readConfig(this.#from);
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      throw new MeshError("MESH_INVALID_OPTION", `reload: nothing was changed: ${error.message}`);
    }
  }
}
