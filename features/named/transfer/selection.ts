import { checkKey } from "../../../actors/thread/names.ts";
import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import { keyOfName, kindOfName } from "../../../base/api/named/name.ts";
import type { SelectionOptions } from "../../../base/api/named/transfer.ts";
import { NOT_FOUND } from "../calls/call-header.ts";
import { unknownKind } from "../calls/stubs.ts";
import { RESERVED_PREFIX } from "../stores/store.ts";
import type { TransferPorts } from "./ports.ts";

/** Agents that are read or changed at a time. */
export const PAGE_AGENTS = 128;

/**
 * The names of the selected agents that exist, in pages. Without a selection it gives all. Rejects with
 * InvalidOptionError, MESH_UNKNOWN_KIND, MESH_NOT_FOUND, or as `find` does.
 */
export async function* selectedNames(
  ports: TransferPorts,
  selection: string | undefined,
  { where, signal }: SelectionOptions,
): AsyncGenerator<readonly string[]> {
  if (selection !== undefined && (typeof selection !== "string" || selection === ""))
    throw new InvalidOptionError("selection", selection, "a kind, or kind:key");
  // `kind:*` is not a wildcard here: a key may come from a user, who could otherwise select the whole kind.
  const isOne = selection?.includes(":") === true;
  if (where !== undefined && (selection === undefined || isOne))
    throw new InvalidOptionError("selection", selection, "a kind, because where is given");
  signal?.throwIfAborted();
  await ports.settle();
  const stored = Object.keys(await ports.store.counts())
    .filter((kind) => !kind.startsWith(RESERVED_PREFIX))
    .sort();
  const kind = selection?.includes(":") ? kindOfName(selection) : selection;
  if (kind !== undefined && !stored.includes(kind)) {
    const kinds = await ports.kinds();
    if (!kinds.some(({ name }) => name === kind)) throw unknownKind(kind, kinds);
  }
  if (isOne) {
    yield [await existing(ports, selection as string)];
    return;
  }
  for (const each of kind === undefined ? stored : [kind])
    for await (const page of where === undefined
      ? allOf(ports, each)
      : matchesOf(ports, each, where)) {
      signal?.throwIfAborted();
      yield page;
    }
}

async function existing({ store }: TransferPorts, name: string): Promise<string> {
  checkKey(keyOfName(name));
  if ((await store.load([name]))[0] !== undefined) return name;
  throw new MeshError(NOT_FOUND, `${name} does not exist`);
}

async function* allOf({ store }: TransferPorts, kind: string): AsyncGenerator<readonly string[]> {
  let page = await store.names(kind, undefined, PAGE_AGENTS);
  for (; page.length > 0; page = await store.names(kind, page.at(-1), PAGE_AGENTS)) yield page;
}

async function* matchesOf(
  ports: TransferPorts,
  kind: string,
  where: NonNullable<SelectionOptions["where"]>,
): AsyncGenerator<readonly string[]> {
  const page: string[] = [];
  for await (const { key } of ports.find(kind, where))
    if (page.push(`${kind}:${key}`) === PAGE_AGENTS) yield page.splice(0);
  if (page.length > 0) yield page;
}
