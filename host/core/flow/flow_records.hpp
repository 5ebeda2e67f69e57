#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "host/core/engine/engine.hpp"
#include "host/core/flow/flow_step.hpp"

/// A call of stepd.flow comes with its checkpoint and its last settled children, which are read for
/// a whole commit at once. It asks the reader only for what it has not been given (B5).
namespace stepd::flow {

/// Gives those of the calls that need them their records. The thread that commits calls it, after
/// the commit that has started them. If the store cannot be read, the calls stay as they are.
void add_step_records(storage::Store& store, std::span<const engine::BoxedCall> calls);

/// The children of the step that one call executes. A settled child never changes, so each is read
/// once. One thread.
class StepChildren {
 public:
  explicit StepChildren(const FlowCall& call);

  /// As `Reader::settled_children`, but it may end early. The step is then woken for the rest.
  [[nodiscard]] std::vector<storage::ChildLine> settled(std::uint32_t after, std::size_t limit);
  /// As `Reader::child`. A call asks for each key once.
  [[nodiscard]] std::optional<storage::ChildLine> take(const std::string& key);
  /// From now on `take` is asked for all children, roughly in the order in which they settled.
  void expect_all();

 private:
  void keep(std::span<const storage::ChildLine> children);
  [[nodiscard]] std::span<const storage::ChildLine> given() const;

  const FlowCall& call_;
  std::map<std::string, storage::ChildLine> known_;
  std::size_t known_bytes_ = 0;
  std::optional<std::uint32_t> read_up_to_;  // the last number of the pages; absent: no more pages
};

}  // namespace stepd::flow
