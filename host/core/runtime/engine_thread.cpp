#include "host/core/runtime/engine_thread.hpp"

#include <algorithm>
#include <exception>
#include <optional>
#include <span>
#include <utility>

namespace stepd::runtime {

namespace {

/// Due times are wall clock and the wait is not: the clock may be set, or the machine sleep, while
/// we wait. So a wait for something due is looked at again after at most this long (T1).
constexpr std::chrono::seconds recheck{60};

/// Of much mail at once a part is handed on already while the rest is looked at, so that the
/// committer need not wait for all of it.
constexpr std::size_t events_at_a_time = 128;

/// Returns nothing if the engine has ended or does not answer within a second.
template <class Answer>
std::optional<Answer> ask(EngineInbox& inbox,
                          std::vector<std::promise<Answer>> EngineMail::*questions) {
  constexpr std::chrono::seconds waited_for_at_most{1};
  std::promise<Answer> promise;
  auto answer = promise.get_future();
  inbox.put([&](EngineMail& mail) { (mail.*questions).push_back(std::move(promise)); });
  if (answer.wait_for(waited_for_at_most) != std::future_status::ready) return std::nullopt;
  try {
    return answer.get();
  } catch (const std::future_error&) {
    return std::nullopt;  // nobody takes in mail any more
  }
}

}  // namespace

EngineThread::EngineThread(std::unique_ptr<engine::Engine> engine, Surroundings surroundings)
    : engine_(std::move(engine)), at_(std::move(surroundings)), thread_([this] { run(); }) {}

EngineThread::~EngineThread() { stop(); }

void EngineThread::stop() {
  at_.inbox.close();
  if (thread_.joinable()) thread_.join();
}

void EngineThread::finish_requests(engine::SteadyPoint until) {
  at_.inbox.put([](EngineMail& mail) {
    mail.events.emplace_back(engine::ShutdownAsked{.spares_requests = true});
    mail.finishing_requests = true;
  });
  std::unique_lock lock(mutex_);
  changed_.wait_until(lock, until, [this] { return are_calls_over_; });
}

bool EngineThread::wind_down(engine::SteadyPoint until) {
  at_.inbox.put([](EngineMail& mail) {
    mail.events.emplace_back(engine::ShutdownAsked{});
    mail.winding_down = true;
  });
  std::unique_lock lock(mutex_);
  return changed_.wait_until(lock, until, [this] { return wound_down_; });
}

engine::Engine::Load EngineThread::load() const {
  return {.jobs = jobs_.load(std::memory_order_relaxed),
          .calls = calls_.load(std::memory_order_relaxed)};
}

engine::Duration EngineThread::silent_for() {
  at_.inbox.wake();
  return at_.clock.steady() - turned_at_.load(std::memory_order_relaxed);
}

engine::Duration EngineThread::unresponsive_for() {
  const engine::SteadyPoint now = at_.clock.steady();
  const engine::SteadyPoint woken_at = woken_at_.load();
  if (turned_at_.load() < woken_at) return now - woken_at;
  woken_at_.store(now);
  at_.inbox.wake();
  return {};
}

StepsByType EngineThread::steps_now() {
  static_cast<void>(unresponsive_for());
  return ask(at_.inbox, &EngineMail::asked_for_steps).value_or(StepsByType{});
}

std::optional<engine::JobsInMemory> EngineThread::jobs_in_memory() {
  return ask(at_.inbox, &EngineMail::asked_for_jobs);
}

engine::CallsByTenant EngineThread::calls_by_tenant() {
  return ask(at_.inbox, &EngineMail::asked_for_calls).value_or(engine::CallsByTenant{});
}

std::optional<engine::OpenWorkerCalls> EngineThread::open_worker_calls() {
  return ask(at_.inbox, &EngineMail::asked_for_worker_calls);
}

void EngineThread::run() {
  std::unique_lock lock(turn_mutex_);
  take_in_mail(false);
  while (!is_over_) {
    const auto until = sleeps_until_ = wake_at();
    lock.unlock();
    at_.inbox.wait(until);
    lock.lock();
    if (is_over_) return;
    const bool is_last = at_.inbox.closed();
    at_.inbox.take_now(mail_);
    take_in_mail(is_last);
  }
}

bool EngineThread::turn_here() {
  const std::unique_lock lock(turn_mutex_, std::try_to_lock);
  if (!lock || is_over_ || !at_.inbox.take_as_deputy(mail_)) return false;
  take_in_mail(false);
  if (is_over_) return false;
  const auto due = wake_at();
  return !due || (sleeps_until_ && *sleeps_until_ <= *due);
}

std::optional<engine::Duration> EngineThread::skip_time(
    SkippingClock& clock, engine::Duration most, const std::function<bool()>& is_committer_idle) {
  const std::scoped_lock lock(turn_mutex_);
  // The committer comes first, because it fills the inbox before it sleeps.
  if (is_over_ || !is_committer_idle() || !at_.inbox.is_idle() || !engine_->idle()) return {};
  engine::Duration by = most;
  if (const auto due = engine_->wake_at()) {
    const engine::Duration until_due = *due - skipped_ - at_.clock.steady();
    if (until_due <= engine::Duration::zero()) return {};
    by = std::min(by, until_due);
  }
  clock.skip(by);
  skipped_ += by;
  at_.inbox.wake();
  return by;
}

void EngineThread::take_in_mail(bool is_last) {
  is_over_ = true;  // It stays so if the engine throws.
  try {
    turn(mail_);
    mail_.clear();
    if (at_.early != nullptr) at_.early->end_wait_if_due(is_last);
    is_over_ = is_last;
  } catch (const engine::FailedAssertion& failure) {
    if (at_.on_assertion) at_.on_assertion(failure);
    at_.on_failure(failure.what());
  } catch (const std::exception& error) {
    at_.on_failure(error.what());
  }
  if (is_over_) mail_.clear();  // This releases the threads that await an answer.
}

void EngineThread::turn(EngineMail& mail) {
  for (const auto& outcome : mail.outcomes) {
    engine_->settled(outcome);
    if (at_.early != nullptr) at_.early->settled(outcome.batch);
  }
  if (mail.events_kept) engine_->keep_events_for(*mail.events_kept);
  if (const auto calls = engine_->calls_to_observe()) mail.events.emplace_back(at_.observe(*calls));
  std::span<engine::Event> rest = mail.events;
  do {
    const auto piece = rest.first(std::min(rest.size(), events_at_a_time));
    rest = rest.subspan(piece.size());
    const engine::Now now = at_.clock.now();
    turned_at_.store(now.steady, std::memory_order_relaxed);
    auto turn = engine_->turn(piece, {.wall = now.wall, .steady = now.steady + skipped_});
    const bool says_something = turn.batch != 0 || !turn.effects.empty() || !turn.requests.empty();
    if (says_something) at_.hand_on(std::move(turn));
  } while (!rest.empty());
  const auto load = engine_->load();
  jobs_.store(load.jobs, std::memory_order_relaxed);
  calls_.store(load.calls, std::memory_order_relaxed);
  for (auto& asked : mail.asked_for_steps) asked.set_value(engine_->steps_now());
  for (auto& asked : mail.asked_for_jobs) asked.set_value(engine_->jobs_in_memory());
  for (auto& asked : mail.asked_for_calls) asked.set_value(engine_->calls_by_tenant());
  for (auto& asked : mail.asked_for_worker_calls) asked.set_value(engine_->open_worker_calls());
  if (mail.winding_down) winding_down_ = true;
  if (mail.finishing_requests) finishing_requests_ = true;
  if (!(winding_down_ || finishing_requests_) || load.calls != 0) return;
  const std::scoped_lock lock(mutex_);
  are_calls_over_ = true;
  if (winding_down_ && engine_->idle()) wound_down_ = true;
  changed_.notify_all();
}

std::optional<engine::SteadyPoint> EngineThread::wake_at() const {
  auto due = engine_->wake_at();
  if (due) *due -= skipped_;
  if (const auto end = at_.early != nullptr ? at_.early->wait_end() : std::nullopt) {
    due = std::min(*end, due.value_or(*end));
  }
  if (!due) return std::nullopt;
  return std::min(*due, at_.clock.now().steady + engine::Duration(recheck));
}

}  // namespace stepd::runtime
