#include "host/core/call/call_answer.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstring>

#include "base/encoding/utf8.hpp"
#include "base/json/json_check.hpp"
#include "host/core/call/borrowed.hpp"
#include "host/core/call/call_limits.hpp"
#include "host/core/call/json_object.hpp"
#include "host/core/call/message_functions.hpp"
#include "model/left_out.hpp"
#include "model/submit_child.hpp"

namespace stepd::plugin {
namespace {

using namespace call_limits;
using engine::OutcomeKind;
using engine::Phase;

/// By value, as the ABI numbers them.
constexpr std::array<std::string_view, 8> answer_names{"succeeded", "retry",     "refused",
                                                       "failed",    "suspended", "effect unknown",
                                                       "cancelled", "no effect"};
constexpr std::array<std::string_view, 3> phase_names{"execute", "probe", "compensate"};

std::string named(stepd_outcome answer) {
  const auto index = static_cast<std::size_t>(answer);
  const bool known = answer >= 0 && index < answer_names.size();
  return std::to_string(answer) + (known ? " (" + std::string(answer_names[index]) + ")" : "");
}

std::optional<OutcomeKind> unsuccessful_kind(stepd_outcome answer, Phase phase) {
  const bool asks = phase == Phase::probe;
  switch (answer) {
    case STEPD_RETRY:
      return OutcomeKind::retry;
    case STEPD_REFUSED:
      return asks ? std::nullopt : std::optional(OutcomeKind::refused);
    case STEPD_FAILED:
      return asks ? std::nullopt : std::optional(OutcomeKind::failed);
    case STEPD_SUSPENDED:
      return OutcomeKind::suspended;
    case STEPD_EFFECT_UNKNOWN:
      return OutcomeKind::effect_unknown;
    case STEPD_CANCELLED:
      return OutcomeKind::cancelled;
    case STEPD_NO_EFFECT:
      return asks ? std::optional(OutcomeKind::no_effect) : std::nullopt;
    default:
      return std::nullopt;
  }
}

}  // namespace

stepd_status CallAnswer::set_output(stepd_str json) {
  // What a compensation leaves behind is not the step's output.
  if (phase_ == Phase::compensate || !is_sound(json)) return STEPD_INVALID;
  output_ = {};
  output_problem_ = {};
  if (json.len > limits_.output_bytes_max) {
    output_problem_ = {std::string(engine::output_too_large_code),
                       "has an output of " + std::to_string(json.len) + " bytes and the limit is " +
                           std::to_string(limits_.output_bytes_max) + " (output_bytes_max)",
                       {}};
    return STEPD_TOO_BIG;
  }
  if (const auto problem = text::find_fault(view(json), limits_.json_depth_max)) {
    output_problem_ = {
        "bad_output",
        "has an output that cannot be kept: " + problem->message + "; correct the step",
        {}};
    return STEPD_INVALID;
  }
  output_ = text::JsonText(std::string(view(json)));
  return STEPD_OK;
}

stepd_status CallAnswer::set_error(const stepd_error* error) {
  no_effect_ = false;  // an error that is rejected must not inherit it from an earlier one
  if (error == nullptr || !STEPD_HAS(error, message)) return STEPD_INVALID;
  const stepd_str details = STEPD_HAS(error, details_json) ? error->details_json : stepd_str{};
  if (!is_sound(error->code) || !is_sound(error->message) || !is_sound(details)) {
    return STEPD_INVALID;
  }
  const bool too_big = details.len > limits_.inline_output_max();
  if (too_big || (details.len != 0 && !is_json_object(view(details), limits_.json_depth_max))) {
    // Few plugins look at the status, and the failure would be recorded without any reason.
    stepd_error without_details{};
    std::memcpy(&without_details, error, std::min<std::size_t>(error->struct_size, sizeof *error));
    const std::string note = R"({"bytes_left_out":)" + std::to_string(details.len) + '}';
    const bool has_note = too_big && note.size() <= limits_.inline_output_max();
    without_details.details_json = has_note ? lend(note) : stepd_str{};
    if (error_.code.empty()) static_cast<void>(set_error(&without_details));
    return too_big ? STEPD_TOO_BIG : STEPD_INVALID;
  }
  const std::string code = text::readable(view(error->code), code_bytes_max);
  error_ = {code.empty() ? "error" : code, text::readable(view(error->message), message_bytes_max),
            text::JsonText(std::string(view(details)))};
  no_effect_ = STEPD_HAS(error, no_effect) && error->no_effect == 1;
  retry_after_.reset();
  if (STEPD_HAS(error, retry_after_ms) && error->retry_after_ms >= 0) {
    retry_after_ = std::chrono::milliseconds(std::min(error->retry_after_ms, retry_after_ms_max));
  }
  return STEPD_OK;
}

stepd_status CallAnswer::set_wait(engine::Due due) {
  if (!wait_) wait_.emplace();
  if (!wait_->due || due.at < wait_->due->at) wait_->due = due;
  return STEPD_OK;
}

/// A wait has room for one key. Another answer later would be a change of the ABI, but for this
/// one.
bool CallAnswer::waits_for_another(std::string_view key, bool takes_event) const {
  return wait_ && !wait_->key.empty() && (wait_->key != key || wait_->takes_event != takes_event);
}

stepd_status CallAnswer::set_event_wait(std::string key, std::optional<engine::Due> due) {
  if (waits_for_another(key, true)) return STEPD_UNSUPPORTED;
  if (!wait_) wait_.emplace();
  wait_->key = std::move(key);
  wait_->takes_event = true;
  return due ? set_wait(*due) : STEPD_OK;
}

stepd_status CallAnswer::set_named_wait(std::string name, engine::Due due) {
  if (waits_for_another(name, false)) return STEPD_UNSUPPORTED;
  if (!wait_) wait_.emplace();
  wait_->key = std::move(name);
  wait_->takes_event = false;
  return set_wait(due);
}

stepd_status CallAnswer::set_child_wait(engine::ChildWait wait) {
  if (!wait_) wait_.emplace();
  wait_->children = wait;
  return STEPD_OK;
}

stepd_status CallAnswer::add_child(NamedJob given,
                                   std::shared_ptr<const engine::JobDefinition> job) {
  const stepd_status status = add({.key = given.key, .definition = std::move(job)});
  if (status == STEPD_OK) unsaved_children_.push_back(std::move(given));
  return status;
}

stepd_status CallAnswer::add_undo(std::string key, std::shared_ptr<const engine::DerivedJob> undo) {
  return add({.key = std::move(key), .undo = std::move(undo)});
}

std::optional<stepd_status> CallAnswer::answer_to_job(std::string_view name) const {
  const auto is_named = [name](const engine::Spawn& other) { return other.key == name; };
  if (std::any_of(spawns_.begin(), spawns_.end(), is_named)) return STEPD_OK;
  if (spawns_.size() >= spawns_max) return STEPD_TOO_BIG;
  return std::nullopt;
}

stepd_status CallAnswer::add(engine::Spawn spawn) {
  if (const auto known = answer_to_job(spawn.key)) return *known;
  spawns_.push_back(std::move(spawn));
  return STEPD_OK;
}

bool CallAnswer::has_room_for_submit(std::size_t bytes) const {
  return submitted_ < submits_max && submitted_bytes_ + bytes < submitted_bytes_max;
}

stepd_status CallAnswer::add_submit(std::shared_ptr<const engine::JobDefinition> child,
                                    text::JsonText job) {
  if (!has_room_for_submit(job.view().size())) return STEPD_TOO_BIG;
  ++submitted_;
  submitted_bytes_ += job.view().size() + 1;  // A worker sends them as one list.
  pending_.jobs.push_back(std::move(job));
  submits_.push_back(
      {.key = engine::submit_key(phase_, submits_.size() + 1), .definition = std::move(child)});
  return STEPD_OK;
}

SaveRecord CallAnswer::pending_sends() const {
  SaveRecord record{.key = {}, .bytes = {}, .sends = pending_, .children = unsaved_children_};
  record.sends.messages = messages_;
  return record;
}

void CallAnswer::note_saved_checkpoint() {
  pending_ = {.after = pending_.end() + static_cast<std::uint32_t>(messages_.size())};
  checkpoint_.reset();
  submits_.clear();
  messages_.clear();
  unsaved_children_.clear();
}

stepd_status CallAnswer::set_checkpoint(stepd_str bytes) {
  if (bytes.ptr == nullptr && bytes.len != 0) return STEPD_INVALID;
  if (bytes.len > limits_.inline_output_max()) return STEPD_TOO_BIG;
  checkpoint_ = std::string(view(bytes));
  return STEPD_OK;
}

stepd_status CallAnswer::add_message(engine::Publish message) {
  const auto is_same = [&message](const engine::Publish& other) {
    return other.name == message.name;
  };
  if (!message.name.empty() && std::ranges::any_of(messages_, is_same)) return STEPD_OK;
  const std::size_t bytes =
      published_bytes_ + message.body.view().size() + message.headers.view().size();
  if (messages_.size() >= engine::message_limits::published_max || bytes > published_bytes_max) {
    return STEPD_TOO_BIG;
  }
  published_bytes_ = bytes;
  messages_.push_back(std::move(message));
  return STEPD_OK;
}

stepd_status CallAnswer::set_timeout(engine::TimeoutWish wish,
                                     const std::vector<std::string>& set) {
  const auto known = std::ranges::find(timeouts_, wish.name, &engine::TimeoutWish::name);
  const bool is_known = known != timeouts_.end();
  const bool is_set = is_known ? known->span.has_value() : std::ranges::count(set, wish.name) != 0;
  const bool is_one_more = wish.span && !is_set;
  if (is_one_more && timeouts_left(set, timeouts_) >= engine::message_limits::timeouts_max) {
    return STEPD_TOO_BIG;
  }
  if (is_known) {
    *known = std::move(wish);
    return STEPD_OK;
  }
  if (timeouts_.size() >= timeout_wishes_max) return STEPD_TOO_BIG;
  timeouts_.push_back(std::move(wish));
  return STEPD_OK;
}

stepd_status CallAnswer::set_turn(stepd_str json) {
  if (!is_sound(json)) return STEPD_INVALID;
  if (json.len > turn_bytes_max) return STEPD_TOO_BIG;
  if (!is_json_object(view(json), turn_depth_max)) return STEPD_INVALID;
  turn_ = text::JsonText(std::string(view(json)));
  return STEPD_OK;
}

engine::Outcome CallAnswer::outcome(stepd_outcome answer, std::string_view step_type) && {
  if (answer == STEPD_SUCCEEDED) return std::move(*this).succeeded(step_type);
  const std::string said = std::string(step_type) + " answered " + named(answer);
  const auto kind = unsuccessful_kind(answer, phase_);
  if (!kind) {
    return std::move(*this).bad_answer(
        "bad_answer", said + ", which means nothing in the phase " +
                          std::string(phase_names[static_cast<std::size_t>(phase_)]) +
                          " to this stepd; correct the step");
  }
  // The next letter, or the result of an operation, ends this wait.
  if (handles_letters_ || !turn_.empty()) wait_.emplace();
  if (*kind == OutcomeKind::suspended && !wait_) {
    return std::move(*this).bad_answer("bad_answer",
                                       said +
                                           " without having asked for a wait; correct the step to "
                                           "call one of the suspend functions first");
  }
  const bool says_why = !error_.code.empty() || !error_.message.empty();
  const bool owes_a_reason =
      *kind == OutcomeKind::retry || *kind == OutcomeKind::refused || *kind == OutcomeKind::failed;
  if (owes_a_reason && !says_why) error_ = {"no_reason", said + " and did not say why", {}};
  return std::move(*this).unsuccessful(*kind);
}

engine::Outcome CallAnswer::succeeded(std::string_view step_type) && {
  if (!output_problem_.code.empty()) {
    auto code = std::move(output_problem_.code);
    return std::move(*this).bad_answer(
        std::move(code), std::string(step_type) + " succeeded but " + output_problem_.message);
  }
  for (engine::Spawn& submit : submits_) spawns_.push_back(std::move(submit));
  return {.kind = OutcomeKind::succeeded,
          .output = std::move(output_),
          .spawns = std::move(spawns_),
          .checkpoint = std::move(checkpoint_),
          .messages = std::move(messages_),
          .timeouts = std::move(timeouts_),
          .turn = std::move(turn_)};
}

engine::Outcome CallAnswer::bad_answer(std::string code, std::string message) && {
  if (!error_.message.empty()) message += " (the step says: " + error_.message + ")";
  return {.kind = OutcomeKind::bad_answer,
          .error = {std::move(code), std::move(message), std::move(error_.details)}};
}

engine::Outcome CallAnswer::unsuccessful(OutcomeKind kind) && {
  engine::Outcome outcome{.kind = kind, .turn = std::move(turn_)};
  if (kind == OutcomeKind::suspended) {
    outcome.wait = wait_;
    outcome.spawns = std::move(spawns_);
    if (checkpoint_) {
      outcome.spawns.append_range(submits_);
    } else if (!handles_letters_) {
      // The step is called again from its beginning, and would publish them once more.
      std::erase_if(messages_, [](const engine::Publish& one) { return one.name.empty(); });
    }
    outcome.checkpoint = std::move(checkpoint_);
    outcome.messages = std::move(messages_);
    outcome.timeouts = std::move(timeouts_);
    return outcome;
  }
  outcome.error = std::move(error_);
  outcome.no_effect = kind == OutcomeKind::retry && no_effect_;
  if (kind == OutcomeKind::retry || kind == OutcomeKind::effect_unknown) {
    outcome.retry_after = retry_after_;
  }
  return outcome;
}

}  // namespace stepd::plugin
