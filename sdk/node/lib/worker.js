"use strict";
// A worker: worker/runner.js runs the calls on the main thread, and worker/link.js talks to stepd
// from a thread of its own or from the supervisor. types/worker.d.ts documents the API.

const os = require("node:os");
const { isGeneratorFunction } = require("node:util/types");
const { currentCall } = require("./current_call.js");
const { StepdError } = require("./errors.js");
const { defineClass } = require("./instances/classes.js");
const { checkDefaults, checkOptions, limitArguments, refuseExtra } = require("./options.js");
const {
  Outcome, Retry, Refused, Failed, EffectUnknown, Suspend, Cancelled,
} = require("./outcomes.js");
const { RETRY_SETTINGS, Registry, withDefaults, withOptions } = require("./registry.js");
const { convertedSchemas } = require("./standard_schema.js");
const { encode, endpointOf } = require("./transport.js");
const { AFTER_CALLS, CHANNEL, openThread } = require("./worker/channel.js");
const { descriptionsOf } = require("./worker/descriptions.js");
const { launchWithin } = require("./worker/lifespan.js");
const { Runner } = require("./worker/runner.js");
const {
  emitForApplication, onSignals, runHandlers, scheduleHandlers,
} = require("./worker/signals.js");
const { StepFailed, StepInDoubt } = require("./workflow/errors.js");
const { JOB_SETTINGS, Workflow } = require("./workflow/handles.js");

/** @typedef {import("../types/worker.js").WorkerOptions} WorkerOptions */
/** @typedef {import("../types/worker.js").StepDefaults} StepDefaults */
/** @typedef {import("../types/worker.js").Lifespan} Lifespan */
/** @typedef {import("./worker/link.js").Settings} Settings */
/** @typedef {import("./worker/runner.js").OpenChannel} OpenChannel */
/** @typedef {[string, import("./registry.js").Entry][]} Entries */

const OPTIONS = ["server", "token", "tokenFile", "caFile", "concurrency", "name", "build",
  "graceMs", "stopLimitMs", "exits", "workflowCache", "labels", "delaysHandlers"];
const WORKFLOW_FIELDS = ["execute", "title", "description", "argsSchema", "outputSchema",
  "timeoutMs", ...JOB_SETTINGS];
const DAY_MS = 86_400_000;
const RANGES = { concurrency: [1, 10_000], graceMs: [0, DAY_MS], stopLimitMs: [1, DAY_MS],
  workflowCache: [0, 1_000_000] };

/**
 * Returns the options that have a value.
 * @param {Record<string, any>} options
 * @returns {WorkerOptions & StepDefaults}
 */
function checked(options, known = OPTIONS) {
  if (typeof options !== "object") throw new TypeError("Worker takes options, as in { server }");
  checkOptions("Worker", options, known);
  for (const [name, [least, most]] of Object.entries(RANGES)) {
    const value = options[name] ?? least;
    if (Number.isInteger(value) && value >= least && value <= most) continue;
    throw new TypeError(`${name} must be a whole number from ${least} to ${most}, not the `
      + `${typeof value} ${value}`);
  }
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value != null));
}

function findWs() {
  try {
    // A linked copy of this package does not lie below the project's node_modules.
    return require.resolve("ws", { paths: [__dirname, process.cwd()] });
  } catch {
    throw new StepdError('a worker needs the package "ws": run `npm install ws`', "no_ws");
  }
}

/**
 * @param {WorkerOptions} options
 * @param {Entries} entries
 * @param {number} pid That of the supervisor, if there is one.
 * @returns {Settings}
 */
function settingsOf(options, entries, pid) {
  const {
    concurrency = 8, name = `${os.hostname()}:${pid}`,
    build = process.env.STEPD_BUILD ?? "", graceMs = 20_000, stopLimitMs = 60_000, exits = true,
    workflowCache = 10_000, labels = [], delaysHandlers = true,
  } = options;
  return {
    endpoint: endpointOf(options),
    hello: { name, build, labels, slots: concurrency, stop_limit_ms: stopLimitMs,
      turn_slots: entries.some(([, { step }]) => step.workflow) ? concurrency : 0 },
    steps: encode(descriptionsOf(entries)),
    graceMs,
    delaysHandlers,
    exits,
    workflowCache,
    wsPath: findWs(),
  };
}

/**
 * @param {Settings} settings
 * @param {Entries} entries
 * @param {OpenChannel} open
 */
function launch(settings, entries, open) {
  let welcomed = () => {};
  const channel = open(settings, (message) => {
    runner.receive(message);
    if (message.type === "welcome") welcomed();
  });
  const runner = new Runner(new Map(entries), settings, channel);
  const ended = channel.ended.finally(() => runner.close());
  /** @type {Promise<void>} */
  const connected = new Promise((resolve, reject) => {
    welcomed = resolve;
    ended.then(() => reject(new StepdError("the worker was stopped", "stopped")), reject);
  });
  connected.catch(() => {}); // The failure is logged, so nobody has to await it.
  return { post: runner.post, connected, ended };
}

class Worker extends Registry {
  #options;
  /** @type {ReturnType<typeof launch> & { settings: Settings } | undefined} */
  #launched;
  #isRunning = false;
  /** @type {Lifespan[]} */
  #lifespans = [];

