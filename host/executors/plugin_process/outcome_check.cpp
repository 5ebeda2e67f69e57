#include "host/executors/plugin_process/outcome_check.hpp"

#include <algorithm>
#include <chrono>
#include <set>
#include <string>

#include "base/encoding/utf8.hpp"
#include "base/json/json_check.hpp"
#include "host/core/call/call_limits.hpp"
#include "host/core/call/json_object.hpp"
#include "host/core/call/message_functions.hpp"
#include "model/submit_child.hpp"

namespace stepd::contained {
namespace {

using engine::OutcomeKind;
using engine::Phase;
using std::chrono::milliseconds;
namespace limit = plugin::call_limits;

/// The host's own words stand around what a step said.
constexpr std::size_t words_around = 2000;

void require(bool holds, const char* what) {
  if (!holds) throw BadMessage(what);
}

bool is_text(std::string_view text, std::size_t bytes_max) {
  return text.size() <= bytes_max && text::utf8_prefix(text) == text.size();
}

bool is_name(std::string_view name, const engine::Limits& limits) {
  return !name.empty() &&
         is_text(name, std::max(limits.name_bytes_max, engine::Limits{}.name_bytes_max));
}

bool is_json(std::string_view json, std::size_t bytes_max, const engine::Limits& limits) {
  return json.size() <= bytes_max && !text::find_fault(json, limits.json_depth_max);
}

/// Those that the code of a step and what runs it can say; the others are the host's to find.
bool may_be_said(OutcomeKind kind) {
  switch (kind) {
    case OutcomeKind::succeeded:
    case OutcomeKind::retry:
    case OutcomeKind::refused:
    case OutcomeKind::failed:
    case OutcomeKind::suspended:
    case OutcomeKind::effect_unknown:
    case OutcomeKind::cancelled:
    case OutcomeKind::no_effect:
    case OutcomeKind::bad_answer:
      return true;
    case OutcomeKind::timed_out:
    case OutcomeKind::crashed:
    case OutcomeKind::lost:
    case OutcomeKind::not_started:
    case OutcomeKind::interrupted:
      return false;
  }
  return false;
}

void require_possible(const engine::Wait& wait, const engine::Limits& limits) {
  if (wait.due) {
    const auto at = wait.due->at.time_since_epoch();
    require(at >= engine::Duration::zero() &&
                at <= milliseconds(limit::unix_ms_max) + milliseconds(limit::span_ms_max),
            "a wait that ends at no time there is");
    require(wait.due->span >= engine::Duration::zero() &&
                wait.due->span <= milliseconds(limit::span_ms_max),
            "a wait that is too long");
  }
  require(wait.key.empty() ? !wait.takes_event : is_name(wait.key, limits),
          "a wait for an event of no name");
}

void require_possible(const std::vector<engine::Spawn>& spawns, Phase phase,
                      const engine::Limits& limits) {
  std::size_t submits = 0;
  require(spawns.empty() || phase != Phase::probe, "a probe that starts jobs");
  std::set<std::string_view> keys;
  for (const engine::Spawn& spawn : spawns) {
    if (spawn.definition && engine::submits_for_call(*spawn.definition) &&
        spawn.key != engine::outbox_child_key) {
      require(spawn.key == engine::submit_key(phase, ++submits), "a submit out of order");
      continue;
    }
    const bool undoes = engine::is_name_of_undo(spawn.key);
    require(undoes == (phase == Phase::compensate) && undoes == (spawn.undo != nullptr) &&
                undoes == (spawn.definition == nullptr),
            "a job to start that is none of this phase's");
    // The name of an undo is that of a job, and a word before it.
    require(undoes || is_name(spawn.key, limits), "a job to start that has no key");
    require(keys.insert(spawn.key).second, "two jobs to start with one key");
  }
  require(keys.size() <= limit::spawns_max && submits <= limit::submits_max,
          "too many jobs to start");
}

void require_possible(const std::vector<engine::Publish>& messages, const engine::Limits& limits) {
  require(messages.size() <= engine::message_limits::published_max, "too many messages");
  std::size_t bytes = 0;
  std::set<std::string_view> names;
  for (const engine::Publish& message : messages) {
    const std::size_t body_bytes = message.body.view().size();
    bytes += body_bytes + message.headers.view().size();
    require(
        body_bytes <= engine::message_limits::body_bytes_max && bytes <= limit::published_bytes_max,
        "messages that are too large");
    require(!plugin::fault_of(message, limits), "a message that cannot be published");
    require(message.name.empty() || names.insert(message.name).second,
            "two messages with one name");
  }
}

void require_possible(const std::vector<engine::TimeoutWish>& timeouts,
                      const std::vector<std::string>& set, const engine::Limits& limits) {
  require(timeouts.size() <= limit::timeout_wishes_max, "too many time-outs");
  std::set<std::string_view> names;
  for (const engine::TimeoutWish& wish : timeouts) {
    require(is_name(wish.name, limits) && names.insert(wish.name).second,
            "a time-out without a name of its own");
    require(!wish.span || (*wish.span >= engine::Duration::zero() &&
                           *wish.span <= milliseconds(limit::span_ms_max)),
            "a time-out at no time there is");
  }
  require(plugin::timeouts_left(set, timeouts) <= engine::message_limits::timeouts_max,
          "more time-outs than an instance may have");
}

/// A saga's call handles its letter and does nothing else.
void require_possible_of_saga(const engine::Outcome& outcome) {
  require(!outcome.wait || *outcome.wait == engine::Wait{}, "a saga that waits for no letter");
  require(outcome.spawns.empty(), "a saga that starts jobs");
}

void require_possible_of_step(const engine::Outcome& outcome) {
  require(outcome.timeouts.empty(), "time-outs of what is no saga");
  const auto has_name = [](const engine::Publish& message) { return !message.name.empty(); };
  require(!outcome.wait || outcome.checkpoint || std::ranges::all_of(outcome.messages, has_name),
          "a message that would be published again");
}

/// The host adds them up.
void require_possible(const engine::Usage& used) {
  constexpr std::uint64_t memory_kib_max = std::uint64_t{1} << 42U;
  require(!used.cpu || *used.cpu >= engine::Duration::zero(), "less than no processor time");
  require(!used.memory_kib || *used.memory_kib <= memory_kib_max,
          "more memory than any machine has");
}

void require_possible(const plugin::SaveRecord& wish, const engine::Limits& limits) {
  const bool memo = wish.kind == engine::StepBlob::Kind::memo;
  require(
      memo ? !wish.key.empty() && is_text(wish.key, limit::memo_key_bytes_max) : wish.key.empty(),
      "a memo of no key");
  require(wish.bytes.size() <= limit::record_bytes_max, "a record that is too large");
  require(wish.sends.jobs.size() <= limit::submits_max, "too many jobs to start");
  for (const text::JsonText& job : wish.sends.jobs) {
    require(plugin::is_json_object(job.view(), limits.json_depth_max),
            "a job to submit that is no object");
  }
  require_possible(wish.sends.messages, limits);
  require(wish.children.size() <= limit::spawns_max, "too many jobs to start");
  for (const plugin::NamedJob& job : wish.children)
    require(is_name(job.key, limits) && !engine::is_name_of_undo(job.key),
            "a job to start that has no key");
}

void require_possible(const plugin::SendEvent& wish, const engine::Limits& limits) {
  const std::size_t id_bytes_max = limit::names_in_id * engine::Limits{}.name_bytes_max;
  require(!wish.id.empty() && is_text(wish.id, id_bytes_max), "an event of no id");
  require(is_name(wish.key, limits), "an event of no key");
  require(wish.data.empty() || is_json(wish.data.view(), limits.inline_output_max(), limits),
          "an event with data that are none");
}

/// The host judges any other job itself.
void require_possible(const plugin::CheckJob& wish, const engine::Limits& limits) {
  require(!wish.is_submit || plugin::is_json_object(wish.json, limits.json_depth_max),
          "a job to submit that is no object");
}

/// What asks about jobs by whatever name there is or is not: the host looks, or judges it itself.
template <class Question>
requires requires { typename Question::Answer; }
void require_possible(const Question&, const engine::Limits&) {}

}  // namespace

void require_possible(const engine::Outcome& outcome, const engine::CallRequest& request,
                      const engine::Limits& limits) {
  const OutcomeKind kind = outcome.kind;
  const bool goes_on = kind == OutcomeKind::succeeded || kind == OutcomeKind::suspended;
  require(may_be_said(kind), "an outcome that no call has");
  require(
      outcome.output.empty() || (kind == OutcomeKind::succeeded &&
                                 is_json(outcome.output.view(), limits.output_bytes_max, limits)),
      "an output that cannot be kept");
  const engine::Error& error = outcome.error;
  require(is_text(error.code, 2 * limit::code_bytes_max) &&
              is_text(error.message, 2 * limit::message_bytes_max + words_around),
          "an error that nobody can read");
  require(error.details.empty() ||
              (is_json(error.details.view(), limits.inline_output_max(), limits) &&
               plugin::is_json_object(error.details.view(), limits.json_depth_max)),
          "details of an error that cannot be kept");
  require(!outcome.no_effect || kind == OutcomeKind::retry, "no_effect with no retry");
  if (outcome.retry_after) {
    require(*outcome.retry_after >= engine::Duration::zero() &&
                *outcome.retry_after <= milliseconds(limit::retry_after_ms_max),
            "a retry at no time there is");
  }
  require(outcome.wait.has_value() == (kind == OutcomeKind::suspended),
          "a wait of a call that does not wait, or none of one that does");
  if (outcome.wait) require_possible(*outcome.wait, limits);
  require(goes_on || (outcome.spawns.empty() && !outcome.checkpoint && outcome.messages.empty() &&
                      outcome.timeouts.empty()),
          "jobs, messages or a checkpoint of a call that has failed");
  require_possible(outcome.spawns, request.phase, limits);
  require(outcome.messages.empty() || request.phase != Phase::probe, "a probe that publishes");
  require(outcome.messages.empty() || !plugin::ends_chain(request), "a chain without end");
  require_possible(outcome.messages, limits);
  require_possible(outcome.timeouts, request.timeouts, limits);
  request.handles_letters ? require_possible_of_saga(outcome) : require_possible_of_step(outcome);
  require(!outcome.checkpoint || outcome.checkpoint->size() <= limits.inline_output_max(),
          "a checkpoint that is too large");
  require(outcome.turn.empty() ||
              (request.is_function && outcome.turn.view().size() <= limit::turn_bytes_max &&
               plugin::is_json_object(outcome.turn.view(), limit::turn_depth_max)),
          "an answer that no workflow function has");
  require_possible(outcome.used);
}

void require_possible(const plugin::CallQuestion& question, const engine::Limits& limits) {
  std::visit([&limits](const auto& one) { require_possible(one, limits); }, question);
}

void require_possible(const LogLine& line) {
  require(line.fields_json.empty() ||
              (line.fields_json.size() <= limit::log_bytes_max &&
               plugin::is_json_object(line.fields_json, limit::log_fields_depth_max)),
          "a line for the log with fields that are none");
}

}  // namespace stepd::contained
