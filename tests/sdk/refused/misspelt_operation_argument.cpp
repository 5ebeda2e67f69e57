// refused: no matching function for call to
// compiled with: -fmax-errors=1
#include <stepd/workflow.hpp>

struct Payment {
  int cents = 0;
};
BOOST_DESCRIBE_STRUCT(Payment, (), (cents))

void charge(stepd::Context&, const Payment&) {}
void order(stepd::Flow& flow) { flow.run<charge>({.cnets = 100}); }
