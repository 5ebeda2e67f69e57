#pragma once

#include <stepd/plugin.h>

#include <boost/describe.hpp>
#include <boost/json/object.hpp>
#include <chrono>
#include <cstddef>
#include <cstdio>
#include <ctime>
#include <map>
#include <optional>
#include <stepd/testing/rehearsal.hpp>
#include <stepd/testing/shifted_clocks.hpp>
#include <stepd/testing/workflow_run.hpp>
#include <stepd/workflow/turn.hpp>
#include <string>
#include <vector>

/// The test kit's side of the workflow protocol: calls a function through the ABI, as a host does.
namespace stepd::detail {

/// A turn with the facts of its call, as `stepctl job operations` prints it.
struct ExportedTurn {
  std::string step_type{};
  std::string job{};
  std::string step{};
  std::string tenant{};
  std::string idempotency_key{};
  JsonText args = JsonText();
  Turn workflow{};
  std::string outermost_job{};
  std::string first_job{};
};
BOOST_DESCRIBE_STRUCT(ExportedTurn, (),
                      (step_type, job, step, tenant, idempotency_key, args, workflow, outermost_job,
                       first_job))

/// The fields of a retry policy that an operation sets. The kit applies no jitter.
struct AskedRetry {
  std::optional<std::uint32_t> attempts_max{};
  std::optional<std::chrono::milliseconds> initial{};
  std::optional<std::chrono::milliseconds> max{};
  std::optional<double> multiplier{};
};
BOOST_DESCRIBE_STRUCT(AskedRetry, (), (attempts_max, initial, max, multiplier))

struct AskedMap {
  std::size_t parallel = 0;
};
BOOST_DESCRIBE_STRUCT(AskedMap, (), (parallel))

/// An operation, or its compensation, as the function asks for it.
struct AskedOperation {
  std::string name{};
  std::string digest{};
  std::string step{};
  std::string workflow{};
  JsonText args = JsonText();
  std::map<std::string, std::string> secrets{};
  AskedRetry retry{};
  std::optional<JsonText> compensate{};
  std::optional<std::chrono::milliseconds> within{};
  bool in_race = false;
  std::optional<AskedMap> map{};

  [[nodiscard]] const std::string& type() const { return step.empty() ? workflow : step; }
};
BOOST_DESCRIBE_STRUCT(AskedOperation, (),
                      (name, digest, step, workflow, args, secrets, retry, compensate, within,
                       in_race, map))

/// The arguments of the operation stepd.call.
struct AskedCall {
  std::string function{};
  std::string instance{};
  std::string key{};
  JsonText data = JsonText();
};
BOOST_DESCRIBE_STRUCT(AskedCall, (), (function, instance, key, data))

struct TurnAnswer {
  std::vector<AskedOperation> start{};
  std::vector<std::size_t> discard{};
  std::vector<std::string> patches{};
  std::vector<std::string> missed_patches{};
  std::vector<std::size_t> lost_to_timer{};
  bool more = false;
  JsonFields memo{};
  boost::json::object values{};
  std::vector<AskedOperation> defer{};
  std::vector<std::size_t> unread{};
  std::vector<std::size_t> read{};
  boost::json::object replies{};
  std::size_t operations = 0;
  boost::json::object error_replies{};
  std::optional<std::size_t> commit{};
  std::vector<std::string> skipped{};
  JsonText state = JsonText();
  std::vector<boost::json::object> sends{};
  std::string cache{};
};
BOOST_DESCRIBE_STRUCT(TurnAnswer, (),
                      (start, discard, patches, missed_patches, lost_to_timer, more, memo, values,
                       defer, unread, read, replies, operations, error_replies, commit, skipped,
                       state, sends, cache))

inline void print_kit_warning(const std::string& warning) {
  std::fprintf(stderr, "stepd: warning: %s\n", warning.c_str());
}

struct TakenTurn {
  testing::Ending ending;
  std::vector<testing::LogLine> log;
  bool has_run = true;

