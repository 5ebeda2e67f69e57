// The workflow of order.yaml as a function.
#include <chrono>
#include <optional>
#include <stepd/workflow.hpp>
#include <string>
#include <vector>

namespace {

struct Line {
  std::string sku;
};
BOOST_DESCRIBE_STRUCT(Line, (), (sku))

struct Order {
  std::string account;
  int total = 0;
  std::vector<Line> lines;
  std::optional<std::string> card;
};
BOOST_DESCRIBE_STRUCT(Order, (), (account, total, lines, card))

struct Approval {
  bool ok = false;
};
BOOST_DESCRIBE_STRUCT(Approval, (), (ok))

struct Payment {
  std::string method;
};
BOOST_DESCRIBE_STRUCT(Payment, (), (method))

struct Parcel {
  std::string status;
};
BOOST_DESCRIBE_STRUCT(Parcel, (), (status))

struct Fulfilled {
  std::string paid_by;
};
BOOST_DESCRIBE_STRUCT(Fulfilled, (), (paid_by))

Payment pay(stepd::Flow& flow, const Order& order) {
  if (order.card) {
    try {
      return flow.run<Payment>("payment.charge", {{"card", *order.card}});
    } catch (const stepd::StepFailed& error) {
      if (error.code != "declined") throw;
    }
  }
  return flow.run<Payment>("payment.invoice", {{"account", order.account}});
}

Fulfilled fulfil(stepd::Flow& flow, const Order& order) {
  if (order.total > 10000) {
    const auto approval =
        flow.event<Approval>("approval/" + std::string(flow.job_id()), std::chrono::days(3));
    if (!approval) throw stepd::Refused{"timed_out", "nobody approved the order"};
    if (!approval->data.ok) throw stepd::Refused{"rejected", "the order was rejected"};
  }
  std::vector<stepd::Operation<boost::json::value>> reservations;
  reservations.reserve(order.lines.size());
  for (const Line& line : order.lines) reservations.push_back(flow.start("stock.reserve", line));
  flow.all(reservations);
  const Payment payment = pay(flow, order);
  for (int poll = 0; poll < 100; ++poll) {
    const auto parcel =
        flow.run<Parcel>("carrier.status", {{"account", order.account}, {"poll", poll}});
    if (parcel.status == "sent") return {payment.method};
    flow.sleep(std::chrono::seconds(1));
  }
  throw stepd::Refused{"not_sent", "the carrier has not sent the parcel"};
}

}  // namespace

STEPD_PLUGIN("fulfil", "1.0.0", plugin) { plugin.workflow<fulfil>("shop.fulfil"); }
