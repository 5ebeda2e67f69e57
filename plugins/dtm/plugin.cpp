#include "plugins/dtm/hand_over.hpp"
#include "plugins/dtm/steps.hpp"

STEPD_PLUGIN("dtm", "1.1.7", plugin) {
  dtm::describe_branches(plugin);
  dtm::describe_decisions(plugin);
  dtm::describe_hand_over(plugin);
}
