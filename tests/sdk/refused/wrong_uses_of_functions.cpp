// refused: these arguments are not of the type that the step, function or key takes
// refused: this is a workflow function and no step
// refused: this is a step and no workflow function
// refused: a step function stands in angle brackets: flow.run
// refused: or is a lambda that captures nothing
// refused: a method is Output name
// refused: this is a method of another class
// refused: the error in an expected is
// refused: a member that is read from JSON cannot be const
// refused: cannot be noexcept, because a wait throws
#include <stepd/workflow.hpp>

struct Payment {
  int cents = 0;
  void refund(stepd::Flow&);
  void without_flow();
};
BOOST_DESCRIBE_STRUCT(Payment, (), (cents))
struct Parcel {
  const int grams = 0;
};
BOOST_DESCRIBE_STRUCT(Parcel, (), (grams))

struct ExpectedOfNumber {
  using value_type = void;
  using unexpected_type = int;
  bool has_value();
  int error();
};

Payment charge(stepd::Context&, const Payment&);
Payment order(stepd::Flow&, const Payment&);
void ship(stepd::Context&, const Parcel&);

int use(stepd::Flow& flow) {
  flow.run(charge, Payment{});
  return flow.run<charge>(Parcel{}).cents + flow.run<order>({.cents = 1}).cents +
         flow.workflow<charge>({.cents = 1}).cents;
}

STEPD_PLUGIN("refused", "1", plugin) {
  plugin.workflow("refused.captures", [&plugin](stepd::Flow&) { plugin.defaults("1.4"); });
  plugin.workflow("refused.noexcept", [](stepd::Flow&) noexcept {});
  plugin.step<ship>("refused.ship");
  plugin.step("refused.number", [](stepd::Context&) { return ExpectedOfNumber{}; });
  plugin.instance<Payment>("refused.payment").request<&Payment::without_flow>("one");
  plugin.instance<stepd::Nothing>("refused.nothing").request<&Payment::refund>("other");
}