  /**
   * @param {WorkerOptions & StepDefaults} [options]
   * @param {never[]} extra
   */
  constructor(options = {}, ...extra) {
    super();
    refuseExtra("new Worker(options)", extra);
    this.#options = checked(options, [...OPTIONS, "timeoutMs", "retry", "defaults"]);
    checkDefaults(options.defaults);
    checkOptions("the retry policy of Worker", options.retry, RETRY_SETTINGS);
  }

  /** @param {Parameters<Registry["step"]>} given */
  step(...[type, definition, options]) {
    this.#requireStopped("define its steps before it starts");
    return super.step(type, withDefaults(withOptions(type, definition, options), this.#options));
  }

  /** @param {Lifespan} lifespan */
  lifespan(lifespan) {
    this.#requireStopped("add its lifespan before it starts");
    if (typeof lifespan !== "function" || isGeneratorFunction(lifespan)) {
      throw new TypeError("a lifespan is a function that opens resources, and returns a function "
        + "that closes them");
    }
    this.#lifespans.push(lifespan);
    return this;
  }

  /** @param {object} other */
  include(other) {
    super.include(other);
    if (other instanceof Worker) this.#lifespans.push(...other.#lifespans);
    return this;
  }

  /**
   * @param {string} name
   * @param {any} definition
   * @param {unknown} [options]
   */
  workflow(name, definition, options) {
    definition = withOptions(name, definition, options);
    if (typeof definition === "object") {
      checkOptions(`the workflow function ${name}`, definition, WORKFLOW_FIELDS);
    }
    this.#requireStopped("define its steps before it starts");
    const schemas = convertedSchemas(name, definition, { recordsDefaults: true });
    super.step(name, schemas ? { ...definition, ...schemas } : definition);
    return new Workflow(name, this, Registry.markWorkflow(this, name));
  }

  /** @type {(name: string, Class: unknown, options: unknown) => any} */
  instance(name, Class, options) {
    return defineClass(this, name, Class, options);
  }

  /** @param {import("../types/steps.js").Hook} hook */
  around(hook) {
    this.#requireStopped("add its hooks before it starts");
    return super.around(hook);
  }

  /** @param {WorkerOptions} [overrides] */
  start(overrides = {}) {
    this.#requireStopped("start it only once");
    const entries = Registry.entries(this);
    if (entries.length === 0) throw new TypeError("the worker has no steps: add one with step()");
    const options = { ...this.#options, ...checked(overrides) };
    /** @type {OpenChannel | undefined} */
    const supervised = Reflect.get(overrides, CHANNEL);
    const settings = settingsOf(options, entries, supervised ? process.ppid : process.pid);
    this.#launched = { settings,
      ...launchWithin(this.#lifespans, () => launch(settings, entries, supervised ?? openThread)) };
    this.#isRunning = true;
    const stopped = () => (this.#isRunning = false);
    this.#launched.ended.then(stopped, stopped);
    return this;
  }

  async connected() {
    if (!this.#launched) throw new TypeError("the worker has not started: call start() first");
    await this.#launched.connected;
  }

  async ended() {
    await this.#launched?.ended;
  }

  /** @param {{ graceMs?: number }} [options] */
  async stop(options = {}) {
    checkOptions("stop", options, ["graceMs"]);
    this.#launched?.post({ type: "leave", graceMs: checked(options).graceMs });
    await this.ended();
  }

  /** @param {WorkerOptions} [overrides] */
  async run(overrides = {}) {
    /** @type {NodeJS.Signals | undefined} */
    let received;
    const stopListening = CHANNEL in Object(overrides) ? undefined
      : onSignals((graceMs, signal) => {
        received ??= signal;
        this.#leaveOn(received, graceMs);
      });
    try {
      const ended = this.start(overrides).ended();
      const status = await ended.then(() => 0, () => 1);
      await Reflect.get(overrides, AFTER_CALLS)?.();
      if (this.#launched?.settings.exits) {
        if (received) await runHandlers(received);
        process.exit(status); // The application's pools and timers would keep the process alive.
      }
      await ended;
    } finally {
      stopListening?.();
      if (received) emitForApplication(received);
    }
  }

  /**
   * @param {NodeJS.Signals} signal
   * @param {number} [graceMs]
   */
  #leaveOn(signal, graceMs) {
    const launched = this.#launched;
    if (!launched) return;
    const { settings } = launched;
    launched.post({ type: "leave", graceMs });
    scheduleHandlers(signal, { ...settings, graceMs: graceMs ?? settings.graceMs },
      () => this.#isRunning && this.#launched === launched);
  }

  /** @param {string} remedy */
  #requireStopped(remedy) {
    if (this.#isRunning) throw new TypeError(`the worker is already running: ${remedy}`);
  }
}

limitArguments(Worker, ["worker.step(type, definition, options)",
  "worker.workflow(name, definition, options)", "worker.lifespan(lifespan)", "worker.around(hook)",
  "worker.include(other)", "worker.start(options)", "worker.run(options)", "worker.stop(options)",
  "worker.instance(name, Class, options)"]);

module.exports = {
  Worker, Outcome, Retry, Refused, Failed, EffectUnknown, Suspend, Cancelled, StepFailed,
  StepInDoubt, currentCall, CallRefused: Refused,
};
