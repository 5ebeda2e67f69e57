#include "host/features/dtm/dtm_state.hpp"

#include <algorithm>
#include <array>
#include <boost/json/value.hpp>
#include <chrono>
#include <utility>
#include <variant>

#include "base/json/json_value.hpp"
#include "host/features/dtm/dtm_job.hpp"
#include "host/features/dtm/dtm_text.hpp"
#include "model/damage.hpp"
#include "model/dtm_key.hpp"
#include "model/enumerators.hpp"

namespace stepd::http {
namespace {

/// Events come in their order; one that is seen twice counts once.
void take_event(DtmState& state, const engine::TakenEvent& event) {
  if (state.decision) return;
  if (!state.registered.empty() && event.number <= state.registered.back().number) return;
  const std::string_view data = event.data.view();
  const std::string_view forward = dtm_field(data, "forward");
  if (dtm_field(data, "branch").starts_with('{')) {
    state.registered.push_back(event);
  } else if (forward == "true" || forward == "false") {
    state.decision = text::value_of(data).as_object();
  }
}

/// A submit or abort counts once it is on disk, although a back-check has yet to end (P9, Y3).
DtmStatus status_of_prepared(const engine::JobState& job) {
  const auto* stopping = std::get_if<engine::Stopping>(&job.steps.back().condition);
  if (stopping == nullptr) return DtmStatus::prepared;
  if (stopping->cause == engine::StopCause::submitted) return DtmStatus::submitted;
  return stopping->cause == engine::StopCause::abandon ? DtmStatus::failed : DtmStatus::prepared;
}

DtmStatus status_of_two_phase(const DtmState& state) {
  const engine::JobState& job = state.job;
  if (job.settled) {
    const bool is_through = job.settled == engine::SettledState::succeeded ||
                            std::holds_alternative<engine::Compensated>(job.steps[0].condition);
    return state.goes_forward() && is_through ? DtmStatus::succeed : DtmStatus::failed;
  }
  if (state.goes_forward()) return DtmStatus::submitted;
  return state.decision || job.backward ? DtmStatus::aborting : DtmStatus::prepared;
}

}  // namespace

std::string_view name_of(DtmStatus status) {
  constexpr std::array<std::string_view, 5> names{"prepared", "submitted", "aborting", "succeed",
                                                  "failed"};
  return names.at(static_cast<std::size_t>(status));
}

std::string DtmState::gid() const {
  if (std::string gid = dtm_string(manner(), "gid"); !gid.empty()) return gid;
  const std::string_view named = dtm_field(job.definition->args.view(), "gid");
  if (named.starts_with('"')) return std::string(text::value_of(named).as_string());
  const std::string& key = job.definition->key;
  return key.substr(std::min(key.size(), engine::dtm_key_prefix.size()));
}

bool DtmState::goes_forward() const { return decision && decision->at("forward") == true; }

DtmStatus DtmState::status() const {
  if (is_two_phase()) return status_of_two_phase(*this);
  if (trans_type == "workflow") {
    if (goes_forward()) return DtmStatus::succeed;
    return decision || job.backward || job.settled ? DtmStatus::failed : DtmStatus::prepared;
  }
  if (job.settled == engine::SettledState::succeeded) return DtmStatus::succeed;
  if (job.settled) return DtmStatus::failed;
  if (job.backward) return DtmStatus::aborting;
  return engine::is_prepared(job) ? status_of_prepared(job) : DtmStatus::submitted;
}

std::string DtmState::rollback_reason() const {
  using Cause = engine::Cause::Kind;
  std::string given = decision ? dtm_string(*decision, "reason") : "";
  if (!given.empty() || !job.cause) return given;
  if (goes_forward() && status() != DtmStatus::failed) return given;  // a cancel came too late
  const engine::Error& error = job.cause->error;
  if (job.cause->kind == Cause::transaction || error.code == "aborted") return given;
  if (job.cause->kind == Cause::deadline) {
    const engine::Duration timeout = job.definition->deadline.value_or(engine::Duration());
    return "Timeout after " + std::to_string(timeout / std::chrono::seconds(1)) + " seconds";
  }
  return error.code == "failure" ? dtm_ending_in_failure(error.message) : error.message;
}

boost::json::object DtmState::manner() const {
  for (const engine::StepDefinition& step : job.definition->steps) {
    const std::string_view manner = dtm_field(dtm_literal(step.args.view()), "manner");
    if (!manner.empty()) return text::value_of(dtm_literal(manner)).as_object();
  }
  return {};
}

std::string DtmState::event_key() const {
  // Before plugin version 1.1 the key was made of the gid.
  const std::string_view args = dtm_literal(job.definition->steps.front().args.view());
  const std::string_view named = dtm_field(args, "event");
  if (named.starts_with('"')) return std::string(text::value_of(named).as_string());
  return std::string(engine::dtm_key_prefix) + engine::to_text(job.id);
}

DtmState dtm_state_of(engine::JobState job) {
  const auto type = static_cast<std::size_t>(job.definition->dtm);
  DtmState state{.trans_type = std::string(engine::enumerators<engine::DtmType>.at(type))};
  state.job = std::move(job);
  if (!state.has_events()) return state;
  for (const engine::EndedWait& wait : state.job.steps.front().ended_waits) {
    if (wait.event) take_event(state, *wait.event);
  }
  return state;
}

std::optional<DtmState> load_dtm_state(const Scope& scope, engine::JobId job) {
  auto loaded = scope.host.reader().find(job);
  if (!loaded) return std::nullopt;
  DtmState state = dtm_state_of(engine::fold(*loaded));
  if (state.job.definition->dtm == engine::DtmType::none) {
    refuse(409, "key_taken",
           "the key of this gid names job " + engine::to_text(job) +
               ", which is not a DTM transaction: use another gid");
  }
  if (!state.has_events() || state.decision) return state;
  // An event is kept, then given, then in the journal. Reading in that order misses none.
  const std::vector<engine::TakenEvent> kept = kept_dtm_events(scope, state.event_key());
  loaded = scope.host.reader().find(job);
  if (!loaded) return std::nullopt;
  if (loaded->rows.back().number != state.job.rows) state = dtm_state_of(engine::fold(*loaded));
  for (const engine::GivenEvent& given : loaded->mail.posts) take_event(state, given.event);
  for (const engine::TakenEvent& event : kept) take_event(state, event);
  return state;
}

std::optional<engine::JobId> dtm_job_of(const Scope& scope, std::string_view gid) {
  const engine::SubmitKey key{.key = dtm_key(gid), .taken_by_discarded = true};
  const auto holder =
      scope.host.reader().job_of_key(std::string(dtm_tenant), key, scope.host.now().wall);
  return holder ? std::optional(holder->id) : std::nullopt;
}

std::vector<engine::TakenEvent> kept_dtm_events(const Scope& scope, const std::string& key) {
  constexpr std::size_t most = 100'000;  // above what dtm_register_branch lets in
  const storage::EventFilter filter{
      .tenant = std::string(dtm_tenant), .key = key, .kept_only = true};
  std::vector<storage::EventLine> lines = scope.host.reader().events(filter, std::nullopt, most);
  std::ranges::reverse(lines);
  std::vector<engine::TakenEvent> events;
  events.reserve(lines.size());
  for (storage::EventLine& line : lines) {
    if (line.damaged) throw engine::damage_of_event(line.id);
    events.push_back({line.number, std::move(line.id), key, std::move(line.data), line.at});
  }
  return events;
}

}  // namespace stepd::http
