/** Opens the HTTP front end for `start` and builds the message that announces it. */
import type { Mesh } from "../base/api/mesh/mesh-api.ts";
import type { Command } from "./command/command.ts";
import { randomToken, tokenFromFile } from "./http/http-token.ts";
import { HttpServer, type HttpServerOptions } from "./http-server.ts";
import { Authorizer } from "./operator/authorizer.ts";
import { INVITED_MS } from "./operator/logins.ts";
import type { ListenAddress } from "./process/listen-address.ts";
import { codeOf } from "./terminal/exit.ts";

/** HTTP settings of `start`. */
export interface HttpPlan extends Pick<HttpServerOptions, "address" | "name" | "tls"> {
  readonly tokenFile: string | undefined;
  /** True if the user chose the address. A port in use is then an error. */
  readonly isNamed: boolean;
}

/** An open HTTP front end. */
export interface HttpFrontEnd {
  readonly server: HttpServer;
  /** The startup message with the dashboard URL. Call it after the boot, when a node knows the mesh's operators. */
  announce(): string;
}

/** Starts the server. Falls back to a free port if the default port is in use. */
export async function openHttpFrontEnd(
  plan: HttpPlan,
  commands: readonly Command[],
  mesh: Promise<Mesh>,
  authorizer: Authorizer = new Authorizer(),
): Promise<HttpFrontEnd> {
  const { address, tokenFile, isNamed, name, tls } = plan;
  const token = tokenFile === undefined ? randomToken() : tokenFromFile(tokenFile);
  const open = (at: ListenAddress): Promise<HttpServer> =>
    HttpServer.open({ address: at, token, commands, mesh, authorizer, name, tls });
  let moved = "";
  const server = await open(address).catch((error) => {
    if (isNamed || codeOf(error) !== "CONSOLE_PORT_TAKEN") throw error;
    moved = `port ${address.port} is in use; `;
    return open({ ...address, port: 0 });
  });
  return { server, announce: () => moved + announcementOf(server, authorizer) };
}

/**
 * The dashboard URL message. If login is required and no operator is enrolled, it holds an invitation for the first.
 */
function announcementOf(server: HttpServer, authorizer: Authorizer): string {
  const isInvited = authorizer.options.requireLogin === true && !authorizer.logins.isEnrolled;
  if (!isInvited || server.loginOrigin === "") {
    const isOpen = authorizer.tokenRole !== "none";
    return `dashboard ${isOpen ? server.url : `${server.loginOrigin || server.origin}/`}`;
  }
  const word = authorizer.logins.invite(FIRST_OPERATOR, "admin");
  const minutes = INVITED_MS / 60_000;
  return (
    `dashboard ${server.loginOrigin}/#invitation=${word} enrols the first operator, once, within ${minutes} minutes ` +
    "(another: operators invite)"
  );
}

/** Name of the first operator, who can invite others. */
const FIRST_OPERATOR = "operator";
