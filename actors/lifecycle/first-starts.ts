/** The first starts of members, whose failure is for `mesh.add` to handle and not for a supervisor. */
export class FirstStarts {
  /** By row. One that has failed stays until its member is removed, for a request that is repeated. */
  readonly #starts = new Map<number, PromiseWithResolvers<void>>();

  /** Resolves when the agent is ready, or rejects with what its `init` has thrown. */
  of(agent: number): Promise<void> {
    const start = this.#starts.get(agent) ?? Promise.withResolvers<void>();
    this.#starts.set(agent, start);
    return start.promise;
  }

  has(agent: number): boolean {
    return this.#starts.has(agent);
  }

  succeed(agent: number): void {
    if (this.#starts.size === 0) return;
    this.#starts.get(agent)?.resolve();
    this.#starts.delete(agent);
  }

  /** False if this is not the first start of a member. */
  fail(agent: number, error: unknown): boolean {
    const start = this.#starts.get(agent);
    start?.reject(error);
    return start !== undefined;
  }

  /** Call when the member is removed. */
  forget(agent: number): void {
    this.#starts.delete(agent);
  }
}
