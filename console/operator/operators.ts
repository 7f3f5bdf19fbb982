/** The operators of a mesh and their authenticators. */
import { isDiskFull } from "../../base/platform/files/disk-full.ts";
import { ConsoleError, codeOf } from "../terminal/exit.ts";
import type { CredentialStore } from "./credential-store.ts";
import {
  type Authenticator,
  type Limits,
  MAX_AUTHENTICATORS,
  MAX_OPERATORS,
  MAX_REMOVALS,
  type Operator,
} from "./credentials.ts";
import type { Role } from "./role.ts";

/** An authenticator with its operator. */
export interface Holder {
  readonly operator: Operator;
  readonly authenticator: Authenticator;
}

/** Reads and changes the operators. A change resolves when it is stored, and rejects like `CredentialStore.change`. */
export class Operators {
  readonly #store: CredentialStore;
  /** By credential id: signature counters that could not be stored. */
  readonly #unsavedCounters = new Map<string, number>();

  constructor(store: CredentialStore) {
    this.#store = store;
  }

  get list(): readonly Operator[] {
    return this.#store.current.operators;
  }

  named(name: string): Operator | undefined {
    return this.list.find((operator) => operator.name === name);
  }

  /** Finds an authenticator and its operator by credential id. */
  holder(id: string): Holder | undefined {
    for (const operator of this.list) {
      const found = operator.authenticators.find((each) => each.id === id);
      if (found !== undefined) return { operator, authenticator: this.#withCounter(found) };
    }
    return undefined;
  }

  /** Throws CONSOLE_OPERATORS if the operator exists with another role. Enrolling never changes a role. */
  expectRole(name: string, role: Role): void {
    const known = this.named(name);
    if (known !== undefined && known.role !== role) throw otherRole(known);
  }

  /** Adds an authenticator, and creates its operator if needed. */
  async enrol(name: string, role: Role, authenticator: Authenticator): Promise<Operator> {
    let enrolled: Operator | undefined;
    await this.#store.change((credentials) => {
      const { operators } = credentials;
      const known = operators.find((each) => each.name === name);
      if (known !== undefined && known.role !== role) throw otherRole(known);
      if (known === undefined && operators.length >= MAX_OPERATORS)
        throw full(`${MAX_OPERATORS} operators are enrolled`);
      if ((known?.authenticators.length ?? 0) >= MAX_AUTHENTICATORS)
        throw full(`${name} has ${MAX_AUTHENTICATORS} authenticators`);
      if (operators.some((each) => each.authenticators.some(({ id }) => id === authenticator.id)))
        throw invalid("this authenticator is already enrolled");
      const authenticators = [...(known?.authenticators ?? []), authenticator];
      enrolled = { ...known, name, role, authenticators };
      return {
        ...credentials,
        operators: [...operators.filter((each) => each !== known), enrolled],
      };
    });
    return enrolled as Operator;
  }

  /** Updates an authenticator's signature counter. */
  async used(id: string, counter: number): Promise<void> {
    if (this.holder(id)?.authenticator.counter === counter) return;
    this.#unsavedCounters.set(id, counter);
    try {
      await this.#store.change((credentials) => ({
        ...credentials,
        operators: credentials.operators.map((operator) => ({
          ...operator,
          authenticators: operator.authenticators.map((each) => this.#withCounter(each)),
        })),
      }));
      if (this.#unsavedCounters.get(id) === counter) this.#unsavedCounters.delete(id);
    } catch (error) {
      // Operators must be able to log in on a full disk, and during an outage. The next login stores the counter.
      if (!isDiskFull(error) && codeOf(error) !== "MESH_NODES_APART") throw error;
    }
  }

  #withCounter(authenticator: Authenticator): Authenticator {
    const counter = this.#unsavedCounters.get(authenticator.id) ?? 0;
    return counter > authenticator.counter ? { ...authenticator, counter } : authenticator;
  }

  /** Replaces an operator's usual addresses and hours. Resolves with false if there is no such operator. */
  async limit(name: string, limits: Limits): Promise<boolean> {
    if (this.named(name) === undefined) return false;
    await this.#store.change((credentials) => ({
      ...credentials,
      operators: credentials.operators.map((each) =>
        each.name === name ? { ...each, limits } : each,
      ),
    }));
    return true;
  }

  /** Removes an operator. Resolves with false if there is none of this name. `nowMs` is in ms since 1970. */
  async remove(name: string, nowMs: number): Promise<boolean> {
    if (this.named(name) === undefined) return false;
    await this.#store.change(({ operators, removals = [], ...rest }) => ({
      ...rest,
      operators: operators.filter((each) => each.name !== name),
      removals: [...removals.filter((each) => each.name !== name), { name, atMs: nowMs }].slice(
        -MAX_REMOVALS,
      ),
    }));
    return true;
  }
}

function invalid(message: string): ConsoleError {
  return new ConsoleError("CONSOLE_OPERATORS", message);
}

function otherRole({ name, role }: Operator): ConsoleError {
  return invalid(
    `${name} is enrolled with the role ${role}: remove them first, or leave the role as it is`,
  );
}

function full(what: string): ConsoleError {
  return invalid(`${what}, which is the limit: see operators remove`);
}
