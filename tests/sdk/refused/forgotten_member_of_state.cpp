// refused: so an instance would lose a part of its state
#include <stepd/workflow.hpp>

struct Account {
  int balance = 0;
};
BOOST_DESCRIBE_STRUCT(Account, (), (balance))
struct Wallet : Account {
  bool is_frozen = false;
};
BOOST_DESCRIBE_STRUCT(Wallet, (Account), ())

STEPD_PLUGIN("refused", "1", plugin) { plugin.instance<Wallet>("refused.wallet"); }
