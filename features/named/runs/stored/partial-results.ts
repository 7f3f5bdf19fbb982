/**
 * Encodes what a step has returned or thrown. The step has had its effect, so nothing is refused: a part that cannot be
 * stored, or must not be, becomes a stand-in (`mailbox/values/stand-ins.ts`).
 */
import { Stream } from "node:stream";
import { isHandle } from "../../../../base/api/named/handle-display.ts";
import { copyThrown } from "../../../../base/api/secrets/error-copy.ts";
import {
  copyHeaders,
  isHeaders,
  isRequest,
  isResponse,
  responseData,
  typeOf,
} from "../../../../base/api/secrets/http-shapes.ts";
import {
  hasNoClass,
  holdsCode,
  isInternal,
  isPlainData,
} from "../../../../base/api/secrets/live-objects.ts";
import { bareUrl } from "../../../../base/api/secrets/redaction.ts";
import {
  classNameOf,
  inheritedMembersOf,
  lostGettersOf,
  valueClassProblem,
} from "../../../../mailbox/values/class-members.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import { classWithPrivateFields } from "../../../../mailbox/values/private-fields.ts";
import { type Loss, leftOut, withLoss } from "../../../../mailbox/values/stand-ins.ts";

const MAY_HAVE_SECRETS = "may have credentials, so it is not stored";

let resultCodec: PayloadCodec | undefined;
let copyCodec: PayloadCodec | undefined;
const lossByClass = new WeakMap<object, Loss>();

/**
 * Encodes `value` into a new buffer, which any codec can decode. `root` names the value in the stand-ins' errors. Throws
 * only if the value has too many parts, or a proxy in it throws.
 */
export function encodePartially(value: unknown, root: string): Uint8Array {
  resultCodec ??= new PayloadCodec(undefined, { substitute });
  return bytesOf(resultCodec, value, root);
}

/** Like {@link encodePartially}, for the copy of an error, from which `copyThrown` has removed the secrets. */
export function encodeErrorCopy(copy: unknown): Uint8Array {
  copyCodec ??= new PayloadCodec(undefined, { substitute: (value) => value });
  return bytesOf(copyCodec, copy, "error");
}

function bytesOf(codec: PayloadCodec, value: unknown, root: string): Uint8Array {
  const length = codec.encodeRewritten(value, root);
  return new Uint8Array(codec.bytes.subarray(0, length));
}

function substitute(value: object, key: unknown, pathOf: () => string): object {
  const omit = (problem: string): object => leftOut(`${pathOf()} ${problem}`);
  if (isHandle(value)) return omit("is a handle; return its key, and call ctx.get with that");
  // A request of plain data is the program's own, which it has returned on purpose.
  if (isRequest(key, value) && !isPlainData(value))
    return omit(`is a request, which ${MAY_HAVE_SECRETS}`);
  if (hasNoClass(value)) return value;
  if (value instanceof Error) return copyThrown(value) as object;
  if (isHeaders(value)) return copyHeaders(value);
  if (isResponse(value)) return withoutSecretUrl(responseData(value), pathOf);
  if (value instanceof Stream) return omit("is a stream; read it inside the step");
  // The encoder copies or leaves out built-in types and value classes.
  const type = typeOf(value);
  const isBuiltIn = type !== "Object" && (type in globalThis || Object.keys(value).length === 0);
  return isBuiltIn || valueClassProblem(value) !== undefined ? value : dataOf(value, pathOf);
}

function withoutSecretUrl(response: Record<string, unknown>, pathOf: () => string): object {
  const url = Object.keys(response).includes("url") ? String(response.url) : "";
  if (bareUrl(url) !== url) response.url = leftOut(`${pathOf()}.url ${MAY_HAVE_SECRETS}`);
  return response;
}

/** The properties of an instance. Its private fields need no stand-ins, because only its methods and getters read them. */
function dataOf(instance: object, pathOf: () => string): object {
  const isLive = classWithPrivateFields(instance) !== undefined || holdsCode(instance);
  const data = {};
  for (const key of Object.keys(instance)) {
    const get = (): unknown => {
      const value: unknown = Reflect.get(instance, key);
      if (!isLive || !isInternal(key, value)) return value;
      const problem = `is internal to ${classNameOf(instance)} and ${MAY_HAVE_SECRETS}`;
      return leftOut(`${pathOf()} ${problem}`, { isFunction: typeof value === "function" });
    };
    // The encoder reads it, and handles a getter that throws.
    Object.defineProperty(data, key, { get, enumerable: true });
  }
  const loss = lossOfClass(instance);
  return Object.keys(loss.members).length === 0 ? data : withLoss(data, loss);
}

function lossOfClass(instance: object): Loss {
  const prototype: object = Object.getPrototypeOf(instance);
  let loss = lossByClass.get(prototype);
  if (loss === undefined) {
    const problem = `is a method of ${classNameOf(instance)}, which is not stored; call it inside the step`;
    const methods = inheritedMembersOf(instance).methods.map((name) => [name, problem]);
    const getters = lostGettersOf(instance);
    const members = { ...Object.fromEntries(methods), ...getters };
    loss = { members, isPassedOn: getters !== undefined };
    lossByClass.set(prototype, loss);
  }
  return loss;
}
