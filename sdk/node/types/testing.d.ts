// A private stepd for an application's tests.

import type { Client } from "./index.js";
import type { Steps } from "./steps.js";
import type { Worker } from "./worker.js";

export interface DaemonOptions {
  /** The text of its configuration. */
  config?: string;
  /** It works for this daemon until `close`. */
  worker?: Worker;
  /** These are served from this process, by a step server. */
  steps?: Steps;
  /** The token that `steps` were made with, if any. */
  token?: string;
  /** It replaces the daemon's own plugin folder. */
  plugins?: string;
}

export interface Daemon {
  readonly client: Client;
  /** Its address, for other clients. */
  readonly server: string;
  /** What stepd has logged so far. */
  log(): string;
  /** Ends stepd at once, and removes its folder. */
  close(): Promise<void>;
}

/**
 * Starts stepd on a new state folder, and resolves once it is ready. The program is $STEPD_PROGRAM,
 * or else `stepd` on the PATH.
 */
export function startDaemon(options?: DaemonOptions): Promise<Daemon>;
