#pragma once

#include <algorithm>
#include <forward_list>
#include <map>
#include <string>
#include <string_view>

#include "base/cel/budget.hpp"
#include "base/cel/collection.hpp"
#include "base/cel/document.hpp"
#include "base/cel/failure.hpp"
#include "base/cel/regex.hpp"
#include "base/cel/value.hpp"

namespace stepd::expression {

/// The budget of one evaluation, and the owner of all that its values point to. One thread uses it.
class Evaluation {
 public:
  Evaluation() = default;
  explicit Evaluation(std::size_t free_scan_bytes) : free_scan_bytes_(free_scan_bytes) {}
  Evaluation(const Evaluation&) = delete;
  Evaluation& operator=(const Evaluation&) = delete;

  /// Throws CostExceeded, as does every function that is given an Evaluation.
  void charge(std::size_t cost) { budget_.charge(cost); }
  /// Charges for scanning a variable, once the free bytes are used up.
  void charge_scan(std::size_t bytes) {
    const std::size_t waived = std::min(bytes, free_scan_bytes_);
    free_scan_bytes_ -= waived;
    charge(bytes - waived);
  }
  /// A scan of more bytes exceeds the cost limit.
  [[nodiscard]] std::size_t scan_bytes_max() const { return cost_max + free_scan_bytes_; }
  [[nodiscard]] std::size_t spent() const { return budget_.spent(); }

  /// The stand-in for a string counts as a map, so that it can be passed on. A failure may stem
  /// from that.
  void note_stand_in() { has_met_stand_in_ = true; }
  [[nodiscard]] bool has_met_stand_in() const { return has_met_stand_in_; }

  /// The value of a variable. Only a scalar is read at once.
  [[nodiscard]] Value variable(std::string_view name, std::string_view json);
  /// Keeps a string that the caller has been charged for.
  [[nodiscard]] Value keep(std::string string);
  /// Charges for a string and keeps it.
  [[nodiscard]] Value built(std::string string);
  /// An empty list or map.
  [[nodiscard]] Value collection(Type type);
  /// A list or map in a variable.
  [[nodiscard]] Value collection(Type type, const JsonOrigin& origin);
  /// `format` is a literal or a kept string; see Failure.
  [[nodiscard]] Value fail(std::string_view format, const Value& first = {},
                           const Value& second = {});
  /// Compiles each pattern once.
  [[nodiscard]] const Regex& regex(std::string_view pattern);

 private:
  Budget budget_;
  std::size_t free_scan_bytes_ = 0;
  bool has_met_stand_in_ = false;
  std::forward_list<Document> documents_;
  std::forward_list<std::string> strings_;
  std::forward_list<Collection> collections_;
  std::forward_list<Failure> failures_;
  std::map<std::string_view, Regex> regexes_;
};

}  // namespace stepd::expression
