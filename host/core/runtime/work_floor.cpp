#include "host/core/runtime/work_floor.hpp"

#include <pthread.h>

#include <algorithm>
#include <mutex>
#include <utility>

#include "base/system/cpu_meter.hpp"
#include "base/system/thread_clock.hpp"
#include "host/core/values/job_values.hpp"
#include "model/call_silence.hpp"
#include "model/damage.hpp"
#include "model/http_connection.hpp"
#include "model/pending_sends.hpp"

namespace stepd::runtime {

namespace {

constexpr engine::Duration worker_may_be_had_after = std::chrono::seconds(1);

/// What a call may ask of the host, led on to the sink.
class SinkPorts final : public plugin::CallPorts {
 public:
  SinkPorts(WorkFloor& floor, const engine::CallRequest& request, CallSlot& slot,
            std::stop_token stop)
      : floor_(floor), request_(request), slot_(slot), stop_(std::move(stop)) {
    seen_.has_begun_at_checkpoint = !request.checkpoint.empty();
  }

  plugin::HostAnswer answer(plugin::CallQuestion question) override {
    heartbeat();
    const auto* record = std::get_if<plugin::SaveRecord>(&question);
    if (record != nullptr && record->sends.end() != 0) seen_.count = record->sends.end();
    try {
      plugin::HostAnswer told = floor_.sink.answer(request_, std::move(question));
      if (const auto* blobs = std::get_if<std::vector<engine::StepBlob>>(&told)) {
        seen_.has_begun_at_checkpoint = std::ranges::any_of(*blobs, [this](const auto& blob) {
          return blob.kind == engine::StepBlob::Kind::checkpoint && blob.phase == request_.phase;
        });
      }
      if (floor_.large_values != nullptr) fill(told);
      return told;
    } catch (const engine::DamagedRecord& damage) {
      std::call_once(damage_met_,
                     [&] { damage_ = engine::outcome_of_damage(damage, request_.phase); });
      throw;
    }
  }

  /// A call that has met a damaged record parks its step, whatever it has answered (D10).
  void correct(engine::Outcome& outcome) {
    engine::name_last_sends(outcome, request_, seen_);
    if (!damage_) return;
    damage_->used = outcome.used;
    outcome = *std::move(damage_);
  }

  void heartbeat() override { slot_.sign_of_life(floor_.clock.steady()); }

  void begins(const std::function<plugin::CpuClock()>& clock) override {
    if (!slot_.is_measured()) return;
    floor_.watch.look_by(slot_.measure(clock(), floor_.clock.steady()));
  }

  void progress(std::uint32_t permille, std::string note) override {
    heartbeat();
    floor_.sink.progressed(request_, permille, std::move(note));
  }

  void log(std::int32_t level, std::string_view message, std::string_view fields_json) override {
    if (floor_.log) floor_.log({request_, level, message, fields_json});
  }

  void log_process_output(std::string_view line) override {
    if (floor_.log) floor_.log({request_, STEPD_LOG_INFO, line, {}, true});
  }

  void stream(std::string_view chunk) override {
    const std::scoped_lock lock(stream_mutex_);
    if (floor_.stream) floor_.stream({request_, chunks_++, chunk});
  }

  std::shared_ptr<void> lease_memory(std::size_t bytes) override {
    return floor_.large_values == nullptr ? nullptr : lease(floor_.large_values->incoming(), bytes);
  }

  engine::Now now() override { return floor_.clock.now(); }

 private:
  /// A call that is to stop goes on without a lease, because its answer must not be lost.
  plugin::ByteBudget::Lease lease(plugin::ByteBudget& budget, std::size_t bytes) {
    if (bytes <= engine::readable_bytes_max) return nullptr;
    slot_.pause(floor_.clock.steady());
    plugin::ByteBudget::Lease taken = budget.lease(bytes, stop_);
    slot_.resume(floor_.clock.steady());
    floor_.watch.look_by(floor_.clock.steady());
    return taken;
  }

  /// Fills in the outputs of earlier steps and of children (Z5).
  void fill(plugin::HostAnswer& told) {
    if (auto* own = std::get_if<plugin::WholeOutput>(&told)) own->memory = fill_all({&own->json});
    std::span<plugin::ChildNow> children;
    if (auto* list = std::get_if<std::vector<plugin::ChildNow>>(&told)) children = *list;
    auto* one = std::get_if<std::optional<plugin::ChildNow>>(&told);
    if (one != nullptr && one->has_value()) children = {&**one, 1};
    std::vector<text::JsonText*> outputs;
    for (plugin::ChildNow& child : children) {
      if (child.outcome) outputs.push_back(&child.outcome->output);
    }
    if (!outputs.empty()) children.front().memory = fill_all(outputs);
  }

