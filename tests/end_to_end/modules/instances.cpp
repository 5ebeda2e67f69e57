// The classes and loops of tests/clients/instance_classes.py. The test makes further builds by
// changing the version in the binary.
#include <chrono>
#include <stepd/workflow.hpp>
#include <string>
#include <vector>

using namespace std::chrono_literals;

namespace {

constexpr int fee = 30;

int version() { return std::string("9.67.1").back() - '0'; }

struct Amount {
  int cents = 0;
};
BOOST_DESCRIBE_STRUCT(Amount, (), (cents))

struct Purchase {
  std::string item;
  int cents = 0;
};
BOOST_DESCRIBE_STRUCT(Purchase, (), (item, cents))

struct Promise {
  int cents = 0;
  int millis = 0;
};
BOOST_DESCRIBE_STRUCT(Promise, (), (cents, millis))

struct Order {
  std::string wallet;
  int cents = 0;
};
BOOST_DESCRIBE_STRUCT(Order, (), (wallet, cents))

struct Receipt {
  std::string item;
  int balance = 0;
};
BOOST_DESCRIBE_STRUCT(Receipt, (), (item, balance))

struct Balance {
  int balance = 0;
};
BOOST_DESCRIBE_STRUCT(Balance, (), (balance))

void call(stepd::Flow& flow, const std::string& name) { flow.run("api.call", {{"name", name}}); }

struct Wallet {
  int balance = 0;
  std::vector<std::string> items;

  int top_up(stepd::Flow&, const Amount& amount) { return balance += amount.cents; }

  Receipt buy(stepd::Flow& flow, const Purchase& purchase) {
    balance -= purchase.cents;
    items.push_back(purchase.item);
    flow.send<&Wallet::top_up>("till", {purchase.cents});
    call(flow, purchase.item);
    if (balance < 0) throw stepd::Refused{"no_funds", std::string(flow.instance()) + " cannot pay"};
    return {purchase.item, balance};
  }

  // NOLINTNEXTLINE(readability-convert-member-functions-to-static): A request needs a method.
  void promise(stepd::Flow& flow, const Promise& promise) {
    flow.send<&Wallet::top_up>(flow.instance(), {promise.cents}, {.delay = promise.millis * 1ms});
  }

  int close(stepd::Flow& flow) const {
    flow.clear_state();
    return balance;
  }
};
BOOST_DESCRIBE_STRUCT(Wallet, (), (balance, items))

int order(stepd::Flow& flow, const Order& wanted) {
  const Receipt receipt = flow.call<&Wallet::buy>(
      wanted.wallet, {"lamp", wanted.cents},
      {.compensate = flow.compensating_call<&Wallet::top_up>(wanted.wallet, {wanted.cents})});
  call(flow, "ship");
  return receipt.balance;
}

struct FirstCard {
  int cents = 0;

  int add(stepd::Flow&, const Amount& amount) { return cents += amount.cents; }
};
BOOST_DESCRIBE_STRUCT(FirstCard, (), (cents))

struct SecondCard {
  int cents = 0;
  int visits = 0;

  int add(stepd::Flow&, const Amount& amount) { return cents += amount.cents - fee; }
  int visit(stepd::Flow&) { return ++visits; }
};
BOOST_DESCRIBE_STRUCT(SecondCard, (), (cents, visits))

struct RenamedCard {
  int total = 0;
  int visits = 0;

  int add(stepd::Flow&, const Amount& amount) { return total += amount.cents - fee; }

  static boost::json::object migrate(boost::json::object stored) {
    if (version() == 4 && stored.contains("cents")) {
      stored.emplace("total", stored.at("cents").to_number<int>());
      stored.erase("cents");
    }
    return stored;
  }
};
BOOST_DESCRIBE_STRUCT(RenamedCard, (), (total, visits))

void loop(stepd::Flow& flow, const Balance& start) {
  std::vector<std::string> keys{"top_up", "buy"};
  if (version() >= 2) keys.emplace_back("refund");
  int balance = start.balance;
  while (!flow.should_continue()) {
    const auto event = flow.any_event(keys);
    const int cents = event.data_as<Amount>().cents;
    if (event.key == "buy") {
      call(flow, "pay" + std::to_string(cents));
      balance -= cents;
    } else {
      balance += cents - (version() >= 3 ? fee : 0);
    }
    flow.reply(event, balance);
  }
  flow.continue_as_new(Balance{balance});
}

void batches(stepd::Flow& flow, const Balance& start) {
  int balance = start.balance;
  while (!flow.should_continue()) {
    for (const auto& event : flow.events({"top_up"}, {.limit = 3, .linger = 1h})) {
      flow.reply(event, balance += event.data_as<Amount>().cents);
    }
  }
  flow.continue_as_new(Balance{balance});
}

}  // namespace

STEPD_PLUGIN("instances", "9.67.1", plugin) {
  plugin.instance<Wallet>("shop.wallet")
      .request<&Wallet::top_up>("top_up")
      .request<&Wallet::buy>("buy")
      .request<&Wallet::promise>("promise")
      .request<&Wallet::close>("close");
  if (version() == 1) {
    plugin.instance<FirstCard>("shop.card").request<&FirstCard::add>("add");
  } else if (version() == 2) {
    plugin.instance<SecondCard>("shop.card")
        .request<&SecondCard::add>("add")
        .request<&SecondCard::visit>("visit");
  } else {
    plugin.instance<RenamedCard>("shop.card").request<&RenamedCard::add>("add");
  }
  plugin.workflow<order>("shop.order");
  plugin.workflow<loop>("shop.loop").default_value(&Balance::balance, 0);
  plugin.workflow<batches>("shop.batches").default_value(&Balance::balance, 0);
}
