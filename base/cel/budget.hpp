#pragma once

#include <cstddef>
#include <exception>

#include "base/cel/expression.hpp"

namespace stepd::expression {

inline constexpr std::size_t operation_cost = 16;

/// Ends an evaluation. Unlike other errors it is not a value, so && and || cannot discard it.
struct CostExceeded : std::exception {};

/// Ends an evaluation likewise, which needs the content of a stand-in.
struct StandInRead : std::exception {};

/// What is left of `cost_max`.
class Budget {
 public:
  /// Throws CostExceeded.
  void charge(std::size_t cost) {
    if (cost > left_) throw CostExceeded{};
    left_ -= cost;
  }
  [[nodiscard]] std::size_t spent() const { return cost_max - left_; }

 private:
  std::size_t left_ = cost_max;
};

}  // namespace stepd::expression
