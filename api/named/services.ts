/** Ordinary HTTP services as the members of a remote kind. */
import type { ImpedanceClass } from "../../coordination/topology/impedance-class.ts";
import type { Secret } from "../actor/secret.ts";
import type { Tags } from "./device-access.ts";

/** The services of one remote kind. */
export interface ServiceOptions {
  /**
   * The path under each member's URL that gets a GET at each heartbeat. Default `/`. Two consecutive probes without an
   * answer, or with a 5xx other than 501, mean that the service is down. One probe with any other status means that it is up.
   */
  readonly health?: string | undefined;
  /** The services by key, each as its URL or with further options. */
  readonly members: Readonly<Record<string, string | ServiceMember>>;
}

/** One service. */
export interface ServiceMember {
  /** An http or https URL. A call is a POST to the action's name under it. A login in it is sent as Basic credentials. */
  readonly url: string;
  /** Replaces the kind's `health`. */
  readonly health?: string | undefined;
  /** Sent with each request and each probe. */
  readonly headers?: Readonly<Record<string, Secret>> | undefined;
  /** The labels by which `find` and `where` select it. */
  readonly tags?: Tags | undefined;
  /** What tasks can require of it, in addition to the kind's `capabilities`. */
  readonly capabilities?: readonly string[] | undefined;
  /** Replaces the kind's `impedanceClass`. If neither has one, no class selects the service. */
  readonly impedanceClass?: ImpedanceClass | undefined;
}
