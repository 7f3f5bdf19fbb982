import { grownTo } from "../../base/coordination/primitives/columns.ts";
import type { Hooks } from "../hooks.ts";

/** An act is three numbers in the list: its operation's slot, its agent, and when it returned. */
const STRIDE = 3;
/** The acts that fit without growth. */
const FIRST_CAPACITY = 64;

/**
 * The acts of the open cycle whose turns have ended READY, until their operations count them. That can wait, while their
 * effects cannot. It must precede the commit, so that an act commits together with its outcome.
 */
export class UnnotedActs {
  readonly #hooks: Pick<Hooks, "journal" | "operations">;
  #list = new Float64Array(FIRST_CAPACITY * STRIDE);
  #length = 0;

  constructor(hooks: Pick<Hooks, "journal" | "operations">) {
    this.#hooks = hooks;
  }

  /** Makes space for `count` more acts, here and in the journal's ring. */
  reserve(count: number): void {
    const length = this.#length + count * STRIDE;
    if (length > this.#list.length) this.#list = grownTo(this.#list, 2 * length);
    this.#hooks.journal?.expectOutcomes(length / STRIDE);
  }

  /** Adds an act for which {@link reserve} has made space. `atMs` is of the mesh clock. */
  add(slot: number, agent: number, atMs: number): void {
    const list = this.#list;
    list[this.#length] = slot;
    list[this.#length + 1] = agent;
    list[this.#length + 2] = atMs;
    this.#length += STRIDE;
  }

  /** Has the operations count the acts. */
  noteAll(): void {
    const { operations } = this.#hooks;
    const list = this.#list;
    for (let i = 0; i < this.#length; i += STRIDE)
      operations.noteActed(list[i] | 0, list[i + 1] | 0, list[i + 2]);
    this.clear();
  }

  /** Forgets the acts. */
  clear(): void {
    this.#length = 0;
    this.#hooks.journal?.expectOutcomes(0);
  }

  get isEmpty(): boolean {
    return this.#length === 0;
  }
}
