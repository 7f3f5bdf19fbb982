/** The mesh's private instance of msgpackr. */
import { createRequire } from "node:module";
import type { Options, Packr } from "msgpackr";
import {
  ENCLOSED_EXTENSION,
  EnclosedMessage,
  enclosedOf,
  enclosedParts,
} from "./enclosed-message.ts";
import { TAGGED_EXTENSION, Tagged, untagged } from "./tagged-values.ts";

export type { Options, Packr };

/** msgpackr's flags for `pack`, repeated here so that importing this module loads nothing. */
export const REUSE_BUFFER_MODE = 512;
export const RESET_BUFFER_MODE = 1024;
export const RESERVE_START_SPACE = 2048;

type Msgpackr = typeof import("msgpackr");

let msgpackr: Msgpackr | undefined;

/**
 * msgpackr keeps extensions in module variables. With an instance that bypasses the module cache, the mesh's extensions
 * do not reach the host program's msgpackr, nor the host's the mesh's.
 */
function loadMsgpackr(): Msgpackr {
  const load = createRequire(import.meta.url);
  const path = load.resolve("msgpackr");
  const hosts = load.cache[path];
  delete load.cache[path];
  const own: Msgpackr = load(path);
  if (hosts === undefined) delete load.cache[path];
  else load.cache[path] = hosts;
  own.addExtension({
    Class: EnclosedMessage,
    type: ENCLOSED_EXTENSION,
    write: enclosedParts,
    read: enclosedOf,
  });
  own.addExtension({
    Class: Tagged,
    type: TAGGED_EXTENSION,
    write: (list) => list,
    read: untagged,
  });
  return own;
}

/** `toJSON` is applied before msgpackr sees a value, so a property of that name is data like any other. */
const OPTIONS = { copyBuffers: true, mapsAsObjects: true, useToJSON: false };

/** A packer that reads the mesh's extensions. Give it only values that are plain or rewritten. */
export function createPackr(options: Options): Packr {
  msgpackr ??= loadMsgpackr();
  return new msgpackr.Packr({ ...OPTIONS, ...options });
}

/**
 * Not `useRecords: false`: with that numbers from 64 to 127 are written as whoever has a table reads the number of a
 * shape.
 */
export const NO_SHAPES = { useRecords: () => false } as unknown as Options;

/**
 * Has a packer forget the keys of objects that got no shape. msgpackr looks shapes up in a tree of all keys that it has
 * ever seen, some 190 bytes each, and prunes that only where it may have shapes of its own. This is how it prunes: the
 * tree is made again of the shared shapes.
 */
export function forgetKeys(packr: Packr): void {
  const { structures } = packr as unknown as { structures: { transitions: unknown } };
  structures.transitions = null;
}
