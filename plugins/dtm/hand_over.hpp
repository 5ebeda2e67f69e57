#pragma once

#include <boost/describe.hpp>
#include <memory>
#include <optional>
#include <stepd/plugin.hpp>
#include <string>
#include <vector>

#include "plugins/dtm/settings.hpp"

/// The other way round: a DTM server runs a saga whose branches are steps of stepd's.
namespace dtm {

/// Owned by the plugin's description and by the object of each call.
using SharedSettings = std::shared_ptr<Settings>;

struct HandedStep {
  std::string step;  // a step type
  stepd::JsonText args;
};
BOOST_DESCRIBE_STRUCT(HandedStep, (), (step, args))

struct HandedSaga {
  std::vector<HandedStep> steps;  // one after the other
};
BOOST_DESCRIBE_STRUCT(HandedSaga, (), (steps))

struct HandedOver {
  std::string gid;  // that the server knows it by
};
BOOST_DESCRIBE_STRUCT(HandedOver, (), (gid))

/// Succeeds when the server has seen all of it through, and is refused when it has undone it.
class HandOver : public stepd::SagaStep<HandedSaga, HandedOver> {
 public:
  explicit HandOver(SharedSettings settings) : settings_{std::move(settings)} {}
  HandedOver execute(stepd::Context& context, const HandedSaga& saga);
  void compensate(stepd::Context& context, const HandedSaga& saga,
                  const std::optional<HandedOver>& over);

 private:
  SharedSettings settings_;
};

void describe_hand_over(stepd::Plugin& plugin);

}  // namespace dtm
