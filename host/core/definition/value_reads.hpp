#pragma once

#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>

#include "base/cel/expression.hpp"
#include "model/definition.hpp"
#include "model/large_value.hpp"

/// The engine reads no store, so what its expressions look into stays in a job's record (Z4).
namespace stepd::engine {

/// Says that expressions look into a value, and into which of its fields or elements in turn.
struct ValueReads {
  bool is_whole = false;  // They may use all of it.
  std::map<std::string, ValueReads, std::less<>> members{};

  /// Returns null if nothing looks into that member.
  [[nodiscard]] const ValueReads* find(std::string_view member) const;
  /// Adds the path, and returns its end.
  ValueReads& add(std::span<const std::string> path);
  void add(const ValueReads& other);
  /// These are the reads of the object of all variables.
  void add(const expression::Expression& expression);
};

/// Returns what the engine reads of the variables of this job and of its inline bodies.
/// `of_arguments` is what the keys and conditions of queues and limits read of `args`.
[[nodiscard]] ValueReads reads_of(const JobDefinition& job, const ValueReads& of_arguments);

/// Replaces the stand-ins that are in the way of these reads, unless their parts have more than
/// `bytes_max`.
[[nodiscard]] std::string opened(std::string_view json, const ValueReads& reads, PartSource& parts,
                                 std::size_t bytes_max = readable_bytes_max);

/// Replaces all stand-ins, and appends the result.
void append_whole(std::string& whole, std::string_view json, PartSource& parts);

}  // namespace stepd::engine
