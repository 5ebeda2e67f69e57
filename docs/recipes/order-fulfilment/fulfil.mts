// The workflow of order.yaml as a function.
import { type Flow, Refused, StepFailed, Worker } from "stepd/worker";

type Order = { account: string; total: number; lines: { sku: string }[]; card?: string };
type Payment = { method: string };

const worker = new Worker();
export default worker;

async function pay(flow: Flow, { account, card }: Order): Promise<Payment> {
  if (card !== undefined) {
    try {
      return await flow.run<Payment>("payment.charge", { card });
    } catch (error) {
      if (!(error instanceof StepFailed && error.code === "declined")) throw error;
    }
  }
  return flow.run<Payment>("payment.invoice", { account });
}

worker.workflow("shop.fulfil", async (flow, order: Order) => {
  const { account, total, lines } = order;
  if (total > 10000) {
    const approval = await flow.event<{ ok: boolean }>(`approval/${flow.firstJob}`, "3d");
    if (!approval?.data.ok) throw new Refused(approval ? "rejected" : "timed_out");
  }
  await Promise.all(lines.map(({ sku }) => flow.run("stock.reserve", { sku })));
  const payment = await pay(flow, order);
  for (let poll = 0; poll < 100; poll++) {
    const parcel = await flow.run<{ status: string }>("carrier.status", { account, poll });
    if (parcel.status === "sent") return { paid_by: payment.method };
    await flow.sleep("1s");
  }
  throw new Refused("not_sent");
});
