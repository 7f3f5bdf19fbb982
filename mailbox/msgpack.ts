/** msgpackr as all of the mesh uses it. */
import { addExtension, type Options, type Packr } from "msgpackr";
import {
  ENCLOSED_EXTENSION,
  EnclosedMessage,
  enclosedOf,
  enclosedParts,
} from "./enclosed-message.ts";

export {
  type Options,
  Packr,
  RESERVE_START_SPACE,
  RESET_BUFFER_MODE,
  REUSE_BUFFER_MODE,
} from "msgpackr";

addExtension({
  Class: EnclosedMessage,
  type: ENCLOSED_EXTENSION,
  write: enclosedParts,
  read: enclosedOf,
});

/** Arrays of numbers that are longer than a byte. */
const WIDE_ARRAYS = [
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
];

// By itself msgpackr writes one byte of each element, and sends whatever lay in its scratch as the others.
for (const Class of WIDE_ARRAYS)
  addExtension({
    Class,
    write: ({ buffer, byteOffset, byteLength }: ArrayBufferView) =>
      new Uint8Array(buffer, byteOffset, byteLength),
  });

/** Of whatever packs or unpacks. */
export const OPTIONS: Options = { copyBuffers: true, mapsAsObjects: true };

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
