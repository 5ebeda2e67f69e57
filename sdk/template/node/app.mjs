// An order as a saga: if a step fails for good, stepd undoes the steps before it.
import { Refused, Worker } from "stepd/worker";

export const worker = new Worker();

const charge = worker.define("my_app.charge", {
  // A step may be called again after a crash, so give its key to the payment service.
  execute({ item }, call) {
    call.log.info(`charged for ${item} with the key ${call.idempotencyKey}`);
    return `receipt for ${item}`;
  },
  // It is also called if the charge may have failed, and must then succeed.
  compensate({ item }, call) {
    call.log.info(`refunded the charge with the key ${call.executeKey} for ${item}`);
  },
});

// Refused is permanent. After any other exception, stepd retries the step.
const ship = worker.define("my_app.ship", ({ item }, call) => {
  if (item === "unicorn") throw new Refused("sold_out", `there is no ${item} left`);
  call.log.info(`shipped ${item}`);
});

export const order = worker.workflow("my_app.order", async (flow, { item }) => {
  const receipt = await flow.run(charge, { item });
  await flow.run(ship, { item });
  return receipt;
});
