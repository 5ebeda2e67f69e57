// The workflow functions of cpp_functions_test.py. The test makes further builds by changing the
// last digit of the version.
#include <fstream>
#include <optional>
#include <set>
#include <stepd/workflow.hpp>
#include <string>

#define STEPD_TEST_CHECKOUT_VERSION "9.77.1"

using namespace std::chrono_literals;

struct Order {
  std::string ledger;  // The steps append their actions to this file.
  std::string item;
};
BOOST_DESCRIBE_STRUCT(Order, (), (ledger, item))

namespace {

int build() {
  static const volatile char version[] = STEPD_TEST_CHECKOUT_VERSION;
  return version[5] - '0';
}

void write(const Order& order, const std::string& action) {
  std::ofstream(order.ledger, std::ios::app) << action + " " + order.item + "\n";
}

struct Reserve : stepd::SagaStep<Order, std::string> {
  static std::string execute(stepd::Context&, const Order& order) {
    if (order.item == "rare") throw stepd::Refused{"sold_out", "none is left", {{"left", 0}}};
    write(order, "reserve");
    return "r-" + order.item;
  }
  static void compensate(stepd::Context&, const Order& order, const std::optional<std::string>&) {
    write(order, "release");
  }
};

void charge(stepd::Context&, const Order& order) { write(order, "charge"); }
void refund(stepd::Context&, const Order& order) { write(order, "refund"); }
void ship(stepd::Context&, const Order& order) {
  if (order.item == "piano") throw stepd::Refused{"too_heavy", "no carrier takes it"};
  if (order.item == "letter") throw stepd::Failed{"no_answer", "the carrier does not answer"};
  write(order, "ship");
}

std::string pack(stepd::Flow& flow, const Order& order) {
  return flow.run<Reserve>({order.ledger, "box"});
}

std::string order(stepd::Flow& flow, const Order& wanted) {
  flow.info("order taken", {{"item", wanted.item}});
  std::string reservation = flow.run<Reserve>(wanted);
  flow.workflow<pack>(wanted);
  flow.run<charge>(wanted, {.retry = {.attempts_max = 2},
                            .timeout = 1min,
                            .compensate = flow.compensation<refund>(wanted)});
  flow.run<ship>(wanted);
  return reservation;
}

/// Uses the operations that `order` does not.
boost::json::object extras(stepd::Flow& flow, const Order& wanted) {
  boost::json::object seen{{"uuid", flow.uuid()}};
  try {
    flow.run<Reserve>({wanted.ledger, "rare"});
  } catch (const stepd::StepFailed& error) {
    seen["caught"] = {error.operation, error.code, error.details};
  }
  const auto early = flow.start<Reserve>({wanted.ledger, "early"});
  early.get();
  const auto late = flow.start<Reserve>({wanted.ledger, "late"});
  flow.all(late, flow.start_sleep(1ms));
  seen["winner"] = flow.first(late, flow.start_sleep(1h), early).index();
  seen["timed_out"] = !flow.event("never", 1ms);
  seen["message"] = flow.publish("checkout.done", {{"$ref", "/data"}}, {.id = "done-1"});
  seen["packed"] = flow.workflow<std::string>("packing", wanted);
  flow.run<charge>({wanted.ledger, flow.secret("card")});
  return seen;
}

/// Build 2 adds a step without a patch, and build 3 adds it with one.
std::string approval(stepd::Flow& flow, const Order& wanted) {
  if (build() == 2 || (build() == 3 && flow.patched("charge"))) flow.run<charge>(wanted);
  flow.run<Reserve>(wanted);
  return flow.event<std::string>("approve/" + wanted.item).data;
}

/// Later builds have another timeout, and correct the item "typo".
std::string reworded(stepd::Flow& flow, const Order& wanted) {
  flow.set("stage", "open");
  flow.run<Reserve>({wanted.ledger, wanted.item == "typo" && build() > 1 ? "fixed" : wanted.item});
  const auto event = flow.event<std::string>("approve/" + wanted.item, build() * 24h);
  flow.unset("stage");
  flow.sleep(1ms);
  return event ? event->data : "";
}

/// Only build 1 has these bugs.
void buggy(stepd::Flow& flow, const Order& wanted) {
  flow.run<Reserve>(wanted, {.id = "reserve"});
  if (build() != 1) return;
  if (wanted.item == "twice") flow.sleep(1ms, {.id = "reserve"});
  if (wanted.item == "unknown") flow.run("nobody.offers");
  const auto now = std::chrono::steady_clock::now().time_since_epoch().count();
  if (wanted.item == "clock") flow.run<charge>({wanted.ledger, std::to_string(now)});
  while (wanted.item == "endless") static_cast<void>(flow.start_sleep(1h));
  throw std::out_of_range("no such shelf");
}

std::string identify(stepd::Context& context, const boost::json::object&) {
  return std::string(context.facts().outermost_job_id());
}

/// It cancels a queued step, one that starts in the same turn, and a running timer.
std::string batch(stepd::Flow& flow, const Order& wanted) {
  const auto reserved = flow.start<Reserve>(wanted);
  std::vector<stepd::Operation<std::string>> parts;
  parts.reserve(1002);
  for (int part = 0; part < 1002; ++part) parts.push_back(flow.start<identify>());
  parts.back().cancel();
  parts.pop_back();
  flow.all(parts);
  reserved.get();
  if (reserved.cancel()) throw std::logic_error("it has cancelled a result");
  const auto timer = flow.start_sleep(1h);
  const auto unused = flow.start<Reserve>({wanted.ledger, "unused"});
  unused.cancel();
  const auto event = flow.event<std::string>("approve/" + wanted.item);
  timer.cancel();
  return event.data;
}

struct Basket {
  std::optional<int> fee = 4 + build();
};
BOOST_DESCRIBE_STRUCT(Basket, (), (fee))
struct OldParcel {
  std::set<int> items{1, 2, 3};
};
BOOST_DESCRIBE_STRUCT(OldParcel, (), (items))
struct NewParcel {
  std::set<int, std::greater<>> items{1, 2, 3};
  bool is_insured = false;
};
BOOST_DESCRIBE_STRUCT(NewParcel, (), (items, is_insured))

/// Build 2 has another default, a new field and another order of a set.
boost::json::value parcel(stepd::Flow& flow, const Basket& basket) {
  const auto job = build() == 1 ? flow.run("checkout.identify", OldParcel{})
                                : flow.run("checkout.identify", NewParcel{});
  flow.event("approve/parcel");
  return {job, basket.fee.value_or(0), build()};
}

/// Build 2 lacks the patch, as after a revert.
int deposit(stepd::Flow& flow) {
  const int cents = build() == 1 && flow.patched("deposit") ? 55 : 50;
  flow.event("approve/deposit");
  return cents;
}

/// Only build 1 fails, in its second operation.
std::string agent(stepd::Flow& flow, const Order& wanted) {
  const std::string thought = flow.uuid() + std::string(flow.job_id());
  flow.set("thought", thought);
  flow.run<charge>({wanted.ledger, thought});
  flow.run<ship>({wanted.ledger, build() == 1 ? "piano" : "book"});
  return flow.submit<pack>(wanted, {{"priority", 1}});
}

/// Lets a timer win over a step in doubt.
void careless(stepd::Flow& flow, const Order& wanted) {
  const auto shipping = flow.start<ship>(wanted);
  try {
    shipping.get();
  } catch (const stepd::StepInDoubt&) {
    flow.first(shipping, flow.start_event("never", 1ms));
  }
}

/// Waits for the verdict beside other operations, of which the last fails in build 1.
std::string review(stepd::Flow& flow, const Order& wanted) {
  const auto verdict = flow.start_event<std::string>("verdict");
  if (wanted.item == "loses") {
    const auto later = flow.start_event<std::string>("later");
    std::string data = later.get().data;
    flow.first(verdict, later);
    return data;
  }
  flow.sleep(1ms);
  flow.run<charge>({wanted.ledger, flow.uuid()});
  if (wanted.item == "returns") return {};
  if (wanted.item == "reads") verdict.get();
  return std::get<0>(
             flow.all(verdict, flow.start<ship>({wanted.ledger, build() == 1 ? "piano" : "book"})))
      .data;
}

struct Zone {
  std::string zone;
};
BOOST_DESCRIBE_STRUCT(Zone, (), (zone))
struct Region {
  std::string region;
};
BOOST_DESCRIBE_STRUCT(Region, (), (region))
std::string create_in_zone(stepd::Context&, const Zone& server) { return server.zone; }
std::string create_in_region(stepd::Context&, const Region& server) { return server.region; }

/// Its step's argument is renamed in build 2 with a migration, and in build 3 without one.
std::string provision(stepd::Flow& flow, const Order& wanted) {
  const boost::json::object server{{build() == 1 ? "zone" : "region", "north"}};
  flow.run("checkout.create", server);
  const auto event = flow.event<std::string>("approve/" + wanted.item, 24h);
  flow.run("checkout.create", server);
  return event ? event->data : "";
}

/// Each job of an instance answers one event, so a second one is left to its successor.
void cart(stepd::Flow& flow) {
  const auto added = flow.event("add");
  flow.reply(added, {{"instance", flow.instance()}, {"job", flow.job_id()}, {"data", added.data}});
  flow.event("close");
}

}  // namespace

