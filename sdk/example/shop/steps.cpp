// shop.pay takes the money for an order, and gives it back when the order is given up.
#include <memory>
#include <optional>
#include <stdexcept>
#include <stepd/plugin.hpp>
#include <stepd/sqlite_barrier.hpp>
#include <string>

struct Settings {
  std::string till;
};
BOOST_DESCRIBE_STRUCT(Settings, (), (till))

struct Payment {
  std::string order;
  int cents = 0;
  std::string card;
};
BOOST_DESCRIBE_STRUCT(Payment, (), (order, cents, card))

struct Receipt {
  std::string order;
  int cents = 0;
};
BOOST_DESCRIBE_STRUCT(Receipt, (), (order, cents))

/// A file stands for the bank. The receipt lies in the barrier's own row, which is there once
/// however often the step is called; what else is to be written goes into the barrier's body.
class Pay : public stepd::SagaStep<Payment, Receipt> {
 public:
  explicit Pay(const std::shared_ptr<Settings>& settings) {
    sqlite3* file = nullptr;
    const int result = sqlite3_open(settings->till.c_str(), &file);
    till_.reset(file);
    if (result != SQLITE_OK) throw std::runtime_error("cannot open " + settings->till);
    sqlite3_busy_timeout(file, 5000);
  }

  Receipt execute(stepd::Context& context, const Payment& payment) {
    if (payment.card == "declined") throw stepd::Refused{"card_declined", "the bank says no"};
    stepd::SqliteBarrier barrier(*till_, context);
    return barrier.execute([&] { return Receipt{payment.order, payment.cents}; });
  }

  void compensate(stepd::Context& context, const Payment&, const std::optional<Receipt>&) {
    stepd::SqliteBarrier barrier(*till_, context);
    barrier.compensate([] {});
  }

 private:
  struct Close {
    void operator()(sqlite3* file) const { sqlite3_close(file); }
  };
  std::unique_ptr<sqlite3, Close> till_;
};

STEPD_PLUGIN("example.shop", "1.0.0", plugin) {
  const auto settings = std::make_shared<Settings>();
  plugin.on_init<Settings>([settings](const Settings& given) { *settings = given; });
  plugin.saga<Pay>("shop.pay", settings);
}
