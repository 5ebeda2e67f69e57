#include "tests/cluster/simulated_workers.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include "host/core/rules/job_state.hpp"
#include "model/worker_pool.hpp"
#include "tests/cluster/cluster_host.hpp"
#include "tests/cluster/workload.hpp"

namespace stepd::cluster_tests {

using namespace engine;
using namespace std::chrono_literals;

namespace {

constexpr Duration call_lease_length = worker_outage + session_lease / 2;
constexpr std::size_t slots_of_worker = 16;

}  // namespace

bool Worker::begin(const CallRequest& request) {
  const SteadyPoint now = world_.now.steady;
  if (contact_at_ > now + 200ms) return false;
  Duration takes = duration_of(request);
  if (request.phase != Phase::execute || request.outcome_unknown) takes = 1s;
  calls_.push_back({request, link_, now + takes, world_.chance.below(3) == 0});
  return true;
}

void Worker::cut_off(Duration length) {
  contact_at_ = std::max(contact_at_, world_.now.steady + length);
  if (length < worker_outage / 2) return;
  for (const Call& call : calls_) world_.judge.allow_repeat(call.request);
}

WorkerSessions* Worker::reach(Link& link, std::span<WorkerSessions* const> hosts) {
  if (world_.now.steady - link.answered_at > session_lease / 4) {
    link.place = address ? *address : world_.chance.below(hosts.size());
  }
  return hosts[link.place];
}

void Worker::tick(std::span<WorkerSessions* const> hosts) {
  const SteadyPoint now = world_.now.steady;
  for (Call& call : calls_) run(call);
  std::erase_if(calls_, [](const Call& call) { return call.result && !call.is_named; });
  if (now < contact_at_) return;
  contact_at_ = now + 200ms;
  WorkerSessions* host = reach(link_, hosts);
  if (host != nullptr && host->offer_slots(*this)) link_.answered_at = now;
  for (Call& call : calls_) {
    host = call.is_named ? reach(call.link, hosts) : nullptr;
    using Answer = WorkerSessions::Answer;
    const Answer answer = host != nullptr ? host->hear(call.request, call.result) : Answer::none;
    if (answer == Answer::pong || answer == Answer::stop) call.link.answered_at = now;
    if (answer == Answer::stop || answer == Answer::forget) call.is_stopped = true;
    if (answer == Answer::forget) call.is_named = false;
  }
}

void Worker::run(Call& call) {
  if (call.result) return;
  const SteadyPoint now = world_.now.steady;
  const Duration time_to_kill = call.is_stubborn ? session_lease / 4 : Duration{};
  const bool has_expired = now - call.link.answered_at >= worker_outage + time_to_kill &&
                           world_.worker_bug != WorkerBug::outlives_lease;
  if (now >= call.ends_at) {
    call.result = Outcome{};
  } else if (call.is_stopped && !call.is_stubborn) {
    call.result = Outcome{.kind = OutcomeKind::cancelled};
  } else if (has_expired) {
    ++world_.judge.seen["calls ended by their lease"];
    call.result = Outcome{.kind = OutcomeKind::interrupted};
  } else {
    return;
  }
  world_.judge.call_ends(call.request, now >= call.ends_at);
}

bool WorkerSessions::offer_slots(Worker& worker) {
  std::erase_if(offers_, [&worker](const Offer& offer) { return offer.worker == &worker; });
  if (host_.is_serving()) offers_.push_back({&worker, world_.now.steady});
  return host_.is_serving();
}

WorkerSessions::Answer WorkerSessions::hear(const CallRequest& call,
                                            const std::optional<Outcome>& result) {
  const auto found = sessions_.find(call.id);
  if (found == sessions_.end()) {
    if (!host_.is_serving()) return Answer::none;
    sessions_[call.id].token = ++token_;
    host_.post(CallNamed{call.id, token_, call.module, call.session_token});
    return Answer::none;
  }
  Session& session = found->second;
  if (session.stage == Stage::attached && result) {
    session.stage = Stage::reported;
    host_.post(CallReported{call.id, *result, 1s});
  }
  if (session.stage <= Stage::handed_over || !host_.has_lease()) return Answer::none;
  const bool is_acknowledged =
      session.stage == Stage::reported &&
      (world_.worker_bug == WorkerBug::acknowledges_at_receipt || !host_.is_open(call.id));
  if (is_acknowledged || session.stage == Stage::refused) {
    sessions_.erase(found);
    return Answer::forget;
  }
  session.renewed_at = world_.now.steady;
  return session.is_stopped ? Answer::stop : Answer::pong;
}

bool WorkerSessions::send(const CallRequest& call) {
  const bool has_begun = host_.is_serving() && !offers_.empty() &&
                         offers_[world_.chance.below(offers_.size())].worker->begin(call);
  if (has_begun) {
    sessions_[call.id] = {Stage::attached, world_.now.steady};
  } else {
    const Error busy{.code = std::string(worker_busy_code)};
    host_.post(CallReported{call.id, {.kind = OutcomeKind::not_started, .error = busy}});
  }
  return has_begun;
}

void WorkerSessions::stop(const CallId& call) {
  const auto found = sessions_.find(call);
  if (found != sessions_.end()) found->second.is_stopped = true;
}

void WorkerSessions::detach(const CallId& call, std::optional<Duration> rest) {
  host_.post(CallReported{.call = call, .detachment = Detachment{rest}});
}

bool WorkerSessions::is_open_on_record(const CallId& call) const {
  const JobState job = fold(world_.shared.record().jobs.at(call.job)->kept);
  return std::ranges::any_of(job.steps, [&call](const StepState& step) {
    return is_in_call(step) && step.last_call == call.number;
  });
}

/// One adoption in eight fails because its connection has broken meanwhile.
void WorkerSessions::take_answer(ReplyToken token, Holder holder) {
  const auto found = std::ranges::find_if(
      sessions_, [token](const auto& entry) { return entry.second.token == token; });
  auto& [call, session] = *found;
  const bool can_welcome = host_.is_serving() && world_.chance.below(8) != 0;
  const bool is_handed_over = session.stage == Stage::handed_over;
  if (holder == Holder::other_host && is_open_on_record(call)) {
    if (world_.worker_bug != WorkerBug::never_asks_holder) host_.ask_for_job(call.job);
  } else if (can_welcome) {
    if (is_handed_over) world_.judge.call_is_adopted(call);
    if (is_handed_over && session.is_stopped) ++world_.judge.seen["stops sent on adoption"];
    session.stage = is_handed_over ? Stage::attached : Stage::refused;
    session.renewed_at = world_.now.steady;
    return;
  } else if (is_handed_over) {
    ++world_.judge.seen["failed adoptions"];
    detach(call);
  }
  sessions_.erase(found);
}

void WorkerSessions::follow_workers(JobId job) {
  std::erase_if(sessions_, [&](const auto& entry) {
    const auto& [call, session] = entry;
    const bool is_silent = world_.now.steady - session.renewed_at >= session_lease / 2;
    if (call.job != job || session.stage != Stage::attached || !is_silent) return false;
    ++world_.judge.seen["calls moved from a live host"];
    detach(call);
    return true;
  });
}

void WorkerSessions::keep_calls() {
  CallsKept kept;
  for (const auto& [call, session] : sessions_) {
    if (session.stage == Stage::attached) kept.calls.push_back(call);
  }
  if (world_.worker_bug != WorkerBug::stops_kept_calls) host_.post(kept);
}

void WorkerSessions::tick() {
  const SteadyPoint now = world_.now.steady;
  std::size_t calls = 0;
  std::erase_if(sessions_, [&](const auto& entry) {
    const auto& [call, session] = entry;
    if (session.stage != Stage::attached) return false;
    if (host_.is_ending() && world_.worker_bug != WorkerBug::stops_kept_calls) {
      ++world_.judge.seen["calls kept through a stop"];
      const Duration silence = now - session.renewed_at;
      const Duration rest = std::max(call_lease_length - silence, Duration{});
      detach(call, silence >= session_lease / 2 ? std::optional(rest) : std::nullopt);
      return true;
    }
    ++calls;
    if (now - session.renewed_at < call_lease_length) return false;
    host_.post(CallReported{call, {.kind = OutcomeKind::lost}});
    return true;
  });
  std::erase_if(offers_,
                [now](const Offer& offer) { return now - offer.heard_at >= session_lease / 2; });
  if (offers_.empty() && slots_ == PoolSlots{}) return;
  const PoolSlots slots{.pool = worker_pool,
                        .workers = offers_.size(),
                        .slots = offers_.size() * slots_of_worker,
                        .detached_calls = offers_.empty() ? calls : 0,
                        .has_call_leases = world_.worker_bug != WorkerBug::records_session_lease};
  if (offers_.empty() != (slots_.workers == 0)) {
    host_.offer_pool(offers_.empty() ? PoolState::vacant : PoolState::serving);
  }
  if (std::exchange(slots_, slots) != slots) host_.post(SlotsChanged{{slots}});
}

}  // namespace stepd::cluster_tests
