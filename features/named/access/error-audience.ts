/** Decides what a client or device learns of an error, and logs what the server's owner has to know. */
import { constants } from "node:os";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { isRefusal, reasonOf } from "../../../base/api/actor/refusal.ts";
import type { AllResult } from "../../../base/api/named/all.ts";
import type { ClientError } from "../../../base/api/protocol/client-frames.ts";
import { toWire } from "../../client/errors.ts";
import { isErrorAbout } from "../error-subjects.ts";
import type { ErrorLog } from "./error-log.ts";

const codes = (names: string): RegExp => new RegExp(`^MESH_(${names.replaceAll(/\s+/g, "|")})$`);

const TRANSIENT =
  codes(`BUSY CALL_LIMIT CALL_UNCERTAIN CUSTODY_FULL JOURNAL_DISK MODE NO_ROOM NODE_SILENT OVERFLOW_FULL
  RATE_LIMIT SIGNAL_LIMIT SLOW_READER STOPPED STORE STORE_FENCED SUBSCRIPTION_MOVED SUSPENDED TIMEOUT UNDELIVERABLE`);
/** The mesh's own refusals of a client. */
const REFUSED =
  codes(`BAD_FRAME BUSY CALL_LIMIT CLIENT_LIMIT DESTROYED DISCONNECTED FORBIDDEN KEY_REUSED
  RATE_LIMIT SIGNAL_LIMIT SLOW_READER STREAM_LIMIT SUBSCRIBER_LIMIT SUBSCRIPTION_LIMIT SUBSCRIPTION_MOVED UNAUTHENTICATED WATCH_LIMIT`);
/** Mistakes in the request if this thread has found them, and otherwise in the action. They name no file or host. */
const MISTAKEN =
  codes(`ACTION_ENDED CALL_UNCERTAIN INDEX_INCOMPLETE INVALID_OPTION NO_INDEX NOBODY NOBODY_IN_TIME
  PAYLOAD_TOO_LARGE READ_ONLY SCHEDULE_LIMIT SEND_LIMIT STATE_TOO_LARGE STOPPED STREAM_ACTION STREAM_LOST TABLE_LIMIT
  TIMEOUT TOO_MANY_AGENTS UNKNOWN_ACTION UNKNOWN_EVENT UNKNOWN_KIND UNSUPPORTED_VALUE CANCELLED NOT_FOUND NOT_A_READ
  UNSUPPORTED`);
/** Errors of Node and of drivers that have no `errno`, and still name files or hosts. */
const SYSTEM =
  /^(ERR_(ACCESS_DENIED|DLOPEN|FS_|MODULE_|OSSL|PACKAGE_|REQUIRE_|SQLITE|SSL_|TLS_)|EAI_|ENOTFOUND$|MODULE_NOT_FOUND$|SQLITE_|UND_ERR)/;

const NEUTRAL_TEXT = "the server could not complete the request";

/** A refusal that need not last, whatever its code. */
export class TransientError extends MeshError {
  override readonly name = "MeshError";
}

/** What was asked when an error happened, for the log. */
export interface Subject {
  readonly kind?: string | undefined;
  readonly key?: string | undefined;
  readonly action?: string | undefined;
}

/** The errors of one server's clients. */
export class ErrorAudience {
  readonly #log: ErrorLog;
  readonly #showsOnlyRefusals: boolean;

  constructor(log: ErrorLog, showsOnlyRefusals: boolean) {
    this.#log = log;
    this.#showsOnlyRefusals = showsOnlyRefusals;
  }

  /** The error as its client gets it: never with a stack, a cause or other fields. Logs any that is no refusal. */
  explain(thrown: unknown, { kind, key, action }: Subject = {}): ClientError {
    const { name, code, message } = toWire(thrown);
    const retry = thrown instanceof TransientError || TRANSIENT.test(code ?? "") || undefined;
    if (isRefusal(thrown))
      return { name, ...reasonOf({ code: thrown.code, message }), data: thrown.data, retry };
    const isMistake = MISTAKEN.test(code ?? "");
    const agent = `${kind}:${key}`;
    // Not that of another agent, which the action has called.
    const isAbsent =
      isErrorAbout(thrown, "MESH_NOT_FOUND", { agent }) ||
      isErrorAbout(thrown, "MESH_RUN_NOT_FOUND", { agent, action });
    const isAboutRequest =
      REFUSED.test(code ?? "") || isAbsent || (isMistake && thrown instanceof MeshError);
    const isExpected = isAboutRequest
      ? code !== "MESH_TIMEOUT" || kind === undefined
      : isAbort(thrown);
    if (!isExpected) this.#log.add("a client's request failed", kind, key, action, thrown);
    const isInternal = code?.startsWith("MESH_") ? !isMistake : isSystemError(thrown, code ?? "");
    const isShown = isAboutRequest || !(isInternal || this.#showsOnlyRefusals);
    return { name, code, message: isShown ? message : NEUTRAL_TEXT, retry };
  }

  /** The result of `all`, with each agent's error as a direct call would give it. A forecast has none. */
  explainAll(result: AllResult<unknown>, subject: Subject): AllResult<unknown> {
    if (!result.failed) return result;
    const outcomes = new Map(result.outcomes);
    for (const [key, outcome] of outcomes) {
      if (outcome.status !== "failed") continue;
      const { cause = outcome.error } = outcome.error as { cause?: unknown };
      const { message } = this.explain(cause, { ...subject, key });
      outcomes.set(key, { ...outcome, error: { ...outcome.error, message } });
    }
    return { ...result, outcomes };
  }
}

function isSystemError(thrown: unknown, code: string): boolean {
  return "syscall" in Object(thrown) || Object.hasOwn(constants.errno, code) || SYSTEM.test(code);
}

/** The client has cancelled its request. An action's own aborted `fetch` arrives as a plain Error. */
function isAbort(thrown: unknown): boolean {
  return thrown instanceof DOMException && thrown.name === "AbortError";
}
