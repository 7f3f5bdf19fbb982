import type runShard from "./shard.ts";

/**
 * What the pool loads on a worker. Piscina tries `require` first, and a loader such as tsx would then compile a second,
 * CommonJS copy of the runtime, whose classes differ from those that agents import. `import()` always gives the same.
 */
const shard: Promise<typeof runShard> = import("./shard.ts").then((module) => module.default);
export default shard;
