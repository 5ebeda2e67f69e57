#include "tests/limits/test_host.hpp"

#include <algorithm>
#include <utility>

#include "host/core/flow/child_undo.hpp"
#include "host/core/runtime/recorded_settings.hpp"
#include "host/core/schedule/firing.hpp"
#include "model/codec.hpp"
#include "tests/support/faulty_store.hpp"

namespace stepd::limits_tests {

using namespace engine;
using namespace std::chrono_literals;

namespace {

constexpr int rounds_max = 500;
constexpr std::size_t rows_max = 100;

}  // namespace

TestHost::TestHost(const HostOptions& options) : options_(options) {
  if (options.on_sqlite) sqlite_.emplace();
  start();
}

storage::Store& TestHost::store() { return sqlite_ ? sqlite_->store() : memory_.store(); }
storage::Reader& TestHost::reader() { return sqlite_ ? sqlite_->reader() : memory_.reader(); }

void TestHost::start() {
  epoch_ = store().acquire({static_cast<std::uint64_t>(epoch_.value) + 1});
  store().move_waits(epoch_, clock_.now.wall, Duration::zero());
  EngineSettings settings{.epoch = epoch_,
                          .highest_id = store().highest_id(),
                          .eras = store().eras(),
                          .lineage = store().lineage(),
                          .window = options_.window,
                          .calls_max = options_.calls_max,
                          .set_aside_after = 500ms,
                          .quick_below = Duration::zero(),
                          .definitions_revision = reader().definitions_revision()};
  runtime::read_queues_and_limits(reader(), settings);
  static const auto catalogue = std::make_shared<const Catalogue>(step_types());
  engine_ = std::make_unique<Engine>(std::move(settings), catalogue);
}

void TestHost::crash(Duration downtime, Duration leap) {
  ++judge_.seen["crashes"];
  for (const Call& call : std::exchange(calls_, {})) judge_.call_ends(call.request.id);
  events_.clear();
  turns_.clear();
  pass(downtime);
  if (leap != Duration::zero()) this->leap(leap);
  sqlite_ ? sqlite_->restart() : memory_.restart();
  judge_.restarted();
  doubts_schedules_ = true;
  start();
  post_edit();
  for (const auto& [token, event] : unanswered_) events_.push_back(event);
}

void TestHost::define(const DefinitionSpec& spec) {
  edit_ = {spec, reader().definitions_revision()};
  post_edit();
}

void TestHost::post_edit() {
  if (!edit_) return;
  const StoredDefinition row = row_of(edit_->spec, clock_.now.wall);
  events_.emplace_back(DefinitionsAsked{++token_, {.revision = edit_->revision, .rows = {row}}});
}

void TestHost::submit(const JobSpec& spec) {
  remember_children(spec);
  const auto definition = definition_of(spec);
  events_.emplace_back(Submission{++token_, definition, encode(*definition),
                                  SubmitKey{spec.name, {std::string(32, 'c')}}});
  unanswered_.emplace(token_, events_.back());
}

void TestHost::remember_children(const JobSpec& spec) {
  children_[spec.name] = spec.children;
  for (const JobSpec& child : spec.children) remember_children(child);
}

void TestHost::ask(JobId job, Verb verb) {
  if (verb.kind != Verb::Kind::reschedule) judge_.disturbed(job);
  verb.request_id = "request " + std::to_string(++token_);
  events_.emplace_back(VerbRequested{token_, job, std::move(verb)});
  unanswered_.emplace(token_, events_.back());
}

bool TestHost::poll_schedules() {
  if (judge_.schedules().empty()) return false;
  const TimePoint now = clock_.now.wall;
  const PolicyDefaults defaults;
  const Limits limits;
  bool fires = false;
  for (const StoredDefinition& row : doubts_schedules_
                                         ? reader().definitions_of_kind(DefinitionKind::schedule)
                                         : reader().due_schedules(now, rows_max)) {
    auto firing = schedule::fire(row, now, {step_types(), defaults, limits}, 2);
    if (!firing) continue;
    if (!firing->progress.error.empty()) throw Breach("S1: " + firing->progress.error);
    firing->reply = ++token_;
    events_.emplace_back(*std::move(firing));
    fires = true;
  }
  return fires;
}

void TestHost::end_call(std::size_t index, OutcomeKind outcome) {
  const CallRequest request = std::move(calls_.at(index).request);
  calls_.erase(calls_.begin() + static_cast<std::ptrdiff_t>(index));
  judge_.call_ends(request.id);
  Outcome result{.kind = outcome};
  if (outcome != OutcomeKind::succeeded) result.error = {"scripted", "as the test asks"};
  if (outcome == OutcomeKind::succeeded && request.type == "spawn") add_children(request, result);
  events_.emplace_back(CallReported{request.id, std::move(result), 1s});
}

/// Its compensation undoes the children that can be undone.
void TestHost::add_children(const CallRequest& request, Outcome& outcome) {
  for (const JobSpec& child : children_.at(request.job_name)) {
    const bool is_execute = request.phase == Phase::execute;
    const std::string key = is_execute ? child.name : name_of_undo(child.name);
    if (reader().child(request.id.job, {request.step_index, key})) continue;
    if (is_execute) {
      outcome.spawns.push_back({.key = key, .definition = definition_of(child)});
      continue;
    }
    const auto checked = flow::check_undo(reader(), request, child.name);
    const auto* undo = std::get_if<std::shared_ptr<const DerivedJob>>(&checked);
    if (undo != nullptr) outcome.spawns.push_back({.key = key, .undo = *undo});
  }
  if (outcome.spawns.empty()) return;
  outcome.kind = OutcomeKind::suspended;
  outcome.wait = Wait{.children = ChildWait{}};
}

void TestHost::turn() {
  std::vector<Event> events = std::exchange(events_, {});
  Turn turn = engine_->turn(events, clock_.now);
  if (turn.batch == 0 && turn.requests.empty()) return;
  turns_.emplace_back(clock_.elapsed(), std::move(turn));
}

void TestHost::commit(std::size_t turns, const CommitFaults& faults) {
  const Duration asked_at = turns_.front().first;
  runtime::Batch batch;
  for (; turns != 0; --turns) {
    batch.add(std::move(turns_.front().second), {});
    turns_.pop_front();
  }
  if (batch.open() != 0) {
    const bool is_fatal = ++commits_ == options_.crash.commit;
    if (is_fatal && !options_.crash.after) return crash(1ms);
    write(batch, faults);
    const std::uint64_t revision = reader().definitions_revision();
    if (edit_ && revision != edit_->revision) {
      judge_.defined(edit_->spec);
      edit_.reset();
    }
    judge_.committed(reader(), asked_at);
    if (is_fatal || faults.dies_after) return crash(1ms);
  }
  carry_out(batch.conclude(false));
}

void TestHost::write(runtime::Batch& batch, const CommitFaults& faults) {
  support::FaultyStore faulty(store());
  if (faults.disk_is_full) faulty.plant(1, support::FaultyStore::Fault::fails);
  if (faults.refused) faulty.refuse(*faults.refused);
  try {
    batch.commit(faulty, epoch_);
  } catch (const storage::StoreError& error) {
    if (!faults.disk_is_full) throw;
    ++judge_.seen["failed commits"];
    batch.give_up_submits(error.what());
    batch.commit(faulty, epoch_);
  }
}

void TestHost::carry_out(runtime::Consequences consequences) {
  for (const BatchOutcome& outcome : consequences.outcomes) {
    if (!outcome.not_committed.empty()) ++judge_.seen["conflicts"];
    if (outcome.refused) {
      ++judge_.seen["refused records"];
      judge_.disturbed(*outcome.refused);
    }
    engine_->settled(outcome);
  }
  for (Event& event : consequences.events) events_.push_back(std::move(event));
  for (const BoxedCall& request : consequences.starts) {
    timeline_.append(timeline_.empty() ? "" : " ")
        .append(request->phase == Phase::compensate ? "~" : "")
        .append(request->job_name + "@")
        .append(std::to_string(clock_.now.steady.time_since_epoch() / 1ms));
    judge_.call_begins(*request);
    calls_.push_back({std::move(*request)});
  }
  for (const StopCall& stop : consequences.stops) {
    for (Call& call : calls_) call.is_stopped = call.is_stopped || call.request.id == stop.call;
  }
  for (const auto& [token, reply] : consequences.replies) unanswered_.erase(token);
  for (const StoreRequest& request : consequences.requests) serve(request);
}

void TestHost::serve(const StoreRequest& request) {
  if (const auto* claim = std::get_if<ClaimJobs>(&request)) {
    auto claimed = store().claim(epoch_, clock_.now.wall, *claim);
    events_.emplace_back(JobsClaimed{std::move(claimed.jobs), claimed.next_due});
  } else if (const auto* load = std::get_if<LoadJob>(&request)) {
    events_.emplace_back(JobLoaded{load->id, store().load(epoch_, load->id)});
  } else if (const auto* move = std::get_if<MoveWaits>(&request)) {
    store().move_waits(epoch_, clock_.now.wall, move->by);
    events_.emplace_back(WaitsMoved{});
  }
}

void TestHost::settle() {
  for (int round = 0; round < rounds_max; ++round) {
    turn();
    if (!turns_.empty()) {
      commit(turns_.size());
      continue;
    }
    const auto wake_at = engine_->wake_at();
    if ((wake_at && *wake_at <= clock_.now.steady) || poll_schedules()) continue;
    doubts_schedules_ = false;
    const Engine::Load load = engine_->load();
    return judge_.at_rest(reader(),
                          load.calls < options_.calls_max && load.jobs * 4 < options_.window * 3);
  }
  throw Breach("Q3: the host never comes to rest");
}

void TestHost::pass(Duration time) {
  clock_.now.wall += time;
  clock_.now.steady += time;
  clock_.highest_wall = std::max(clock_.highest_wall, clock_.now.wall);
}

void TestHost::leap(Duration by) {
  const bool is_back = by < Duration::zero();
  ++judge_.seen[is_back ? "leaps back" : "leaps ahead"];
  clock_.now.wall += by;
  clock_.highest_wall = std::max(clock_.highest_wall, clock_.now.wall);
  clock_.leapt_ahead += std::max(by, Duration::zero());
  clock_.was_set_back = clock_.was_set_back || is_back;
  doubts_schedules_ = doubts_schedules_ || is_back;
  judge_.clock_leapt();
}

std::optional<Duration> TestHost::sleeps_for() {
  std::optional<Duration> shortest;
  if (const auto wake_at = engine_->wake_at()) shortest = *wake_at - clock_.now.steady;
  if (judge_.schedules().empty()) return shortest;
  for (const StoredDefinition& row : reader().due_schedules(TimePoint::max(), 1)) {
    const Duration wait = row.progress.due.value_or(clock_.now.wall) - clock_.now.wall;
    shortest = std::min(shortest.value_or(wait), wait);
  }
  return shortest;
}

void TestHost::finish() {
  for (int round = 0; const auto wait = sleeps_for(); ++round) {
    if (round == rounds_max) throw Breach("Q2: an idle host keeps waking up");
    pass(*wait);
    settle();
  }
  judge_.at_end(reader());
}

}  // namespace stepd::limits_tests
