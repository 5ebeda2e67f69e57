#include "host/core/cluster/lease_guard.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "host/core/runtime/work_floor.hpp"
#include "model/assertion.hpp"
#include "storage/store.hpp"

namespace stepd::cluster {
namespace {

/// Whether the outcome stands although the call was asked to stop.
bool is_conclusive(const engine::Outcome& outcome) {
  using Kind = engine::OutcomeKind;
  if (outcome.kind == Kind::suspended) return outcome.wait.has_value();
  return outcome.kind == Kind::succeeded || outcome.kind == Kind::refused ||
         outcome.kind == Kind::failed || outcome.kind == Kind::no_effect ||
         outcome.kind == Kind::not_started;
}

engine::Outcome lost_with_lease(const engine::Usage& used) {
  return {.kind = engine::OutcomeKind::lost,
          .error = {"lost", "the call was stopped because its host could not renew its lease", {}},
          .used = used};
}

}  // namespace

LeaseGuard::Running::Running(const engine::CallRequest& call)
    : on_worker(call.on_worker),
      has_own_lease(call.worker_lease != engine::Duration{}),
      extension(call.lease_extension) {
  engine::assert_that(on_worker ? extension == engine::Duration{} : !has_own_lease, call.id.job,
                      "a call goes either by its worker's lease or by its host's");
  engine::assert_that(on_worker || !call.is_adopted, call.id.job,
                      "only a worker's call is adopted");
}

LeaseGuard::LeaseGuard(Surroundings surroundings, engine::Duration lease)
    : at_(std::move(surroundings)), lease_(lease) {}

void LeaseGuard::start(std::vector<engine::BoxedCall> requests) {
  const std::scoped_lock in_order(runner_mutex_);
  {
    const std::scoped_lock lock(mutex_);
    // An adopted call runs already, so it cannot be held back (U12).
    std::vector<engine::BoxedCall> adopted;
    for (engine::BoxedCall& call : requests) {
      if (call->is_adopted) {
        const bool is_new = running_.emplace(call->id, Running(*call)).second;
        engine::assert_that(is_new, call->id.job, "a call is adopted only while no session has it");
      }
      std::vector<engine::BoxedCall>& list = call->is_adopted ? adopted : held_;
      list.push_back(std::move(call));
    }
    requests = admit_held();
    std::ranges::move(adopted, std::back_inserter(requests));
  }
  if (!requests.empty()) runner_->start(std::move(requests));
}

/// The lease is checked again once the timer is armed. So a process that is frozen at any point
/// either sees that its lease is over or is killed.
std::vector<engine::BoxedCall> LeaseGuard::admit_held() {
  if (held_.empty()) return {};
  const bool needs_timer =
      std::ranges::any_of(held_, [](const engine::BoxedCall& call) { return !call->on_worker; });
  if (needs_timer && !armed_for_ && allows_calls()) {
    at_.kill_at(lease_.kill_at());
    armed_for_ = lease_.kill_at();
  }
  if ((needs_timer && !armed_for_) || !allows_calls()) return {};
  engine::assert_that(!needs_timer || armed_for_ == lease_.kill_at(), held_.front()->id.job,
                      "a call starts only while the kill timer is set to the end of the lease");
  for (const engine::BoxedCall& call : held_) {
    const bool is_new = running_.emplace(call->id, Running(*call)).second;
    if (is_new && !call->on_worker) ++running_here_;
  }
  return std::exchange(held_, {});
}

/// Only outside the lease does a call have to end.
bool LeaseGuard::must_end(const Running& call) const {
  return !call.has_own_lease && (is_revoked_ || now() >= lease_.stop_at() + call.extension);
}

/// Extensions count only outside the lease, because within it any call may start.
engine::SteadyPoint LeaseGuard::kill_time() const {
  if (allows_calls() || running_here_ == 0) return lease_.kill_at();
  engine::Duration shortest = engine::Duration::max();
  for (const auto& [id, call] : running_) {
    if (!call.on_worker) shortest = std::min(shortest, call.extension);
  }
  return lease_.kill_at() + shortest;
}

void LeaseGuard::update_timer() {
  const auto time = running_here_ == 0 ? std::nullopt : std::optional(kill_time());
  if (std::exchange(armed_for_, time) != time) at_.kill_at(time);
}

void LeaseGuard::renew(engine::SteadyPoint sent_at) {
  {
    const std::scoped_lock lock(mutex_);
    lease_.renew(sent_at);
    update_timer();
    if (held_.empty()) return;
  }
  start({});
}

void LeaseGuard::revoke() {
  {
    const std::scoped_lock lock(mutex_);
    is_revoked_ = true;
  }
  enforce();
}

LeaseGuard::Standing LeaseGuard::enforce() {
  const std::scoped_lock in_order(runner_mutex_);
  std::unique_lock lock(mutex_);
  update_timer();
  Standing standing{.allows_calls = allows_calls(), .running = running_.size()};
  if (standing.allows_calls) return standing;
  std::vector<engine::CallId> calls;
  for (auto& [call, state] : running_) {
    if (!must_end(state)) {
      --standing.running;
      continue;
    }
    if (std::exchange(state.stopped, Stopped::by_lease) != Stopped::by_lease) calls.push_back(call);
  }
  lock.unlock();
  stopped_.notify_all();
  for (const engine::CallId& call : calls) runner_->stop(call, engine::StopCause::shutdown);
  return standing;
}

std::size_t LeaseGuard::running() const {
  const std::scoped_lock lock(mutex_);
  return running_.size();
}

bool LeaseGuard::has_lease() const {
  const std::scoped_lock lock(mutex_);
  return allows_calls();
}

void LeaseGuard::stop(const engine::CallId& call, engine::StopCause cause) {
  const std::scoped_lock in_order(runner_mutex_);
  std::unique_lock lock(mutex_);
  const bool was_held = std::erase_if(held_, [&call](const engine::BoxedCall& held) {
                          return held->id == call;
                        }) != 0;
  lock.unlock();
  if (was_held) return at_.sink.ended({{call, runtime::stopped_before_it_began()}});
  runner_->stop(call, cause);
  note_stop(call);
}

void LeaseGuard::note_stop(const engine::CallId& call) {
  const std::scoped_lock lock(mutex_);
  const auto found = running_.find(call);
  if (found == running_.end() || found->second.stopped != Stopped::no) return;
  found->second.stopped = Stopped::by_engine;
  stopped_.notify_all();
}

void LeaseGuard::ended(std::vector<engine::CallReported> reports) {
  {
    const std::scoped_lock lock(mutex_);
    for (engine::CallReported& report : reports) {
      const auto call = running_.extract(report.call);
      if (!call) continue;
      if (!call.mapped().on_worker) --running_here_;
      if (call.mapped().stopped != Stopped::by_lease) continue;
      if (report.detachment || is_conclusive(report.outcome)) continue;
      report.outcome = lost_with_lease(report.outcome.used);
    }
    // Within the lease the timer is left to `enforce`, which saves two system calls for each call.
    if (armed_for_ && !allows_calls()) update_timer();
  }
  at_.sink.ended(std::move(reports));
}

void LeaseGuard::overran(engine::CallOverran overran) {
  at_.sink.overran(overran);
  if (!overran.is_stuck) note_stop(overran.call);
}

/// A record waits for its commit anyway, and an event has an id, so it can be sent again.
plugin::HostAnswer LeaseGuard::answer(const engine::CallRequest& call,
                                      plugin::CallQuestion question) {
  if (std::holds_alternative<plugin::SaveRecord>(question)) {
    return at_.sink.answer(call, std::move(question));
  }
  while (true) {
    try {
      plugin::HostAnswer answer = at_.sink.answer(call, question);
      const auto* sent = std::get_if<plugin::SendStatus>(&answer);
      const bool is_put_off = sent != nullptr && *sent == plugin::SendStatus::not_now;
      if (!is_put_off || !at_.is_store_away() || !pause(call.id)) return answer;
    } catch (const storage::StoreError& error) {
      if (error.kind != storage::StoreError::Kind::away || !pause(call.id)) throw;
    }
  }
}

bool LeaseGuard::pause(const engine::CallId& call) {
  constexpr std::chrono::milliseconds between_tries{100};
  std::unique_lock lock(mutex_);
  return !stopped_.wait_for(lock, between_tries, [&] {
    const auto found = running_.find(call);
    return found == running_.end() || found->second.stopped != Stopped::no;
  });
}

void LeaseGuard::add_outbox_jobs(const engine::CallRequest& call, engine::Outcome& outcome) {
  at_.sink.add_outbox_jobs(call, outcome);
}

void LeaseGuard::progressed(const engine::CallRequest& call, std::uint32_t permille,
                            std::string note) {
  at_.sink.progressed(call, permille, std::move(note));
}

}  // namespace stepd::cluster