STEPD_PLUGIN("checkout", STEPD_TEST_CHECKOUT_VERSION, plugin) {
  plugin.saga<Reserve>("checkout.reserve");
  plugin.step<charge>("checkout.charge");
  plugin.step<refund>("checkout.refund");
  plugin.step<ship>("checkout.ship");
  plugin.step<identify>("checkout.identify");
  const auto renamed = [](std::uint32_t, const boost::json::object& old) {
    return boost::json::object{{"region", old.at("zone")}};
  };
  if (build() == 1) plugin.step<create_in_zone>("checkout.create");
  if (build() == 2) plugin.step<create_in_region>("checkout.create").version(2, 1).migrate(renamed);
  if (build() >= 3) plugin.step<create_in_region>("checkout.create");
  plugin.workflow<provision>("checkout.provision");
  plugin.workflow<batch>("checkout.batch");
  plugin.workflow<cart>("checkout.cart");
  plugin.workflow<parcel>("checkout.parcel");
  plugin.workflow<deposit>("checkout.deposit");
  plugin.workflow<agent>("checkout.agent");
  plugin.workflow<careless>("checkout.careless");
  plugin.workflow<review>("checkout.review");
  plugin.workflow<pack>("checkout.pack");
  plugin.workflow<order>("checkout.order");
  plugin.workflow<extras>("checkout.extras");
  plugin.workflow<approval>("checkout.approval");
  plugin.workflow<reworded>("checkout.reworded");
  plugin.workflow<buggy>("checkout.buggy").retry({.initial = 100ms, .max = 500ms});
}