  /// A function's turn may hold a lease already, and must not wait for a second one (Z6).
  plugin::ByteBudget::Lease fill_all(const std::vector<text::JsonText*>& outputs) {
    std::size_t bytes = 0;
    for (const text::JsonText* output : outputs) bytes += engine::whole_size(output->view());
    auto taken = request_.is_function ? nullptr : lease(floor_.large_values->outgoing(), bytes);
    values::PartReader parts(floor_.large_values->reader(), request_.tenant);
    for (text::JsonText* output : outputs) *output = parts.filled(*output);
    return taken;
  }

  WorkFloor& floor_;
  const engine::CallRequest& request_;
  CallSlot& slot_;
  const std::stop_token stop_;
  engine::SendsSeen seen_;     // A call reads and saves its records one at a time.
  std::once_flag damage_met_;  // A call may ask from several threads.
  std::optional<engine::Outcome> damage_;
  std::mutex stream_mutex_;  // It keeps the chunks in the order of their indexes.
  std::uint64_t chunks_ = 0;
};

engine::SteadyPoint first_look(const engine::CallRequest& request, engine::SteadyPoint now,
                               std::optional<engine::Duration> stuck_after,
                               const CallBudget* budget) {
  auto soonest = engine::call_silence_max();
  if (request.timeout > engine::Duration::zero()) soonest = std::min(soonest, request.timeout);
  if (request.heartbeat > engine::Duration::zero()) soonest = std::min(soonest, request.heartbeat);
  if (stuck_after) soonest = std::min(soonest, *stuck_after);
  if (budget && budget->time) soonest = std::min(soonest, *budget->time);
  return now + soonest;
}

/// What this thread has had of a processor from now on.
plugin::CpuClock clock_of_this_thread() {
  clockid_t clock{};
  if (::pthread_getcpuclockid(::pthread_self(), &clock) != 0) return [] { return std::nullopt; };
  return [clock, before = plugin::cpu_of_this_thread()]() -> std::optional<engine::Duration> {
    const auto now = plugin::cpu_of(clock);
    return now ? std::optional(*now - before) : std::nullopt;
  };
}

/// Counts the call for the connection that it names, and adds that name to its error (X90).
void attribute_to_connection(StepCounters& counters, const engine::CallRequest& request,
                             engine::OutcomeKind kind, engine::Outcome& outcome) {
  const std::string name = engine::connection_in(request.type, request.args);
  engine::Error& error = outcome.error;
  if (name.empty() || error.code == engine::unknown_connection_code) return;
  StepCounters::Place& counter = counters.of(name);
  counter.begin();
  counter.end(kind, outcome.used);
  if (kind == engine::OutcomeKind::timed_out && error.code.empty()) {
    error = {"timed_out", "the call ran longer than its time-out", {}};
  }
  const std::string_view details = error.details.empty() ? "{}" : error.details.view();
  if (error.code.empty() || !details.starts_with('{') ||
      !text::child(details, "connection").empty()) {
    return;
  }
  error.details = text::JsonText(R"({"connection":)" + text::in_quotes(name) +
                                 (details.find('"') == details.npos ? "" : ",") +
                                 std::string(details.substr(1)));
}

}  // namespace

bool says_only_that_it_stopped(engine::OutcomeKind kind) {
  using engine::OutcomeKind;
  return kind == OutcomeKind::retry || kind == OutcomeKind::effect_unknown ||
         kind == OutcomeKind::cancelled || kind == OutcomeKind::suspended;
}

engine::Outcome stopped_before_it_began() {
  engine::Outcome outcome;
  outcome.kind = engine::OutcomeKind::not_started;
  outcome.error = {
      .code = "not_started", .message = "asked to stop before any of its code ran", .details = {}};
  return outcome;
}

std::vector<engine::CallReported> without_worker(const std::deque<engine::BoxedCall>& requests,
                                                 const std::string& fact) {
  engine::Outcome outcome;
  outcome.kind = engine::OutcomeKind::not_started;
  outcome.error = {.code = "no_worker",
                   .message = "no thread could be made to run it: " + fact +
                              "; raise the limit on this host's threads (TasksMax, ulimit -u)",
                   .details = {}};
  outcome.retry_after = worker_may_be_had_after;
  std::vector<engine::CallReported> reports;
  for (const auto& request : requests) {
    reports.push_back({.call = request->id, .outcome = outcome, .took = {}});
  }
  return reports;
}

WorkPlace::WorkPlace(WorkFloor& floor, CallWatch::OnStuck on_stuck)
    : floor_(floor), slot_(std::make_shared<CallSlot>()), counter_(floor.counters) {
  floor_.watch.add(slot_, std::move(on_stuck));
}

WorkPlace::~WorkPlace() { floor_.watch.remove(slot_); }

void WorkPlace::begin(const engine::CallRequest& request,
                      std::optional<engine::Duration> stuck_after) {
  call_ = request.id;
  began_ = floor_.clock.steady();
  const CallBudget* budget = nullptr;
  if (const auto set = floor_.budgets.find(request.type); set != floor_.budgets.end()) {
    budget = &set->second;
  }
  stop_ = slot_->begin(request, began_, stuck_after, budget);
  floor_.watch.look_by(first_look(request, began_, stuck_after, budget));
}

StepCaller::Share WorkPlace::send_ahead(std::span<const engine::CallRequest* const> calls) const {
  // What has a budget is measured from its own begin on.
  const auto is_bounded = [this](const engine::CallRequest* call) {
    return floor_.budgets.contains(call->type);
  };
  const auto bounded =
      floor_.budgets.empty() ? calls.end() : std::ranges::find_if(calls, is_bounded);
  if (bounded == calls.begin()) return {.count = 1};
  return floor_.caller.send_ahead({calls.begin(), bounded}, floor_.clock.now().wall);
}

engine::CallReported WorkPlace::run(const engine::CallRequest& request, plugin::CallsAhead* ahead) {
  counter_.begin(request.type);
  SinkPorts ports(floor_, request, *slot_, stop_);
  auto outcome = ahead ? ahead->next(request, ports, stop_) : std::nullopt;
  // It may have been over before its turn came.
  const auto told = outcome ? outcome->used.ran : std::nullopt;
  if (ahead && !outcome && stop_.stop_requested()) outcome = stopped_before_it_began();
  if (!outcome) outcome = run_now(request, ports);
  const auto took = told.value_or(floor_.clock.steady() - began_);
  // Without the way to its process and back, which is long under load: a type that had lost the
  // quick lane by it would never get back there.
  const auto in_its_code = std::min(took, outcome->used.ran.value_or(took));
  ports.correct(*outcome);
  if (!outcome->messages.empty()) floor_.sink.add_outbox_jobs(request, *outcome);
  complete(*outcome, request, took);
  if (floor_.large_values != nullptr)
    values::attach_cutter(*floor_.large_values, request, *outcome);
  return {.call = request.id, .outcome = *std::move(outcome), .took = in_its_code};
}

engine::Outcome WorkPlace::run_now(const engine::CallRequest& request, plugin::CallPorts& ports) {
  if (!floor_.caller.runs_here(request)) return floor_.caller.run(request, ports, stop_);
  ports.begins(clock_of_this_thread);
  const plugin::CpuMeter meter(request.quick);
  auto outcome = floor_.caller.run(request, ports, stop_);
  outcome.used.cpu = meter.spent();
  return outcome;
}

/// With what the host has seen of it itself.
void WorkPlace::complete(engine::Outcome& outcome, const engine::CallRequest& request,
                         engine::Duration took) {
  CallSlot::Seen seen = slot_->end();
  stop_ = std::stop_token();
  engine::Usage& used = outcome.used;
  if (outcome.kind == engine::OutcomeKind::not_started) {
    used = {};
    return counter_.end(outcome.kind, used);
  }
  used.waited = std::max(began_ - request.ready_since, engine::Duration::zero());
  used.ran = took;
  if (!used.cpu) used.cpu = seen.cpu;
  // No thread has a processor for longer than there is time.
  if (used.cpu) used.cpu = std::min(*used.cpu, took);
  const bool overran = seen.overran && says_only_that_it_stopped(outcome.kind);
  if (overran && seen.over_budget) outcome.error = *std::move(seen.over_budget);
  if (overran) floor_.caller.timed_out(request);
  const engine::OutcomeKind kind = overran ? engine::OutcomeKind::timed_out : outcome.kind;
  counter_.end(kind, used);
  if (floor_.connection_counters != nullptr) {
    attribute_to_connection(*floor_.connection_counters, request, kind, outcome);
  }
}

}  // namespace stepd::runtime
