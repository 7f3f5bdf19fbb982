/** The operators of a mesh and their authenticators, in a file that only its owner can read. No secret is in it. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { replaceFile } from "../../platform/files/atomic-write.ts";
import { isDiskFull } from "../../platform/files/disk-full.ts";
import { ConsoleError, errorMessageOf } from "../terminal/exit.ts";
import { ROLES, type Role } from "./role.ts";

/** Maximum enrolled operators. */
export const MAX_OPERATORS = 64;
/** Maximum per operator, allowing for spares. */
export const MAX_AUTHENTICATORS = 8;

/** An authenticator that was enrolled. */
export interface Authenticator {
  /** Credential id, base64url. */
  readonly id: string;
  /** COSE key, base64url. */
  readonly publicKey: string;
  /** Signature counter. It only increases, unless the authenticator does not count. */
  readonly counter: number;
  /** The authenticator's model. */
  readonly aaguid: string;
  readonly transports: readonly string[];
  /** Whether the credential can sync to other devices, and so to anyone with access to the sync account. */
  readonly isSynced: boolean;
  readonly enrolledMs: number;
}

/** A person who may log in. */
export interface Operator {
  readonly name: string;
  readonly role: Role;
  /** The operator's usual behaviour. Deviations raise an alarm. */
  readonly limits?: Limits;
  readonly authenticators: readonly Authenticator[];
}

/** An operator's usual login addresses, and usual hours for irreversible actions. An absent field is not checked. */
export interface Limits {
  /** Addresses of their browsers. */
  readonly from?: readonly string[];
  /** Hours of the day, UTC. */
  readonly hours?: readonly [from: number, to: number];
}

/** The operator store. Without a data directory it is in memory only. */
export class Operators {
  readonly #path: string | undefined;
  #list: readonly Operator[] = [];

  /** Throws CONSOLE_OPERATORS if the file exists but is unreadable: corrupting it must not disable authentication. */
  constructor(dataDir: string | undefined) {
    this.#path = dataDir === undefined ? undefined : join(dataDir, "operators", "operators.json");
    if (this.#path !== undefined && existsSync(this.#path)) this.#list = readFrom(this.#path);
  }

  get list(): readonly Operator[] {
    return this.#list;
  }

  named(name: string): Operator | undefined {
    return this.#list.find((operator) => operator.name === name);
  }

  /** Finds an authenticator and its operator by credential id. */
  holder(
    id: string,
  ): { readonly operator: Operator; readonly authenticator: Authenticator } | undefined {
    for (const operator of this.#list) {
      const authenticator = operator.authenticators.find((each) => each.id === id);
      if (authenticator !== undefined) return { operator, authenticator };
    }
    return undefined;
  }

  /** Throws CONSOLE_OPERATORS if the operator exists with another role. Enrolling never changes a role. */
  expectRole(name: string, role: Role): void {
    const known = this.named(name);
    if (known === undefined || known.role === role) return;
    throw invalid(
      `${name} is enrolled with the role ${known.role}: remove them first, or leave the role as it is`,
    );
  }

  /** Adds an authenticator, and creates its operator if needed. */
  enrol(name: string, role: Role, authenticator: Authenticator): Operator {
    this.expectRole(name, role);
    const known = this.named(name);
    if (known === undefined && this.#list.length >= MAX_OPERATORS)
      throw full(`${MAX_OPERATORS} operators are enrolled`);
    if ((known?.authenticators.length ?? 0) >= MAX_AUTHENTICATORS)
      throw full(`${name} has ${MAX_AUTHENTICATORS} authenticators`);
    if (this.holder(authenticator.id) !== undefined)
      throw invalid("this authenticator is already enrolled");
    const operator = {
      ...known,
      name,
      role,
      authenticators: [...(known?.authenticators ?? []), authenticator],
    };
    this.#write([...this.#list.filter((each) => each.name !== name), operator]);
    return operator;
  }

  /** Updates an authenticator's signature counter. */
  used(id: string, counter: number): void {
    if (this.holder(id)?.authenticator.counter === counter) return;
    const next = this.#list.map((operator) => ({
      ...operator,
      authenticators: operator.authenticators.map((each) =>
        each.id === id ? { ...each, counter } : each,
      ),
    }));
    try {
      this.#write(next);
    } catch (error) {
      // Operators must be able to log in on a full disk. The next write stores the counter.
      if (!isDiskFull(error)) throw error;
      this.#list = next;
    }
  }

  /** Replaces an operator's usual addresses and hours. Returns false if there is no such operator. */
  limit(name: string, limits: Limits): boolean {
    if (this.named(name) === undefined) return false;
    this.#write(this.#list.map((each) => (each.name === name ? { ...each, limits } : each)));
    return true;
  }

  /** Removes an operator; false when there is none of this name. */
  remove(name: string): boolean {
    if (this.named(name) === undefined) return false;
    this.#write(this.#list.filter((each) => each.name !== name));
    return true;
  }

  #write(next: readonly Operator[]): void {
    if (this.#path !== undefined)
      replaceFile(
        this.#path,
        Buffer.from(`${JSON.stringify({ version: 1, operators: next }, null, 2)}\n`),
      );
    this.#list = next;
  }
}

function invalid(message: string): ConsoleError {
  return new ConsoleError("CONSOLE_OPERATORS", message);
}

function full(what: string): ConsoleError {
  return invalid(`${what}, which is the limit: see operators remove`);
}

function readFrom(path: string): readonly Operator[] {
  let document: unknown;
  try {
    document = JSON.parse(readFileSync(path, "utf8"));
  } catch (error) {
    throw invalid(`${path}: expected operators as JSON: ${errorMessageOf(error)}`);
  }
  const { operators } = (document ?? {}) as { operators?: unknown };
  if (Array.isArray(operators) && operators.every(isOperator)) return operators;
  throw invalid(`${path}: expected operators, got something else`);
}

function isOperator(value: unknown): value is Operator {
  const { name, role, authenticators } = (value ?? {}) as Record<string, unknown>;
  return (
    typeof name === "string" &&
    ROLES.includes(role as Role) &&
    Array.isArray(authenticators) &&
    authenticators.every(
      (each) =>
        typeof each?.id === "string" &&
        typeof each?.publicKey === "string" &&
        Number.isSafeInteger(each?.counter) &&
        Array.isArray(each?.transports),
    )
  );
}
