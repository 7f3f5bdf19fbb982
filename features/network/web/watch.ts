import type { WatchedResult, WatchListener } from "../../../base/api/named/client-port.ts";
import type { ClientError } from "../../../base/api/protocol/client-frames.ts";
import { type Edit, withoutAppends } from "../../../base/api/protocol/edits.ts";
import { answerText, errorFrame, errorText } from "./answers.ts";
import type { WebSession } from "./session.ts";

/** The text of edits, and their frame for the latest id. Tabs of one page mostly have the same ids. */
const encoded = new WeakMap<
  readonly Edit[],
  { readonly text: string; id: number; frame: string }
>();

function updateFrame(id: number, edits: readonly Edit[]): string {
  let known = encoded.get(edits);
  if (known === undefined) {
    known = { text: answerText(edits), id: 0, frame: "" };
    encoded.set(edits, known);
  }
  if (known.id !== id) Object.assign(known, { id, frame: `["update",${id},${known.text}]` });
  return known.frame;
}

/** Edits without APPEND, so that the clients without `readsAppends` also share one frame. */
const older = new WeakMap<readonly Edit[], readonly Edit[]>();

function olderEdits(edits: readonly Edit[], { value }: WatchedResult): readonly Edit[] {
  const known = older.get(edits) ?? withoutAppends(edits, value);
  older.set(edits, known);
  return known;
}

/** One watch on one connection. A client that is behind gets only the latest result. */
export class ServedWatch implements WatchListener {
  readonly id: number;
  readonly agent: string;
  /** The client has said that it can apply APPEND edits. */
  readsAppends = false;
  readonly #owner: WebSession;
  readonly #explain: (error: unknown) => ClientError;
  /** The last value that was sent. */
  #sent: WatchedResult | undefined;
  /** The text of the error that was sent after it. */
  #sentError: string | undefined;
  #unsent: WatchedResult | Error | undefined;
  #close: (() => void) | undefined;
  #isClosed = false;

  constructor(
    owner: WebSession,
    id: number,
    agent: string,
    explain: (error: unknown) => ClientError,
  ) {
    this.#owner = owner;
    this.id = id;
    this.agent = agent;
    this.#explain = explain;
  }

  /** Opens it at the hub, unless it has been closed. */
  start(open: () => () => void): void {
    if (!this.#isClosed) this.#close = open();
  }

  onResult(result: WatchedResult | Error): void {
    this.#unsent = result;
    if (!this.#owner.postpones(this)) this.catchUp();
  }

  /** Sends the latest result, if the client does not have it. */
  catchUp(): void {
    const result = this.#unsent;
    this.#unsent = undefined;
    if (result === undefined) return;
    try {
      if (result instanceof Error) throw result;
      const changes = result.editsSince(this.#sent);
      const edits = this.readsAppends ? changes : olderEdits(changes, result);
      if (edits.length > 0 || this.#sentError !== undefined)
        this.#owner.send(updateFrame(this.id, edits), this.agent);
      this.#sent = result;
      this.#sentError = undefined;
    } catch (error) {
      const text = errorText(this.#explain(error));
      if (text !== this.#sentError)
        this.#owner.send(`["update",${this.id},[],${text}]`, this.agent);
      this.#sentError = text;
    }
  }

  onEnd(error: unknown): void {
    if (this.#isClosed) return;
    this.close();
    this.#owner.send(errorFrame(this.id, this.#explain(error)), this.agent);
  }

  close(): void {
    this.#isClosed = true;
    this.#owner.forget(this);
    this.#close?.();
  }
}
