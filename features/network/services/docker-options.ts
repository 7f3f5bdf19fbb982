/** Reads the `docker` option of a remote kind. */

import { isAbsolute } from "node:path";
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import { KindOptions } from "../../../base/platform/kind-options.ts";
import { maskLogin } from "../../../base/platform/logging/mask-login.ts";
import { DEFAULT_STARTUP_MS, readMs } from "./options.ts";

const FIELDS = ["socket", "restart", "except", "startupMs"];
const DEFAULT_SOCKET = "/var/run/docker.sock";
const SCHEME = "unix://";

/** `DockerOptions` with their defaults. */
export interface DockerSettings {
  readonly socket: string;
  readonly restart: boolean;
  readonly except: readonly string[];
  readonly startupMs: number;
}

/** Reads the option of the kind `name`. Throws InvalidOptionError. */
export function readDocker(
  name: string,
  given: unknown,
  { DOCKER_HOST = "" }: NodeJS.ProcessEnv,
): DockerSettings {
  // In YAML, `docker:` without a value is null.
  const read = new KindOptions(`remoteKinds.${name}.docker`, given ?? {}, FIELDS);
  const own = read.text("socket");
  // The local engine would be another one than that of the user's `docker` command.
  if (own === undefined && DOCKER_HOST !== "" && !DOCKER_HOST.startsWith(SCHEME))
    throw new InvalidOptionError(
      "DOCKER_HOST",
      maskLogin(DOCKER_HOST),
      `${SCHEME} and the path of a socket; TCP and SSH are not supported. To watch this machine's engine, unset it or set docker.socket`,
    );
  const written = own ?? (DOCKER_HOST || DEFAULT_SOCKET);
  const socket = written.startsWith(SCHEME) ? written.slice(SCHEME.length) : written;
  if (!isAbsolute(socket)) {
    const expected = `the full path of a Unix socket, such as ${DEFAULT_SOCKET}; TCP and SSH are not supported`;
    throw read.invalid("socket", maskLogin(written), expected);
  }
  return {
    socket,
    restart: read.flag("restart"),
    except: read.names("except", []),
    startupMs:
      read.raw("startupMs") === undefined ? DEFAULT_STARTUP_MS : readMs(read, "startupMs", 0),
  };
}

/** Matches the names that `except` lists. */
export function exceptedNames({ except }: DockerSettings): RegExp {
  const sources = except.map((name) => name.replace(/[^\w*-]/g, "\\$&").replace(/\*+/g, ".*"));
  return new RegExp(`^(?:${sources.join("|")})$`);
}
