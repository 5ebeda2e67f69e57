#include <chrono>
#include <optional>
#include <stepd/messages.hpp>
#include <string>

#include "plugins/orders/messages.hpp"
#include "plugins/orders/payouts.hpp"

/// An order that is paid and packed by others: the saga publishes what it wants, a consumer does
/// the work outside, and answers with a message.
namespace orders {

struct Order {
  std::string article;
  std::optional<std::string> receipt;     // it is paid
  std::optional<std::string> called_off;  // why
};
BOOST_DESCRIBE_STRUCT(Order, (), (article, receipt, called_off))
using Saga = stepd::SagaCall<Order>;

/// The money may be on its way: the saga waits for it, or for the news that there is none.
void call_off(Saga& saga, const std::string& reason) {
  if (!saga.state.receipt && !saga.state.called_off) saga.state.called_off = reason;
}

void end_cancelled(Saga& saga, const std::string& reason) {
  saga.publish(Cancelled{saga.state.called_off.value_or(reason)});
  saga.complete();
}

void place(Saga& saga, const PlaceOrder& order) {
  saga.state.article = order.article;
  saga.publish(TakePayment{order.cents});
  saga.timeout("unpaid", std::chrono::minutes(15));
}

void go_on_when_paid(Saga& saga, const Paid& paid) {
  if (saga.state.receipt) return;  // it was told twice
  saga.state.receipt = paid.receipt;
  saga.cancel_timeout("unpaid");
  if (saga.state.called_off) {
    saga.publish(GiveBack{paid.receipt});
  } else {
    saga.publish(Pack{saga.state.article});
  }
}

void give_back_when_not_packed(Saga& saga, const stepd::Fault<Pack>& fault) {
  if (saga.state.called_off) return;
  saga.state.called_off = fault.error_message;
  saga.publish(GiveBack{saga.state.receipt.value()});
}

void describe_saga(stepd::Plugin& plugin) {
  plugin.message_saga<Order>("orders.order")
      .title("An order")
      .description("Paid, packed and completed, or called off and the money given back.")
      .initiated_by<PlaceOrder>(place)
      .orchestrates<CancelOrder>(
          [](Saga& saga, const CancelOrder& wish) { call_off(saga, wish.reason); })
      .on_timeout("unpaid", [](Saga& saga) { call_off(saga, "it was not paid in time"); })
      .orchestrates<Paid>(go_on_when_paid)
      .faults<TakePayment>([](Saga& saga, const stepd::Fault<TakePayment>& fault) {
        if (!saga.state.receipt) end_cancelled(saga, fault.error_message);
      })
      .orchestrates<Packed>([](Saga& saga, const Packed& packed) {
        if (saga.state.called_off) return;
        saga.publish(Completed{packed.parcel});
        saga.complete();
      })
      .faults<Pack>(give_back_when_not_packed)
      .orchestrates<GivenBack>([](Saga& saga, const GivenBack&) { end_cancelled(saga, ""); });
}

/// Each of these would ask a service, by the idempotency key: then the money moves once, however
/// often the consumer is called.
void describe_consumers(stepd::Plugin& plugin) {
  plugin.consumer<TakePayment>(
      "orders.cashier", [](stepd::Context& context, const TakePayment& wanted) {
        if (wanted.cents <= 0) throw stepd::Refused{"bad_amount", "there is nothing to pay"};
        context.publish(Paid{"paid under " + std::string(context.idempotency_key())});
      });
  plugin.consumer<GiveBack>("orders.refund", [](stepd::Context& context, const GiveBack& payment) {
    context.info("given back", {{"receipt", payment.receipt}});
    context.publish(GivenBack{});
  });
  plugin.consumer<Pack>("orders.packer", [](stepd::Context& context, const Pack& wanted) {
    if (wanted.article.empty()) throw stepd::Refused{"no_article", "there is nothing to pack"};
    context.publish(Packed{"a parcel with a " + wanted.article});
  });
}

}  // namespace orders

STEPD_PLUGIN("orders", "1.0.7", plugin) {
  orders::describe_saga(plugin);
  orders::describe_consumers(plugin);
  orders::describe_payouts(plugin);
}
