// refused: the description of this struct does not name each of its bases and members once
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
