// A tree that changes at random, and knows which agent of the previous tree each of its agents is.
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";

const ROLES = ["meter", "gauge", "pump", "valve", "door", "siren"];
const GROUPS = ["line", "lobby", "office", "yard", "lab"];
const KEYS = ["1", "2", "3", "007", "p17", "p17-1", "p18"];

/** Runs `tree-process.mjs`, and resolves with what it printed. */
export function runTreeProcess(plan) {
  const script = fileURLToPath(new URL("./tree-process.mjs", import.meta.url));
  const args = ["--no-warnings", script, JSON.stringify(plan)];
  return new Promise((resolve, reject) =>
    execFile(process.execPath, args, { timeout: 60_000 }, (_, stdout, stderr) =>
      stdout === "" ? reject(new Error(stderr || "no output")) : resolve(JSON.parse(stdout)),
    ),
  );
}

export class ChangingTree {
  #random;
  #lastId = 0;
  #groups;

  constructor(random) {
    this.#random = random;
    this.#groups = [this.#newGroup("line", ["meter", "siren"]), this.#newGroup("lobby", ["door"])];
  }

  /** The option `tree`. */
  get tree() {
    const agentsOf = (roles) =>
      Object.fromEntries(roles.map(({ name, count, keys }) => [name, keys ?? count]));
    return Object.fromEntries(
      this.#groups.map(({ name, clusters, roles }) => [
        name,
        { clusters, agents: agentsOf(roles) },
      ]),
    );
  }

  /** The name of each agent, by an id that no rename changes. */
  get agents() {
    const numbered = (name, count) =>
      Array.from({ length: count }, (_, nth) => (count === 1 ? name : `${name}-${nth + 1}`));
    const agents = new Map();
    for (const { name, clusters, roles } of this.#groups)
      for (const [c, cluster] of numbered(name, clusters).entries())
        for (const { id, name: role, count, keys } of roles) {
          const names = keys?.map((key) => `${role}-${key}`) ?? numbered(role, count);
          for (const [n, own] of names.entries())
            agents.set(`${id} ${c} ${keys?.[n] ?? n + 1}`, `${cluster}/${own}`);
        }
    return agents;
  }

  pick(list) {
    return list[Math.floor(this.#random() * list.length)];
  }

  /** Makes a few changes, and returns the option `treeChanges` for them. */
  change() {
    const before = this.agents;
    const renamed = {};
    // A name that is given up is not given out again in the same change, where it would be the same agent.
    const used = new Set(
      this.#groups.flatMap(({ name, roles }) => [name, ...roles.map((role) => role.name)]),
    );
    const take = (names) => {
      const name = this.pick(names.filter((each) => !used.has(each)));
      used.add(name);
      return name;
    };
    const rename = (parts, names) => {
      const [{ name: old }, name] = [parts[0], take(names)];
      if (name === undefined) return;
      renamed[old] = name;
      for (const part of parts) part.name = name;
    };
    const remove = (list) => list.length > 1 && list.splice(list.indexOf(this.pick(list)), 1);
    const changes = [
      (group) => (group.clusters = this.pick([1, 2, 3, 5])),
      (group) =>
        Object.assign(this.pick(group.roles), { count: this.pick([1, 2, 3]), keys: undefined }),
      (group) => (this.pick(group.roles).keys = [...new Set([1, 2, 3].map(() => this.pick(KEYS)))]),
      (group) => group.roles.reverse(),
      () => this.#groups.reverse(),
      (group) => remove(group.roles),
      () => remove(this.#groups),
      (group) => rename([group], GROUPS),
      (group) => {
        const { name } = this.pick(group.roles);
        const all = this.#groups.flatMap(({ roles }) => roles);
        rename(
          all.filter((role) => role.name === name),
          ROLES,
        );
      },
      (group, name = take(ROLES)) => name && group.roles.unshift(this.#newRole(name)),
      (_, name = take(GROUPS), role = this.pick(this.pick(this.#groups).roles)) =>
        name && this.#groups.unshift(this.#newGroup(name, [role.name])),
    ];
    for (let left = 3; left > 0; left--) this.pick(changes)(this.pick(this.#groups));
    const after = this.agents;
    const removed = [...before].filter(([id]) => !after.has(id)).map(([, name]) => name);
    return { renamed, removed };
  }

  #newGroup(name, roles) {
    return {
      name,
      clusters: this.pick([1, 2, 3]),
      roles: roles.map((role) => this.#newRole(role)),
    };
  }

  #newRole(name) {
    return { id: ++this.#lastId, name, count: this.pick([1, 2]) };
  }
}
