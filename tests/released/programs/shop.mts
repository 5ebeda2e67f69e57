// An application for the Node.js package 1.0. It must compile, and its function keep its result.

import { type ChildProcess, spawn } from "node:child_process";
import { Failed, type Flow, Refused, Worker } from "stepd/worker";

type User = { email: string; createdAt: Date; roles: Set<string>; id: bigint };

export const worker = new Worker();
const load = worker.define("shop.load", (): User =>
  ({ email: "ada@example.org", createdAt: new Date(0), roles: new Set(), id: 2n ** 60n }));
const greet = worker.define("shop.greet", ({ user }: { user: User; at?: Date }) => user.email);
const post = worker.define("shop.post", ({ channel }: { channel: bigint }) => `${channel + 1n}`);
const welcome = worker.workflow("shop.welcome", (flow, { users }: { users: User[] }) =>
  flow.run(greet, { user: users[0] }));

let browser: ChildProcess | undefined;
const render = worker.define("shop.render", ({ isBad }: { isBad: boolean }) => {
  browser ??= spawn("cat");
  throw new (isBad ? Refused : Failed)("not_rendered", `browser ${browser.pid}`);
});

worker.workflow("shop.order", async (flow) => {
  const browsers = new Set<unknown>();
  for (const isBad of [false, true, false]) {
    await flow.run(render, { isBad })
      .catch((error) => browsers.add(/browser \d+/.exec(error.message)![0]));
  }
  const user = await flow.run(load, {});
  await flow.run(greet, { user, at: new Date(0) }, { compensate: { step: greet, args: { user } } });
  return [await flow.workflow(welcome, { users: [user] }),
    await flow.run(post, { channel: user.id }), browsers.size];
});

export function mistakes(flow: Flow, user: User) {
  // @ts-expect-error: a number is not the JSON of a date
  flow.run(greet, { user, at: 1 });
  // @ts-expect-error: fields are missing
  flow.run(greet, { user: { email: "" } });
}
