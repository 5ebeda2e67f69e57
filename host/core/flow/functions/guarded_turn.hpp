#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "host/core/flow/functions/function_turn.hpp"
#include "storage/guarded_reader.hpp"

namespace stepd::flow {

/// A FunctionTurn whose reads are guarded. Most turns read nothing from the store, so they can
/// first be tried from memory, which never blocks. Otherwise each read waits for the record of the
/// turn's start, and so sees what it would see in a turn that is not early (H16). One thread at a
/// time may call it.
class GuardedTurn {
 public:
  /// `await_record` may block and throw.
  GuardedTurn(FlowCall call, CheckJob check, std::function<void()> await_record);
  GuardedTurn(const GuardedTurn&) = delete;
  GuardedTurn& operator=(const GuardedTurn&) = delete;

  [[nodiscard]] std::optional<engine::Outcome> begin();
  /// Returns false if the turn needs `begin`.
  [[nodiscard]] bool begin_from_memory();
  [[nodiscard]] const text::JsonText& json() const { return turn_->json(); }
  [[nodiscard]] std::uint64_t last_worker() const { return turn_->last_worker(); }
  [[nodiscard]] std::string history(std::string_view operations);
  /// The outcome keeps the answer's name of the worker.
  [[nodiscard]] engine::Outcome end(const engine::Outcome& answer, std::uint64_t worker);
  /// Returns nothing if this answer needs `end`.
  [[nodiscard]] std::optional<engine::Outcome> end_from_memory(const engine::Outcome& answer,
                                                               std::uint64_t worker);

 private:
  void note_read();

  const FlowCall call_;
  const CheckJob check_;
  const std::function<void()> await_record_;
  storage::GuardedReader reader_;
  std::unique_ptr<FunctionTurn> turn_;
  bool may_block_ = true;
  bool has_read_ = false;
};

}  // namespace stepd::flow
