// Instances as classes with stored state, in C++ and its test kit.
#include <catch2/catch.hpp>
#include <cmath>
#include <optional>
#include <stdexcept>
#include <string>

#include "tests/sdk_workflow/shop.hpp"

namespace workflow_test::classes {

struct Amount {
  int cents = 0;
};
BOOST_DESCRIBE_STRUCT(Amount, (), (cents))

int next_serial() {
  static int serial = 0;
  return ++serial;
}

struct Wallet {
  int balance = 0;
  double rate = 1;
  int serial = next_serial();

  static json::object migrate(json::object stored) {
    if (stored.contains("euros")) stored.emplace("balance", stored.at("euros").as_int64() * 100);
    stored.erase("euros");
    // These balances stand for faults of a migration.
    if (const auto* cents = stored.if_contains("balance")) {
      if (*cents == 13) throw std::runtime_error("it is unlucky");
      if (*cents == 40 || *cents == 80) stored["balance"] = cents->as_int64() * 2;
    }
    return stored;
  }

  int top_up(Flow&, const Amount& amount) { return balance += amount.cents; }
  int buy(Flow& flow, const Amount& amount) {
    flow.send<&Wallet::top_up>(flow.instance(), {.cents = 1}, {.delay = 10min});
    flow.run<Reserve>({.id = std::to_string(serial)});
    balance -= amount.cents;
    if (balance < 0) throw stepd::Refused{"no_funds", "it is too little"};
    return balance;
  }
  void misbehave(Flow& flow) const { current_body()(flow); }
  void inflate(Flow&) { rate = std::nan(""); }
  void reopen(Flow& flow) {
    flow.clear_state();
    balance = 7;
  }
};
BOOST_DESCRIBE_STRUCT(Wallet, (), (balance, rate, serial))

int transfer(Flow& flow, const Amount& amount) {
  const int left = flow.call<&Wallet::buy>(
      "ada", amount, {.compensate = flow.compensating_call<&Wallet::top_up>("ada", amount)});
  flow.call<int>("shop.wallet", "bob", "top_up", amount);
  return left;
}

struct Wallets {
  Wallets() {
    plugin.saga<Reserve>("shop.reserve", &stock);
    plugin.workflow<transfer>("shop.transfer");
    plugin.workflow<order>("shop.order");
    plugin.instance<Wallet>("shop.wallet")
        .request<&Wallet::buy>("buy")
        .request<&Wallet::misbehave>("misbehave")
        .request<&Wallet::inflate>("inflate")
        .request<&Wallet::reopen>("reopen")
        .request<&Wallet::top_up>("top_up")
        .default_value(&Amount::cents, 7);
  }

  WorkflowRun request(const std::string& key, const json::object& stored,
                      const json::object& data = {}) {
    WorkflowRehearsal kit(plugin, "shop.wallet." + key);
    return kit.instance("ada").state("shop.wallet", "ada", stored).run(data);
  }
  static int balance(const WorkflowRun& run, const std::string& name = "ada") {
    return run.state_of<Wallet>("shop.wallet", name).value_or(Wallet{.balance = -1}).balance;
  }

  Names stock;
  stepd::Plugin plugin{"shop", "1"};
};

TEST_CASE_METHOD(Wallets, "I11 I12: a request commits its state and sends, or nothing") {
  const WorkflowRun bought = request("buy", {{"balance", 500}}, {{"cents", 200}});
  const WorkflowRun refused = request("buy", {{"balance", 500}}, {{"cents", 900}});

  CHECK(bought.ending.output == "300");
  CHECK(balance(bought) == 300);
  CHECK(bought.operations.size() == 1);
  CHECK(bought.sent == std::vector{json::parse(R"({"function": "shop.wallet", "instance": "ada",
      "key": "top_up", "data": {"cents": 1}, "delay": "10m"})")
                                       .as_object()});
  CHECK(refused.ending.code == "no_funds");
  CHECK(balance(refused) == 500);
  CHECK(refused.compensated == Names{"shop.reserve#1"});
  CHECK(refused.sent.empty());
  CHECK(request("buy", {}, {{"cents", "many"}}).ending.code == "bad_arguments");
}

TEST_CASE_METHOD(Wallets, "I15: a state is migrated, and never read or written with a loss") {
  CHECK(balance(request("top_up", {{"euros", 2}})) == 207);
  CHECK_THROWS_WITH(request("top_up", {{"bonus", 2}}),
                    Contains("workflow_changed") && Contains("/bonus") && Contains("migrate"));
  CHECK_THROWS_WITH(request("top_up", {{"balance", "2"}}), Contains("/balance"));
  CHECK_THROWS_WITH(request("inflate", {}), Contains("bad_state") && Contains("/rate"));
  CHECK_THROWS_WITH(request("top_up", {{"balance", 13}}), Contains("migrate has failed: it is"));
  CHECK_THROWS_WITH(request("top_up", {{"balance", 33}}), Contains("migrate changes"));
  CHECK_THROWS_WITH(request("inflate", {{"balance", 40}}), Contains("migrate changes"));
  CHECK_THROWS_WITH(request("reopen", {}), Contains("after flow.clear_state"));
}

TEST_CASE_METHOD(Wallets, "I11: a method may clear its state, but not reply or commit or call") {
  const auto method = [&](const std::function<void(Flow&)>& body) {
    current_body() = [&](Flow& flow) {
      body(flow);
      return json::value();
    };
    return request("misbehave", {{"balance", 5}});
  };
  const auto refusal = Contains("cannot be used in a method");

  CHECK(method([](Flow& flow) { flow.clear_state(); }).states.empty());
  CHECK_THROWS_WITH(method([](Flow& flow) { flow.reply("id", 1); }), refusal);
  CHECK_THROWS_WITH(method([](Flow& flow) { flow.commit(); }), refusal);
  CHECK_THROWS_WITH(method([](Flow& flow) { flow.continue_as_new(); }), refusal);
  CHECK_THROWS_WITH(method([](Flow& flow) { flow.call<&Wallet::inflate>("bob"); }), refusal);
  CHECK_THROWS_WITH(method([](Flow& flow) { flow.workflow<transfer>(); }),
                    Contains("below a method"));
}

TEST_CASE_METHOD(Wallets, "I13: a function calls methods, and compensates with another request") {
  WorkflowRehearsal kit(plugin, "shop.transfer");
  kit.state("shop.wallet", "ada", Wallet{.balance = 500});

  const WorkflowRun run = kit.run(Amount{200});

  CHECK(run.ending.output == "300");
  CHECK(balance(run, "bob") == 200);
  CHECK(kit.run(Amount{900}).ending.code == "no_funds");
  CHECK(kit.rollbacks(Amount{200},
                      [](const WorkflowRun& failed) {
                        CHECK(balance(failed) == 500);
                        CHECK(balance(failed, "bob") == -1);
                      })
            .size() == 3);
}

TEST_CASE_METHOD(Wallets, "I10: a function can neither start a method nor delay a send") {
  WorkflowRehearsal kit(plugin, "shop.order");

  current_body() = [](Flow& flow) { return flow.workflow("shop.wallet.top_up"); };
  CHECK(kit.run().ending.code == "not_an_instance");
  current_body() = [](Flow& flow) {
    return json::value(flow.send<&Wallet::top_up>("ada", {}, {.delay = 1s}));
  };
  CHECK_THROWS_WITH(kit.run(), Contains("only a method"));
}

}  // namespace workflow_test::classes
