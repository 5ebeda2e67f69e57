// Message sagas whose instances are found by fields of their messages, and a step whose
// compensation publishes.
#include <optional>
#include <stepd/messages.hpp>
#include <string>

struct Opened {
  int cart = 0;
  std::string email;
};
STEPD_MESSAGE(Opened, "carts.opened", cart, email)
struct Paid {
  int cart = 0;
};
STEPD_MESSAGE(Paid, "carts.paid", cart)
struct Bounced {
  std::string email;
};
STEPD_MESSAGE(Bounced, "carts.bounced", email)

struct Cart {
  std::string email;
  int payments = 0;
  int bounces = 0;
};
BOOST_DESCRIBE_STRUCT(Cart, (), (email, payments, bounces))
using Saga = stepd::SagaCall<Cart>;

struct TabOpened {
  double table = 0;
};
STEPD_MESSAGE(TabOpened, "tabs.opened", table)
struct TabNamed {};
STEPD_MESSAGE(TabNamed, "tabs.named")
struct Served {
  double table = 0;
};
STEPD_MESSAGE(Served, "tabs.served", table)
struct Rung {
  double table = 0;
};
STEPD_MESSAGE(Rung, "tabs.rung", table)

struct Tab {
  double table = 0;
  int served = 0;
  int rung = 0;
};
BOOST_DESCRIBE_STRUCT(Tab, (), (table, served, rung))
using TabSaga = stepd::SagaCall<Tab>;

struct Released {};
STEPD_MESSAGE(Released, "carts.released")

class Reserve : public stepd::SagaStep<Released> {
 public:
  void execute(stepd::Context&, const Released&) {}
  void compensate(stepd::Context& context, const Released& released,
                  const std::optional<stepd::Nothing>&) {
    context.publish(released);
  }
};

STEPD_PLUGIN("carts", "1.0.0", plugin) {
  plugin.message_saga<Cart>("carts.cart")
      .initiated_by<Opened>(
          &Opened::cart, [](Saga& saga, const Opened& opened) { saga.state.email = opened.email; })
      .orchestrates<Paid>(&Paid::cart, [](Saga& saga, const Paid&) { ++saga.state.payments; })
      .observes<Bounced>(&Bounced::email, &Cart::email,
                         [](Saga& saga, const Bounced&) { ++saga.state.bounces; });
  plugin.message_saga<Tab>("carts.tab")
      .initiated_by<TabOpened>(
          &TabOpened::table,
          [](TabSaga& saga, const TabOpened& opened) { saga.state.table = opened.table; })
      .initiated_by<TabNamed>([](TabSaga&, const TabNamed&) {})
      .orchestrates<Served>(&Served::table,
                            [](TabSaga& saga, const Served&) { ++saga.state.served; })
      .observes<Rung>(&Rung::table, &Tab::table,
                      [](TabSaga& saga, const Rung&) { ++saga.state.rung; });
  plugin.saga<Reserve>("carts.reserve");
}
