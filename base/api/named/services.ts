/** Ordinary services as the members of a remote kind. */
import type { ServiceRestart } from "../../coordination/registry/agent-health.ts";
import type { ImpedanceClass } from "../../coordination/topology/impedance-class.ts";
import type { Secret } from "../actor/secret.ts";
import type { Tags } from "./device-access.ts";

export type { ServiceRestart };

/** How services are probed and restarted. A member's setting overrides its kind's. */
export interface ServiceSettings {
  /**
   * The path under the member's URL that gets a GET at each heartbeat. By default, the URL itself gets it. Two consecutive
   * failed probes mean that the service is down, and one good probe means that it is up.
   */
  readonly health?: string | undefined;
  /** The statuses of a good probe, such as `[200, 204]`. Default: any status below 500, and 501. */
  readonly expect?: readonly number[] | undefined;
  /** How long a probe may take, ms. Default: 80% of a heartbeat. */
  readonly probeTimeoutMs?: number | undefined;
  /** Accepts any TLS certificate, in probes and in calls. Default false. */
  readonly insecure?: boolean | undefined;
  /**
   * The command that restarts a service that is down, such as `["docker", "restart", "{key}"]`. It runs without a shell,
   * and `{key}` is the member's key. By default, and with `false`, the service is never restarted.
   */
  readonly restart?: readonly string[] | false | undefined;
  /** How long the service may take to boot, ms. It is not restarted sooner after a start. Default 60,000. */
  readonly startupMs?: number | undefined;
}

/** The services of one remote kind. */
export interface ServiceOptions extends ServiceSettings {
  /** The services by key, each as its URL or with further options. */
  readonly members: Readonly<Record<string, Secret | ServiceMember>>;
}

/** One service. */
export interface ServiceMember extends ServiceSettings {
  /**
   * An http or https URL. A call is a POST to the action's name under it. A login in it is sent as Basic credentials.
   * A member with `tcp://host:port` is up while it accepts connections, and takes no calls.
   */
  readonly url: Secret;
  /** Sent with each request and each probe. */
  readonly headers?: Readonly<Record<string, Secret>> | undefined;
  /** The labels by which `find` and `where` select it. */
  readonly tags?: Tags | undefined;
  /** What tasks can require of it, in addition to the kind's `capabilities`. */
  readonly capabilities?: readonly string[] | undefined;
  /** Replaces the kind's `impedanceClass`. If neither has one, no class selects the service. */
  readonly impedanceClass?: ImpedanceClass | undefined;
}

/** The containers of one remote kind. Access to Docker's socket is as powerful as root. */
export interface DockerOptions {
  /** The path of the engine's socket. Default: that of `DOCKER_HOST`, which must begin with `unix://`, or else `/var/run/docker.sock`. */
  readonly socket?: string | undefined;
  /** Restarts a container that is `unhealthy`, and lets `heal` start one that has crashed. Default false. */
  readonly restart?: boolean | undefined;
  /** The names of containers that get no agent. A `*` stands for any text. */
  readonly except?: readonly string[] | undefined;
  /** How long a container may take to boot, ms. It is not restarted sooner after a start. Default 60,000. */
  readonly startupMs?: number | undefined;
}

/** The Docker engine of one kind. */
export interface EngineStatus {
  readonly kind: string;
  readonly socket: string;
  /** Why it has not answered the latest request; absent if it has. */
  readonly failure?: string;
  /** How many of its containers run, and how many of those have no health check. */
  readonly running: number;
  readonly unchecked: number;
  /** The names in `except`, other than patterns, that no container has. */
  readonly unmatched: readonly string[];
}

/** A service is `unknown` until its first probe has ended, and a container while it is starting or stopped. */
export type ServiceState = "up" | "down" | "unknown";

/** A time in which a service was down. */
export interface ServiceOutage {
  /** `kind:key`. */
  readonly service: string;
  /** When its first probe failed, ms since the epoch. */
  readonly startMs: number;
  /** When a probe succeeded again or the member was removed, ms since the epoch. Absent while the outage lasts. */
  readonly endMs?: number;
  /** How the probes failed at its start, such as `GET /health answered 502`. */
  readonly reason: string;
  /** The restarts during the outage, oldest first. */
  readonly restarts: readonly ServiceRestart[];
  /** The mesh has stopped restarting the service. */
  readonly isGivenUp?: true;
  /** The outage began while the service was frozen or routed around. */
  readonly isMaintenance?: true;
}

/** Which outages to list. */
export interface OutageQuery {
  /** One service as `kind:key`, or those of a kind as `kind:*`. Default: all. */
  readonly service?: string | undefined;
  /** Only outages that lasted until this time or longer, ms since the epoch. */
  readonly fromMs?: number | undefined;
}

/** What a change of the members has done. Each list has names, `kind:key`. */
export interface MemberChanges {
  readonly added: readonly string[];
  readonly changed: readonly string[];
  readonly removed: readonly string[];
}

/** The services of all kinds with `http`, and the containers of those with `docker`. */
export interface Services {
  /** The state of each service that this node probes, by name. */
  states(): ReadonlyMap<string, ServiceState>;
  /** One entry for each kind with `docker`. */
  engines?(): EngineStatus[];
  /** The outages of the last 30 days on all nodes, newest first. Rejects with InvalidOptionError or MESH_STORE. */
  outages(query?: OutageQuery): Promise<ServiceOutage[]>;
  /**
   * Replaces this node's members with those of `remoteKinds`, which is the whole option of `createMesh`. Rejects with
   * InvalidOptionError, and changes nothing, if the option is invalid or the change requires a restart of the mesh,
   * and with MESH_FROZEN while the whole mesh is frozen.
   */
  reload(remoteKinds: Readonly<Record<string, object>>): Promise<MemberChanges>;
}
