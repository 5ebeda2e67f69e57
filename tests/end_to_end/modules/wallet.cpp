// The wallet of wallet_app.py in C++.
#include <filesystem>
#include <fstream>
#include <optional>
#include <stdexcept>
#include <stepd/workflow.hpp>
#include <string>

namespace {

struct Purchase {
  std::string ledger;
  std::string item;
};
BOOST_DESCRIBE_STRUCT(Purchase, (), (ledger, item))

struct Balance {
  int balance = 0;
};
BOOST_DESCRIBE_STRUCT(Balance, (), (balance))

struct Charge : stepd::SagaStep<Purchase> {
  static void execute(stepd::Context& call, const Purchase& purchase) {
    if (std::filesystem::exists(purchase.ledger + '.' + purchase.item)) {
      throw stepd::Refused{"declined", purchase.item + " is declined"};
    }
    std::ofstream(purchase.ledger, std::ios::app)
        << "charge " << purchase.item << ' ' << call.idempotency_key() << '\n';
  }
  static void compensate(stepd::Context&, const Purchase& purchase,
                         const std::optional<stepd::Nothing>&) {
    std::ofstream(purchase.ledger, std::ios::app) << "refund " << purchase.item << '\n';
  }
};

int wallet(stepd::Flow& flow, const Balance& start) {
  int balance = start.balance;
  while (!flow.should_continue()) {
    const auto event = flow.event("request");
    const std::string action(event.data.at("do").as_string());
    const std::string ledger(event.data.at("ledger").as_string());
    if (action == "close") return balance;
    if (action == "hand_over") break;
    try {
      flow.run<Charge>({ledger, event.id});
    } catch (const stepd::StepFailed& error) {
      flow.reply_error(event, error);
      continue;
    }
    if (action == "twice") flow.run<Charge>({ledger, event.id + "-2"});
    if (action == "hang") flow.event("go");
    flow.reply(event, ++balance);
    flow.commit();
    if (action == "fail") {
      flow.reply("uncommitted", balance);
      throw stepd::Refused{"closed", "the wallet is closed"};
    }
    if (action == "bug") throw std::runtime_error("a bug");
  }
  flow.continue_as_new(Balance{balance});
}

}  // namespace

STEPD_PLUGIN("wallet", "1.0.0", plugin) {
  plugin.saga<Charge>("wallet.charge");
  plugin.workflow<wallet>("wallet.wallet").default_value(&Balance::balance, 0);
}
