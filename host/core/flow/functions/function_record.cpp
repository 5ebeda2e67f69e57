#include "host/core/flow/functions/function_record.hpp"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <map>
#include <numeric>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/flow_iteration.hpp"
#include "host/core/flow/flow_residue.hpp"
#include "host/core/flow/functions/features.hpp"
#include "host/core/flow/functions/timeouts.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/damage.hpp"
#include "model/function_instance.hpp"

namespace stepd::flow {
namespace {

constexpr std::uint32_t patch_check_mask = 3;
constexpr std::uint32_t has_more_flag = 4;
constexpr std::uint32_t cleans_up_flag = 8;
constexpr std::uint32_t inherited_values_flag = 16;
/// A function should continue as new from here on, while its replay is still cheap (I7).
constexpr std::uint32_t long_history_operations = 500;
constexpr std::uint64_t long_history_bytes = std::uint64_t{2} << 20U;

std::string json_list(const std::vector<std::string>& elements) {
  std::string list = "[";
  for (const std::string& element : elements) list.append(list.size() == 1 ? "" : ",") += element;
  return list + ']';
}

std::int64_t stored_number(std::string_view json) { return std::stoll(std::string(json)); }

std::string result_head(const storage::ChildLine& child, const engine::ChildOutcome& outcome,
                        std::string_view state) {
  const engine::TimePoint at = outcome.settled_at.value_or(engine::TimePoint{});
  return R"({"operation":)" + std::to_string(operation_of(child.key)) + R"(,"state":)" +
         text::in_quotes(state) + R"(,"at_ms":)" +
         std::to_string(at.time_since_epoch() / std::chrono::milliseconds(1));
}

engine::Error effect_left_by(const storage::ChildLine& child, const engine::Error& cause) {
  return {.code = cause.code.empty() ? std::string(engine::effect_left_code) : cause.code,
          .message = "operation " + std::to_string(operation_of(child.key)) + " (job " +
                     engine::to_text(child.job) + ") has left an effect" +
                     (cause.message.empty() ? "" : ": " + cause.message),
          .details = cause.details};
}

std::string operation_json(std::string_view operation, bool is_discarded) {
  return R"({"name":)" + text::in_quotes(operation_name(operation)) + R"(,"digest":)" +
         text::in_quotes(operation_digest(operation)) +
         (is_discarded ? R"(,"discarded":true})" : R"(,"discarded":false})");
}

/// A rerun's history begins with what it has kept (H12).
void add_kept_history(std::vector<std::string>& operations, std::vector<std::string>& results,
                      const FunctionState& state) {
  KeptHistory kept = KeptHistory::from(*state.kept);
  for (std::size_t number = 0; number < kept.operations.size(); ++number) {
    const KeptOperation& each = kept.operations[number];
    if (!operations.at(number).empty()) continue;
    operations[number] = operation_json(each.operation, each.is_discarded);
  }
  kept.results.resize(state.kept_results);
  std::ranges::move(results, std::back_inserter(kept.results));
  results = std::move(kept.results);
}

/// Returns the places of the moved results by their numbers.
std::map<std::int64_t, std::size_t> places_in(const FunctionState& state) {
  std::map<std::int64_t, std::size_t> places;
  for (const MovedResult& each : state.moved) places[each.number] = each.place;
  return places;
}

/// Returns the beginning of both the stored JSON object and a turn.
std::string opening_of(const FunctionState& state) {
  constexpr std::size_t usual_bytes = 300;
  std::string json;
  json.reserve(usual_bytes);
  json.append(R"({"started_at_ms":)").append(std::to_string(state.started_at_ms));
  json.append(R"(,"patches":)").append(json_of_patches(state.patches));
  if (!state.cache.empty()) text::append_quoted(json.append(R"(,"cache":)"), state.cache);
  if (!state.origins.empty()) json.append(R"(,"origins":)") += json_of_origins(state.origins);
  return json;
}

std::string stored_request(const RequestState& request) {
  std::string json = R"(,"request":{"version":)" + std::to_string(request.version);
  if (!request.state.empty()) json.append(R"(,"state":)") += request.state.view();
  if (!request.next.empty()) json.append(R"(,"next":)") += request.next.view();
  if (!request.sends.empty()) json.append(R"(,"sends":)") += request.sends.view();
  return json + '}';
}

RequestState request_in(std::string_view json) {
  const auto [version, state, next, sends] =
      text::fields_named(json, "version", "state", "next", "sends");
  return {.version = static_cast<std::uint64_t>(stored_number(version)),
          .state = text::JsonText(std::string(state)),
          .next = text::JsonText(std::string(next)),
          .sends = text::JsonText(std::string(sends))};
}

text::JsonText stored_json(const FunctionState& state) {
  std::string json = opening_of(state);
  if (!state.key.empty()) json.append(R"(,"key":)").append(text::in_quotes(state.key));
  std::vector<std::uint32_t> moved;
  for (const MovedResult& each : state.moved) moved.insert(moved.end(), {each.place, each.number});
  if (!moved.empty()) json.append(R"(,"moved":)") += json_of_numbers(moved);
  if (state.singly_until > state.seen) {
    json.append(R"(,"singly_until":)") += std::to_string(state.singly_until);
  }
  if (!state.unread.empty()) json.append(R"(,"unread":)") += json_of_numbers(state.unread);
  if (!state.event_keys.empty()) {
    json.append(R"(,"event_keys":)") += json_of_patches(state.event_keys);
  }
  state.keys.store(json);
  if (const auto& report = state.patch_report) {
    json.append(R"(,"patch_record":{"missed":)").append(json_of_patches(report->missed));
    json.append(R"(,"after":)").append(report->after) += '}';
  }
  if (state.kept_results != 0) json.append(R"(,"kept":)") += std::to_string(state.kept_results);
  if (const auto& cancel = state.cancel) {
    json.append(R"(,"cancel":{"seen":)").append(std::to_string(cancel->seen));
    json.append(R"(,"stopped_until":)").append(std::to_string(cancel->stopped_until));
    json.append(R"(,"unread":)").append(json_of_numbers(cancel->unread));
    json.append(R"(,"told":)").append(cancel->json.view()) += '}';
  }
  if (const auto& request = state.request) json += stored_request(*request);
  if (const auto& end = state.end) {
    json.append(R"(,"end":{"seen":)").append(std::to_string(end->seen));
    json.append(R"(,"discarded":)").append(json_of_numbers(end->discarded));
    if (!end->output.empty()) json.append(R"(,"output":)").append(end->output.view());
    json += '}';
  }
  return text::JsonText(std::move(json) + '}');
}

Cancellation stored_cancellation(std::string_view json) {
  const auto [seen, until, unread, told] =
      text::fields_named(json, "seen", "stopped_until", "unread", "told");
  const std::vector<std::uint32_t> numbers = stored_numbers(unread);
  return {.operations = static_cast<std::uint32_t>(stored_number(text::child(told, "operations"))),
          .seen = static_cast<std::uint32_t>(stored_number(seen)),
          .stopped_until = static_cast<std::uint32_t>(stored_number(until)),
          .unread = {numbers.begin(), numbers.end()},
          .json = text::JsonText(std::string(told))};
}

}  // namespace

std::vector<std::uint32_t> stored_numbers(std::string_view list) {
  std::vector<std::uint32_t> numbers;
  if (list.empty()) return numbers;
  text::JsonCursor cursor(list);
  for (cursor.open(); cursor.more();) {
    numbers.push_back(static_cast<std::uint32_t>(stored_number(cursor.take())));
  }
  return numbers;
}

std::vector<std::string> parse_patches(std::string_view list) {
  std::vector<std::string> patches;
  if (list.size() <= 2) return patches;
  text::JsonCursor cursor(list);
  for (cursor.open(); cursor.more();) {
    const std::string_view name = cursor.take();
    if (name.starts_with('"')) patches.push_back(text::unquoted(name));
  }
  return patches;
}

std::string json_of_patches(const std::vector<std::string>& patches) {
  std::vector<std::string> names(patches.size());
  std::ranges::transform(patches, names.begin(), text::in_quotes);
  return json_list(names);
}

std::vector<RerunOrigin> parse_origins(std::string_view list) {
  std::vector<RerunOrigin> origins;
  if (list.empty()) return origins;
  text::JsonCursor cursor(list);
  for (cursor.open(); cursor.more();) {
    const auto [results, key, job] =
        text::fields_named(cursor.take(), "results", "idempotency_key", "job");
    origins.push_back({static_cast<std::uint32_t>(stored_number(results)), text::unquoted(key),
                       text::unquoted(job)});
  }
  return origins;
}

std::string json_of_origins(const std::vector<RerunOrigin>& origins) {
  std::vector<std::string> objects(origins.size());
  std::ranges::transform(origins, objects.begin(), [](const RerunOrigin& each) {
    return R"({"results":)" + std::to_string(each.results) + R"(,"idempotency_key":)" +
           text::in_quotes(each.idempotency_key) + R"(,"job":)" + text::in_quotes(each.job) + '}';
  });
  return json_list(objects);
}

FunctionState FunctionState::from(const Checkpoint& checkpoint) {
  FunctionState state{.operations = checkpoint.index,
                      .seen = checkpoint.seen,
                      .results_bytes = checkpoint.offset,
                      .worker = checkpoint.saved_by,
                      .patch_check = static_cast<PatchCheck>(checkpoint.flags & patch_check_mask),
                      .has_more = (checkpoint.flags & has_more_flag) != 0,
                      .cleans_up = (checkpoint.flags & cleans_up_flag) != 0,
                      .has_inherited_values = (checkpoint.flags & inherited_values_flag) != 0,
                      .memo = text::JsonText(checkpoint.memo),
                      .held = HeldOperations::from(checkpoint.held),
                      .committed = CommittedResults::from(checkpoint.committed)};
  for (const auto& [operation, kind] : checkpoint.open) {
    state.open.emplace_hint(state.open.end(), operation, static_cast<OpenOperation>(kind));
  }
  const std::string_view json = checkpoint.json.view();
  if (json.empty()) return state;
  const auto [started, patches, cache, key, origins, moved, end] = text::fields_named(
      json, "started_at_ms", "patches", "cache", "key", "origins", "moved", "end");
  state.started_at_ms = stored_number(started);
  state.patches = parse_patches(patches);
  state.cache = text::unquoted(cache);
  state.origins = parse_origins(origins);
  state.key = text::unquoted(key);
  // Most functions have none of the other fields, which are stored after the key.
  if (!key.empty() && key.data() + key.size() == &json.back()) return state;
  state.keys = OperationKeys::from(json);
  const auto [patch_record, kept, singly, unread, event_keys, cancel, request] = text::fields_named(
      json, "patch_record", "kept", "singly_until", "unread", "event_keys", "cancel", "request");
  if (!request.empty()) state.request = request_in(request);
  if (!cancel.empty()) state.cancel = stored_cancellation(cancel);
  state.event_keys = parse_patches(event_keys);
  if (!patch_record.empty()) {
    state.patch_report = {.missed = parse_patches(text::child(patch_record, "missed")),
                          .after = std::string(text::child(patch_record, "after"))};
  }
  if (!kept.empty()) state.kept_results = static_cast<std::uint32_t>(stored_number(kept));
  if (!singly.empty()) state.singly_until = static_cast<std::uint32_t>(stored_number(singly));
  for (const std::uint32_t operation : stored_numbers(unread)) state.unread.insert(operation);
  const auto pairs = stored_numbers(moved);
  for (std::size_t at = 1; at < pairs.size(); at += 2)
    state.moved.push_back({pairs[at - 1], pairs[at]});
  if (end.empty()) return state;
  state.end = {.output = text::JsonText(std::string(text::child(end, "output"))),
               .seen = static_cast<std::uint32_t>(stored_number(text::child(end, "seen"))),
               .discarded = stored_numbers(text::child(end, "discarded"))};
  return state;
}

Checkpoint FunctionState::stored() const {
  Checkpoint checkpoint{.index = operations,
                        .offset = results_bytes,
                        .seen = seen,
                        .json = stored_json(*this),
                        .saved_by = worker,
                        .flags = static_cast<std::uint32_t>(patch_check) |
                                 (has_more ? has_more_flag : 0) | (cleans_up ? cleans_up_flag : 0) |
                                 (has_inherited_values ? inherited_values_flag : 0),
                        .memo = std::string(memo.view()),
                        .held = held.stored(),
                        .committed = committed.stored()};
  for (const auto& [operation, kind] : open) {
    checkpoint.open.emplace_hint(checkpoint.open.end(), operation,
                                 static_cast<std::uint64_t>(kind));
  }
  return checkpoint;
}

FunctionState FunctionState::before_cancel() && {
  if (const auto stopped = std::exchange(cancel, {})) {
    operations = stopped->operations;
    seen = stopped->seen;
    unread = stopped->unread;
  }
  return std::move(*this);
}

std::vector<std::uint32_t> FunctionState::single_results() const {
  if (singly_until <= seen) return {};
  std::vector<std::uint32_t> numbers(singly_until - seen);
  std::iota(numbers.begin(), numbers.end(), seen + 1);
  for (const auto& [number, place] : places_in(*this)) {
    if (place > seen) numbers.at(place - seen - 1) = static_cast<std::uint32_t>(number);
  }
  return numbers;
}

void restate_returned_output(engine::Outcome& outcome) {
  if (outcome.kind != engine::OutcomeKind::suspended || !outcome.checkpoint ||
      !text::has_stand_in(outcome.output.view())) {
    return;
  }
  FunctionState state = FunctionState::from(decoded_checkpoint(*outcome.checkpoint));
  if (state.end) state.end->output = outcome.output;
  outcome.checkpoint = encoded_checkpoint(state.stored());
}

std::uint32_t operation_of(std::string_view key) {
  if (engine::is_name_of_undo(key)) key.remove_prefix(engine::name_of_undo("").size());
  return static_cast<std::uint32_t>(stored_number(key));
}

OperationResult result_of(storage::Reader& reader, const storage::ChildLine& child,
                          bool is_discarded) {
  using engine::JobWord;
  if (child.damaged || !child.outcome) throw engine::damage_of(child);
  const engine::ChildOutcome& outcome = *child.outcome;
  if (engine::is_name_of_undo(child.key)) {
    OperationResult result{.json = result_head(child, outcome, "undone") + '}'};
    if (outcome.word == JobWord::failed) result.fatal = effect_left_by(child, {});
    return result;
  }
  if (outcome.word == JobWord::succeeded) {
    OperationResult result{.json = result_head(child, outcome, "succeeded"), .has_succeeded = true};
    result.json.append(R"(,"output":)");
    result.json.append(outcome.output.empty() ? "null" : outcome.output.view()) += '}';
    // The job's effects stand although its output cannot be computed.
    if (!outcome.error.code.empty() && !is_discarded && hidden_effect_in(reader, child).empty()) {
      result.fatal = outcome.error;
    }
    return result;
  }
  if (outcome.word == JobWord::cancelled && outcome.error.code == engine::not_needed_code) {
    return {.json = result_head(child, outcome, "cancelled") + '}'};
  }
  const Residue residue = residue_of(reader, child.job);
  const bool is_in_doubt = residue.is_in_doubt || has_succeeded_too_late(reader, child);
  OperationResult result{.json = result_head(child, outcome, is_in_doubt ? "in_doubt" : "failed")};
  result.json.append(R"(,"error":)").append(error_json(outcome.error)) += '}';
  if (residue.has_left) {
    const bool has_failed = outcome.error.code != engine::not_needed_code;
    result.fatal = effect_left_by(child, has_failed ? outcome.error : engine::Error{});
  } else if (!is_discarded && !engine::matches({}, outcome.error.code)) {
    result.fatal = outcome.error;
  }
  return result;
}

std::string history_json(storage::Reader& reader, storage::StepOfJob step,
                         const FunctionState& state) {
  // The recorded results have a limit in bytes, but those of open operations have none (D14).
  const std::size_t page = state.open.size() > 32 ? 32 : 128;
  const FunctionState::End end = state.end.value_or(FunctionState::End{.seen = state.seen});
  const auto places = places_in(state);
  std::map<std::size_t, storage::ChildLine> moved;  // by number
  std::vector<std::string> operations(state.operations);
  std::vector<std::string> results(end.seen);
  const std::uint32_t stopped_after = state.cancel ? state.cancel->seen : 0;
  const std::uint32_t stopped_until = state.cancel ? state.cancel->stopped_until : 0;
  storage::ChildPlace after{.step = step.step, .key = ""};
  for (bool has_more = state.operations != 0; has_more;) {
    const auto children = reader.children(step.job, after, page);
    has_more = children.size() == page && children.back().step == step.step;
    for (const storage::ChildLine& child : children) {
      if (child.step != step.step) break;
      after.key = child.key;
      if (places.contains(child.number)) {
        moved[child.number] = child;
      } else if (child.number != 0 && child.number <= end.seen &&
                 (child.number <= stopped_after || child.number > stopped_until)) {
        results[child.number - 1] = result_of(reader, child, true).json;
      }
      const std::uint32_t index = operation_of(child.key);
      if (engine::is_name_of_undo(child.key) || index >= operations.size()) continue;
      const bool is_discarded = child.discarded && std::ranges::count(end.discarded, index) == 0;
      operations[index] = operation_json(child.operation, is_discarded);
    }
  }
  for (const engine::Spawn& held : state.held.spawns) {
    operations.at(operation_of(held.key)) = operation_json(held.operation, false);
  }
  for (const auto& entry : moved) {
    storage::ChildLine child = entry.second;
    const auto displaced = moved.find(places.at(child.number));
    if (displaced == moved.end() || displaced->first > end.seen) continue;
    const std::optional<engine::ChildOutcome>& other = displaced->second.outcome;
    if (child.outcome && other) child.outcome->settled_at = other->settled_at;
    results[displaced->first - 1] = result_of(reader, child, true).json;
  }
  results.erase(results.begin() + stopped_after, results.begin() + stopped_until);
  if (state.kept != nullptr) add_kept_history(operations, results, state);
  if (std::ranges::any_of(operations, &std::string::empty) ||
      std::ranges::any_of(results, &std::string::empty)) {
    throw engine::UnreadableRecord("an operation is missing from the function's history");
  }
  return R"({"operations":)" + json_list(operations) + R"(,"results":)" + json_list(results) + '}';
}

text::JsonText turn_json(const engine::JobDefinition& job, const FunctionState& state,
                         std::string_view results, std::string_view history) {
  std::string json = opening_of(state);
  json.append(R"(,"operations":)").append(std::to_string(state.operations));
  json.append(R"(,"results":[)").append(results) += ']';
  json.append(R"(,"features":)").append(turn_features);
  if (const engine::MessageLink* instance = engine::function_instance_of(job)) {
    json.append(R"(,"instance":)").append(text::in_quotes(instance->correlation));
  }
  if (const auto& request = state.request; request && job.message) {
    json.append(R"(,"instance":)").append(text::in_quotes(job.message->correlation));
    json.append(R"(,"state":)").append(request->state.empty() ? "null" : request->state.view());
  }
  if (!state.memo.empty()) json.append(R"(,"memo":)").append(state.memo.view());
  if (!state.accepted.empty()) json.append(R"(,"accepted":)").append(state.accepted.view());
  if (state.has_more) json += R"(,"more":true)";
  if (state.cancel) json.append(R"(,"cancel":)").append(state.cancel->json.view());
  if (state.operations >= long_history_operations || state.results_bytes >= long_history_bytes) {
    json += R"(,"should_continue":true)";
  }
  if (!history.empty()) json.append(R"(,"history":)").append(history);
  return text::JsonText(std::move(json) + '}');
}

}  // namespace stepd::flow
