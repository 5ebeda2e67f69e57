// A Node.js worker whose function runs a program. Its argument is the function's name.

import { Refused, StepFailed, Worker } from "../../sdk/node/lib/worker.js";

const worker = new Worker({ concurrency: 100 });

class Interpreter {
  constructor(flow, setting) {
    this.flow = flow;
    this.setting = setting;
  }

  duration(node) {
    return `${Math.round(node.periods * this.setting.period_ms)}ms`;
  }

  start(node, suffix, timeout) {
    const { flow, setting: { url, prefix, instants } } = this;
    if (node.do === "event") return flow.event(`${prefix}/${node.key}`, timeout);
    if (node.do === "instant") return flow.run("wait.until", { time: instants[node.number] });
    if (node.do === "sleep") return flow.sleep(this.duration(node));
    const post = (verb) => ({ method: "POST", url: `${url}/${verb}/${node.name}${suffix}` });
    return flow.run("http.request", post(node.do),
      { compensate: { step: "http.request", args: post("release") } });
  }

  async block(body, suffix) {
    for (const node of body) await this[node.do in this ? node.do : "start"](node, suffix);
  }

  async choice(node, suffix) {
    const { form, name, racers } = node;
    const { index, value } = form === "wait"
      ? { index: 0, value: await this.start(racers[0], suffix, this.duration(node)) }
      : await this.flow.first(...racers.map((racer) => this.start(racer, suffix)));
    const winner = form === "wait" && !value ? "timeout" : racers[index].name;
    await this.flow.run("http.request", { url: `${this.setting.url}/report/${name}${suffix}`,
      method: "POST", json: { winner, output: { id: value?.id ?? null } } });
  }

  async loop({ times, body }, suffix) {
    for (let index = 0; index < times; index++) await this.block(body, `${suffix}-${index}`);
  }

  async scope({ body }, suffix) {
    try {
      await this.flow.workflow(run, { setting: this.setting, body, suffix });
    } catch (error) {
      const isExpected = ["gave_up", "http_409"].includes(error.code);
      if (!(error instanceof StepFailed && isExpected)) throw error;
    }
  }

  siblings(node, suffix) {
    return Promise.all([this.start(node, suffix),
      this.flow.run("http.request", { url: `${this.setting.url}/refuse` })]);
  }

  fail() {
    throw new Refused("gave_up");
  }
}

const run = worker.workflow(process.argv[2],
  (flow, { setting, body, suffix }) => new Interpreter(flow, setting).block(body, suffix));

await worker.run();
