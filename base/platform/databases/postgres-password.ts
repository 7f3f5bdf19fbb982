/** Passwords that are read for each new connection, so that they can change while a mesh runs. */

import { readFile } from "node:fs/promises";
import { MessageChannel, type MessagePort } from "node:worker_threads";
import { MeshError } from "../../api/actor/errors.ts";
import { errorText } from "../../coordination/primitives/values.ts";
import { decodeTextFile } from "../files/text-file.ts";
import { withinMs } from "../promises.ts";
import { DatabaseClient, type DatabaseReply, type DatabaseRequest } from "./database-thread.ts";

/** Returns the current password. */
export type PasswordSource = () => string | Promise<string>;

/** The `code` of an error from {@link readPassword}. */
export const PASSWORD_UNREADABLE = "EPASSWORD";
/** The time limit of a source, ms. */
const READ_MS = 5_000;

/** Calls a source. Rejects with the code {@link PASSWORD_UNREADABLE} if it throws, returns no text or takes over 5 s. */
export async function readPassword(source: PasswordSource): Promise<string> {
  try {
    const read = async (): Promise<{ password: unknown }> => ({ password: await source() });
    const result = await withinMs(read(), READ_MS);
    if (result === undefined) throw new Error(`store.password gave no result within ${READ_MS} ms`);
    const { password } = result;
    if (typeof password === "string" && password !== "") return password;
    const got = password === "" ? "an empty one" : typeof password;
    throw new Error(`expected store.password to return a text, got ${got}`);
  } catch (cause) {
    const error = new Error(`the password could not be read: ${errorText(cause)}`, { cause });
    throw Object.assign(error, { code: PASSWORD_UNREADABLE });
  }
}

/** The text of a file, without final line ends and blank lines. A space may belong to the password. */
export function passwordInFile(path: string): PasswordSource {
  return async () => {
    const password = decodeTextFile(await readFile(path), path).replace(/[\r\n]\s*$/, "");
    if (password === "") throw new Error(`${path} is empty`);
    return password;
  };
}

/** A port through which another thread calls `source`; see {@link passwordFromPort}. It keeps no process alive. */
export function servePassword(source: PasswordSource): MessagePort {
  const { port1, port2 } = new MessageChannel();
  const reply = (message: DatabaseReply): void => port1.postMessage(message);
  port1.on("message", ({ id }: DatabaseRequest) =>
    readPassword(source).then(
      (value) => reply({ id, value }),
      ({ cause }: Error) => reply({ id, error: errorText(cause) }),
    ),
  );
  port1.unref();
  return port2;
}

/** The source behind a port from {@link servePassword}. */
export function passwordFromPort(port: MessagePort): PasswordSource {
  const client = new DatabaseClient(port, {
    unrefWhenIdle: true,
    toError: ({ message }) => new MeshError("MESH_STORE", message),
  });
  port.unref();
  return () => client.call("password");
}
