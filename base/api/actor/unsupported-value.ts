import { MeshError } from "./errors.ts";

/**
 * A message, answer or snapshot holds something that cannot be copied to another thread, such as a cycle or a symbol.
 */
export class UnsupportedValueError extends MeshError {
  /** Where the offending value is, such as `message.items[2]`. */
  readonly path: string;

  constructor(path: string, problem: string) {
    super("MESH_UNSUPPORTED_VALUE", `${path} ${problem}`);
    this.path = path;
  }
}
