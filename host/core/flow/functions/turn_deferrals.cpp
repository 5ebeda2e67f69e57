#include "host/core/flow/functions/turn_deferrals.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/rules/job_state.hpp"
#include "model/codec.hpp"

namespace stepd::flow {
namespace {

constexpr std::size_t deferred_max = 100;
constexpr std::size_t deferred_bytes_max = std::size_t{1} << 20U;
constexpr std::string_view deferred_label = " deferred";  // It comes between digest and name.

/// Returns a name without its count: an id, or a step type and `#`.
std::string_view without_count(std::string_view name) {
  const std::size_t mark = name.find('#');
  return mark == std::string_view::npos ? name : name.substr(0, mark + 1);
}

/// These are elements of an answer's list `defer`.
struct DeferralChanges {
  std::vector<std::string_view> added{};
  std::vector<std::string_view> changed{};  // Each is taken for a recorded one of another digest.
  std::string unpaired{};  // This names a recorded step that the code has not reached.
};

/// A deploy may have moved a recorded step or changed its arguments, and it must still run once. So
/// those with equal digests are paired first, and then the rest by type or id. A step beyond the
/// `replayed` ones is other work than the `earlier` ones of its type, which previous turns
/// recorded.
DeferralChanges compare_deferrals(std::span<const std::string_view> wanted, std::size_t replayed,
                                  std::vector<std::string> recorded, std::size_t earlier) {
  DeferralChanges changes;
  std::vector<bool> is_paired(wanted.size());
  for (const bool needs_digest : {true, false}) {
    for (std::size_t at = 0; at < wanted.size(); ++at) {
      if (is_paired[at]) continue;
      const std::string name = string_field(wanted[at], "name");
      const std::string digest = string_field(wanted[at], "digest");
      const bool may_be_earlier = needs_digest || at < replayed || without_count(name) == name;
      const auto candidates = std::span(recorded).subspan(may_be_earlier ? 0 : earlier);
      const auto same = std::ranges::find_if(candidates, [&](std::string_view operation) {
        return !operation.empty() &&
               without_count(operation_name(operation)) == without_count(name) &&
               (!needs_digest || operation_digest(operation) == digest);
      });
      is_paired[at] = same != candidates.end();
      if (is_paired[at]) same->clear();
      if (!needs_digest) (is_paired[at] ? changes.changed : changes.added).push_back(wanted[at]);
    }
  }
  for (const std::string& operation : recorded) {
    if (!operation.empty()) changes.unpaired = operation_name(operation);
  }
  return changes;
}

/// A turn that fails or is stopped records its deferred steps, but no checkpoint. If it is
/// repeated, only the journal has them.
void add_deferred_from_journal(const FlowCall& call, OperationKeys& keys) {
  if (!call.request.has_blobs) return;  // This is the step's first call.
  const auto loaded = call.reader.find(call.request.id.job);
  if (!loaded) return;
  engine::JobState job = engine::fold(*loaded);
  auto& recorded = job.deferred.ensure()[call.request.step_index].waiting;
  for (std::size_t at = keys.deferred().size(); at < recorded.size(); ++at) {
    std::string& operation = recorded[at].operation;
    operation.erase(operation.find(' '), deferred_label.size());
    static_cast<void>(keys.add_deferred(operation));
  }
}

[[noreturn]] void refuse_deferred(std::string_view json, const std::string& fact) {
  refuse_as_bug("the deferred step " + text::in_quotes(string_field(json, "name")) + ' ' + fact);
}

void require_deferrable(std::string_view json) {
  if (string_field(json, "step") == engine::submit_step_type) {
    refuse_deferred(json, "is a submit; defer a workflow function that submits the job");
  }
  for (const std::string option : {"compensate", "within"}) {
    const std::string_view value = text::child(json, option);
    if (value.empty() || value == "null") continue;
    refuse_deferred(json, "is never rolled back; remove its option " + option);
  }
}

}  // namespace

std::vector<engine::DeferredStep> new_deferred_steps(const FlowCall& call, const CheckJob& check,
                                                     std::span<const std::string_view> wanted,
                                                     std::size_t replayed, OperationKeys& keys) {
  std::size_t bytes = 0;
  for (const std::string_view json : wanted) {
    bytes += json.size();
    if (bytes <= deferred_bytes_max) continue;
    refuse_deferred(json,
                    "passes the limit of 1 MiB for all deferred steps; store large content "
                    "elsewhere and pass a reference to it");
  }
  const std::size_t earlier = keys.deferred().size();
  DeferralChanges changes = compare_deferrals(wanted, replayed, keys.deferred(), earlier);
  if (!changes.added.empty()) {
    add_deferred_from_journal(call, keys);
    changes = compare_deferrals(wanted, replayed, keys.deferred(), earlier);
  }
  for (const std::string_view json : changes.changed) {
    call.notice(engine::NoticeCode::deferred_changed, text::in_quotes(string_field(json, "name")));
  }
  if (!changes.added.empty() && !changes.unpaired.empty()) {
    call.notice(engine::NoticeCode::deferred_replaced, text::in_quotes(changes.unpaired));
  }
  std::vector<engine::DeferredStep> steps;
  for (const std::string_view json : changes.added) {
    if (keys.deferred().size() == deferred_max) {
      refuse_deferred(json, "passes the limit of 100 deferred steps; defer it in a sub-workflow");
    }
    require_deferrable(json);
    const auto make_cleanup = [](engine::JobDefinition& body, std::string_view /*operation*/) {
      body.enclosure = engine::Enclosure{.is_cleanup = true, .is_deferred = true};
    };
    const auto number = static_cast<std::uint32_t>(keys.deferred().size());
    const engine::Spawn spawn = start_operation(call, check, number, json, make_cleanup);
    std::string operation = spawn.operation;
    operation.insert(operation.find(' '), deferred_label);
    steps.push_back({.key_name = keys.add_deferred(spawn.operation),
                     .operation = std::move(operation),
                     .definition = engine::encode(*spawn.definition)});
  }
  return steps;
}

}  // namespace stepd::flow
