#pragma once

#include <cstddef>
#include <vector>

#include "tools/bench/measures.hpp"
#include "tools/bench/trial.hpp"

namespace stepd::bench {

/// The medians of a value and its floor, measured in turns so that both meet the same disk.
/// `measure` gets the number of the round, and whether it is the floor's turn.
template <typename Measure>
[[nodiscard]] Figure in_turns(Figure figure, std::size_t rounds, const Measure& measure) {
  std::vector<double> floors;
  std::vector<double> values;
  for (std::size_t round = 0; round < rounds; ++round) {
    floors.push_back(measure(round, true));
    values.push_back(measure(round, false));
  }
  figure.floor = at_percent(floors, 50);
  figure.value = at_percent(values, 50);
  figure.ratio = figure.value / figure.floor;
  return figure;
}

}  // namespace stepd::bench