  [[nodiscard]] TurnAnswer answer() const {
    return ending.workflow_answer.empty() ? TurnAnswer{}
                                          : read_leniently<TurnAnswer>(ending.workflow_answer);
  }
  [[nodiscard]] bool continues() const {
    return !ending.workflow_answer.empty() &&
           fields_in(JsonView(ending.workflow_answer)).contains("continue");
  }
  /// Returns what must be equal in a replay. The memo is sent only once, the checksums cover
  /// arguments that may differ, and only a kept function has a cache.
  [[nodiscard]] std::string summary() const {
    std::string json = "{";
    if (!ending.workflow_answer.empty()) {
      JsonView(ending.workflow_answer)
          .each_member([&](const std::string& name, const JsonView& value) {
            if (name == "memo" || name == "checksums" || name == "cache" || name == "kept") return;
            append_field(json, name, value.text());
          });
    }
    return ending.sentence() + " " + ending.details + json + "}";
  }
};

/// Throws WorkflowFault for an answer that a host would retry or park. Returns an empty turn if the
/// function is no longer kept.
[[nodiscard]] inline TakenTurn call_function(const stepd_step& function, const ExportedTurn& turn,
                                             int repeat) {
  // Each repeat is in another year and month, on another day of the week and at another time.
  constexpr std::time_t shift_seconds = ((400 * 24 + 7) * 60 + 13) * 60 + 17;
  testing::Rehearsal call(function);
  call.surroundings.job_id = turn.job;
  call.surroundings.outermost_job_id = turn.outermost_job;
  call.surroundings.first_job_id = turn.first_job;
  call.surroundings.step_id = turn.step;
  call.surroundings.tenant = turn.tenant;
  call.surroundings.execute_key = turn.idempotency_key;
  // WorkflowPlay checks the sizes, against the test's limits.
  call.surroundings.args_bytes_max = call.surroundings.text_max = std::string::npos;
  call.record.turn = json_text_of(turn.workflow);
  const ClockShift shift(repeat * shift_seconds);
  testing::Ending ending = call.execute(turn.args);
  if (ending.workflow_answer == R"({"history":true})") return {.has_run = false};
  if (ending.outcome == testing::Outcome::retry || ending.outcome == testing::Outcome::bad_answer) {
    throw testing::WorkflowFault(turn.step_type + ": " + ending.code + ": " + ending.message);
  }
  return {std::move(ending), std::move(call.observed.log)};
}

/// Takes the turn several times and throws WorkflowFault unless the answers are equal. The last
/// turn, which passes all of the function's branches, is repeated most often. The turn gets
/// the first answer's memo.
[[nodiscard]] inline TakenTurn take_turn(const stepd_step& function, ExportedTurn& turn) {
  constexpr int repeats_of_last_turn = 24;
  TakenTurn taken = call_function(function, turn, 0);
  for (const auto& [field, json] : taken.answer().memo) {
    turn.workflow.memo.erase(field);
    if (json != JsonText()) turn.workflow.memo.emplace(field, json);
  }
  const std::string summary = taken.summary();
  const int repeats =
      taken.ending.outcome == testing::Outcome::suspended ? 1 : repeats_of_last_turn;
  for (int repeat = 1; repeat <= repeats; ++repeat) {
    const std::string again = call_function(function, turn, repeat).summary();
    if (again == summary) continue;
    std::string message = turn.step_type;
    message += " is not deterministic; take times and random numbers from the flow, ";
    message += "and anything else from a step\n  it answered: ";
    throw testing::WorkflowFault(message.append(summary).append("\n  in a replay: ").append(again));
  }
  return taken;
}

/// A turn without its history, and the summary of its answer in a replay.
struct ReplayedTurn {
  Turn turn;
  std::string summary;
};

/// Takes a function's turns again while it is kept, and throws WorkflowFault unless the answers are
/// those of the replays. It ends at a turn that needs the history.
inline void take_turns_kept(const stepd_step& function, ExportedTurn exported,
                            const std::vector<ReplayedTurn>& turns) {
  std::string cache;
  const auto take = [&](Turn turn) {
    turn.keep = true;
    turn.cache = std::exchange(cache, {});
    exported.workflow = std::move(turn);
    TakenTurn taken = call_function(function, exported, 0);
    cache = taken.answer().cache;
    return taken;
  };
  std::string difference;
  for (const ReplayedTurn& each : turns) {
    const TakenTurn taken = take(each.turn);
    if (taken.has_run && taken.summary() != each.summary) {
      difference = each.summary + "\n  when it is kept: " + taken.summary();
    }
    if (cache.empty() || !difference.empty()) break;
  }
  // A turn that does not follow the last one evicts the function.
  if (!cache.empty()) static_cast<void>(take({.operations = 1, .more = true}));
  if (difference.empty()) return;
  throw testing::WorkflowFault(exported.step_type + " is not deterministic; let it read no " +
                               "variable outside itself\n  it answered: " + difference);
}

/// Returns the operations that the function starts if the results of its history come at other
/// times. No step runs. The list is empty if the function then takes another way.
[[nodiscard]] inline std::vector<AskedOperation> operations_at_other_times(
    const stepd_step& function, ExportedTurn exported) {
  constexpr std::int64_t delay_ms = 90'061'001;
  Turn& turn = exported.workflow;
  turn.results = std::exchange(turn.history, {}).results;
  turn.operations = 0;
  turn.memo.erase("replies");  // They may contain the times.
  turn.started_at_ms += delay_ms;
  std::int64_t shift_ms = delay_ms;
  for (TurnResult& result : turn.results) result.at_ms += ++shift_ms;
  try {
    return call_function(function, exported, 0).answer().start;
  } catch (const testing::WorkflowFault&) {
    return {};
  }
}

}  // namespace stepd::detail
