#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <utility>

#include "host/core/rules/step_trouble.hpp"
#include "model/time.hpp"

namespace stepd::daemon {

/// Lines on steps that fail or need a person. Of each step type so many are written in ten seconds;
/// the others are counted, and the journals have all. One thread.
class TroubleLog {
 public:
  void tell(const engine::StepTrouble& trouble, engine::SteadyPoint now);

 private:
  struct Window {
    engine::SteadyPoint since{};
    std::size_t lines = 0;
    std::size_t passed_over = 0;  // since the last line
  };
  std::map<std::pair<engine::StepTrouble::Kind, std::string>, Window> windows_;
};

}  // namespace stepd::daemon
