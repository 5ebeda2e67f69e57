#include "host/core/flow/functions/guarded_turn.hpp"

#include <stdexcept>
#include <utility>

namespace stepd::flow {

GuardedTurn::GuardedTurn(FlowCall call, CheckJob check, std::function<void()> await_record)
    : call_(std::move(call)),
      check_(std::move(check)),
      await_record_(std::move(await_record)),
      reader_(call_.reader, [this] {
        note_read();
        await_record_();
      }) {}

/// FunctionTurn converts the exception to an outcome, which is dropped because `has_read_` is set.
void GuardedTurn::note_read() {
  has_read_ = true;
  if (!may_block_) throw std::runtime_error("the turn needs the store");
}

std::optional<engine::Outcome> GuardedTurn::begin() {
  const auto check = [this](plugin::CheckJob wish) {
    if (wish.step_type.empty()) note_read();  // Only a bare step needs no stored definition.
    return check_(std::move(wish));
  };
  turn_ = std::make_unique<FunctionTurn>(
      FlowCall{
          .request = call_.request, .reader = reader_, .limits = call_.limits, .now = call_.now},
      check);
  return turn_->begin();
}

bool GuardedTurn::begin_from_memory() {
  may_block_ = false;
  const bool has_ended = begin().has_value();
  may_block_ = true;
  return !has_ended && !has_read_;
}

std::string GuardedTurn::history(std::string_view operations) {
  has_read_ = true;
  return turn_->history(operations);
}

engine::Outcome GuardedTurn::end(const engine::Outcome& answer, std::uint64_t worker) {
  engine::Outcome outcome = turn_->end(answer, worker);
  outcome.worker = answer.worker;
  return outcome;
}

/// A turn that has read nothing depends only on its request and time, so it can be begun again.
std::optional<engine::Outcome> GuardedTurn::end_from_memory(const engine::Outcome& answer,
                                                            std::uint64_t worker) {
  constexpr std::size_t answer_bytes_max = 4096;
  if (has_read_ || answer.turn.view().size() > answer_bytes_max) return std::nullopt;
  may_block_ = false;
  std::optional<engine::Outcome> outcome = end(answer, worker);
  if (has_read_) {
    outcome.reset();
    call_.assert_that(!begin(), "a turn from memory begins alike each time");
  }
  may_block_ = true;
  return outcome;
}

}  // namespace stepd::flow
