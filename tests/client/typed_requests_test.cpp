#include <atomic>
#include <catch2/catch.hpp>
#include <cmath>
#include <stepd/client/client.hpp>
#include <stepd/client/typed.hpp>

#include "tests/client/played_stepd.hpp"

namespace typed_requests {

struct Amount {
  int cents = 0;
};
BOOST_DESCRIBE_STRUCT(Amount, (), (cents))

struct Wallet {
  int balance = 0;
  int limit = 9;
};
BOOST_DESCRIBE_STRUCT(Wallet, (), (balance, limit))

TEST_CASE("a client calls a method and reads a state with their types") {
  namespace client = stepd::client;
  std::atomic<int> asked = 0;
  PlayedStepd stepd([&](const Heard& heard) {
    if (heard.method == "POST") return Said{201, R"({"job":"J-1"})"};
    if (heard.path.starts_with("/v1/sagas")) return Said{200, R"({"saved":{"balance":5,"x":1}})"};
    return ++asked < 2 ? Said{404, R"({"code":"value_not_set"})"} : Said{200, R"({"value":5})"};
  });
  client::Client wallets(stepd.address());
  constexpr client::Method<Amount, int> top_up{"shop.wallet", "top_up"};
  constexpr client::Method<Amount, std::string> mistyped{"shop.wallet", "top_up"};

  CHECK(wallets.call(top_up, "ada", {.cents = 5}, {.id = "r"}) == 5);
  const Wallet wallet = wallets.instance(client::InstanceClass<Wallet>("shop.wallet"), "ada");

  CHECK(stepd.heard().front().path == "/v1/sagas/shop.wallet:send");
  CHECK(stepd.heard().front().body ==
        R"({"id":"r","instance":"ada","key":"top_up","data":{"cents":5}})");
  CHECK((wallet.balance == 5 && wallet.limit == 9));
  CHECK_THROWS_WITH(wallets.reply(mistyped, "r"), Catch::Contains("shop.wallet.top_up"));

  wallets.send("shop.loop", "ada", stepd::EventKey<Amount>("add"), {.cents = 7}, {.id = "e"});
  CHECK(stepd.heard().back().body ==
        R"({"id":"e","instance":"ada","key":"add","data":{"cents":7}})");
  wallets.send_event(stepd::EventKey<int>("count"), 3, {.job = "", .id = "f"});
  CHECK(stepd.heard().back().body == R"({"id":"f","key":"count","data":3})");
  CHECK_THROWS_AS(wallets.send_event(stepd::EventKey<double>("ratio"), NAN), client::Refused);
}

}  // namespace typed_requests
