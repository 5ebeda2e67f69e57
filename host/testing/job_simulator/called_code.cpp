#include "host/testing/job_simulator/called_code.hpp"

#include <algorithm>
#include <deque>

#include "base/system/alternate_stack.hpp"

namespace stepd::rehearsal {

using namespace engine;

namespace {

constexpr int ordinal_bits = 21;  // of a job's id, below its milliseconds
constexpr std::uint32_t jobs_told_apart = 1U << 19U;

std::string seconds_text(Duration span) {
  return std::to_string(std::chrono::ceil<std::chrono::seconds>(span).count()) + " s";
}

CallRequest kept_in(StoreName store, CallRequest request) {
  request.store = store;
  return request;
}

}  // namespace

/// One call, between the thread that runs its code and the one that plays. Any thread.
class CalledCode::Visit {
 public:
  Visit(const Call& call, StoreName store) : request(kept_in(store, call.request)), now(call.now) {
    if (call.asked_to_stop) stop_.request_stop();
  }

  /// The thread of the code: has the question answered by the one that plays. Nothing, once nobody
  /// plays any more.
  std::optional<plugin::HostAnswer> answer_to(plugin::CallQuestion& question) {
    std::unique_lock lock(mutex_);
    if (abandoned_) return std::nullopt;
    std::optional<plugin::HostAnswer> answer;
    questions_.push_back({&question, &answer});
    changed_.notify_all();
    changed_.wait(lock, [&] { return answer || abandoned_; });
    return answer;
  }

  void returned(Outcome outcome) {
    const std::scoped_lock lock(mutex_);
    outcome_ = std::move(outcome);
    changed_.notify_all();
  }

  /// The thread that plays: answers questions until the outcome is there, or the time is over,
  /// which it is at once when there is `hurry` to be had and the daemon ends.
  std::optional<Outcome> outcome_within(Duration span, CodeNeeds& needs, bool hurry) {
    const auto end = std::chrono::steady_clock::now() + span;
    std::unique_lock lock(mutex_);
    const auto due = [&] { return outcome_ || !questions_.empty() || (hurry && hurried_); };
    while (!outcome_) {
      if (!changed_.wait_until(lock, end, due)) return std::nullopt;
      if (outcome_) break;
      if (questions_.empty()) return std::nullopt;
      const Open open = questions_.front();
      questions_.pop_front();
      lock.unlock();
      auto answer = needs.answer(std::move(*open.question));
      lock.lock();
      *open.answer = std::move(answer);
      changed_.notify_all();
    }
    return std::exchange(outcome_, std::nullopt);
  }

  void abandon() {
    const std::scoped_lock lock(mutex_);
    abandoned_ = true;
    changed_.notify_all();
  }
  void hurry() {
    ask_to_stop();
    const std::scoped_lock lock(mutex_);
    hurried_ = true;
    changed_.notify_all();
  }
  void ask_to_stop() { stop_.request_stop(); }
  [[nodiscard]] std::stop_token stop_token() const { return stop_.get_token(); }

  const CallRequest request;
  const Now now;
  bool is_over = false;  // guarded by the mutex of the one who calls: its thread is at its end

 private:
  /// Both are on the stack of the one that asks.
  struct Open {
    plugin::CallQuestion* question;
    std::optional<plugin::HostAnswer>* answer;
  };

  std::stop_source stop_;
  std::mutex mutex_;  // guards what is below
  std::condition_variable changed_;
  std::deque<Open> questions_;
  std::optional<Outcome> outcome_;
  bool abandoned_ = false;
  bool hurried_ = false;
};

/// Passes on what the code asks of its host.
class CalledCode::Ports final : public plugin::CallPorts {
 public:
  explicit Ports(Visit& visit) : visit_(visit) {}

  plugin::HostAnswer answer(plugin::CallQuestion question) override {
    if (auto answer = visit_.answer_to(question)) return *std::move(answer);
    return plugin::answered_by(plugin::EmptyHost(), question);
  }
  void heartbeat() override {}
  void progress(std::uint32_t, std::string) override {}
  void log(std::int32_t, std::string_view, std::string_view) override {}
  Now now() override { return visit_.now; }

 private:
  Visit& visit_;
};

CalledCode::~CalledCode() = default;

/// Under the lock. Their threads do nothing more once they are over.
void CalledCode::clear_strays() {
  strays_.remove_if([](const Stray& stray) { return stray.visit->is_over; });
}

bool CalledCode::enter() {
  const std::scoped_lock lock(mutex_);
  clear_strays();
  if (entered_ || ending_ || !strays_.empty()) return false;
  entered_ = true;
  return true;
}

void CalledCode::leave() {
  const std::scoped_lock lock(mutex_);
  entered_ = false;
  over_.notify_all();
}

bool CalledCode::end(Duration within) {
  std::unique_lock lock(mutex_);
  ending_ = true;
  over_.notify_all();
  const std::shared_ptr<Visit> current = current_;
  if (current) {
    lock.unlock();
    current->hurry();
    lock.lock();
  }
  return over_.wait_for(lock, within, [this] {
    clear_strays();
    return !entered_ && strays_.empty();
  });
}

JobId CalledCode::ids_above(TimePoint now) {
  const auto milliseconds =
      std::chrono::floor<std::chrono::milliseconds>(now.time_since_epoch()).count();
  // The upper half of a millisecond's ids: the daemon's own jobs never get so far.
  const std::int64_t ordinal = (std::int64_t{1} << (ordinal_bits - 1)) + jobs_;
  jobs_ = (jobs_ + 1) % jobs_told_apart;
  return {(static_cast<std::int64_t>(milliseconds) << ordinal_bits) | ordinal};
}

/// What the caller puts off, such as a process that has ended several times in a row, it puts off
/// in real time, which no clock that is pushed makes pass.
std::optional<Outcome> CalledCode::run(const Call& call, CodeNeeds& needs) {
  const auto end = std::chrono::steady_clock::now() + setting_.call_max;
  while (true) {
    std::optional<Outcome> outcome = run_once(call, needs);
    const bool is_put_off =
        outcome && outcome->kind == OutcomeKind::not_started && outcome->retry_after;
    if (!is_put_off) return outcome;
    if (std::chrono::steady_clock::now() + *outcome->retry_after > end) {
      why_silent_ = "the test ends here: step \"" + call.request.step +
                    "\" could not be called within " + seconds_text(setting_.call_max) + ": " +
                    outcome->error.message;
      return std::nullopt;
    }
    std::unique_lock lock(mutex_);
    over_.wait_for(lock, *outcome->retry_after, [this] { return ending_; });
  }
}

std::optional<Outcome> CalledCode::run_once(const Call& call, CodeNeeds& needs) {
  const auto visit = std::make_shared<Visit>(call, setting_.store);
  {
    const std::scoped_lock lock(mutex_);
    if (ending_) {
      why_silent_ = "the test ends here: the daemon ends";
      return std::nullopt;
    }
    current_ = visit;
  }
  std::jthread thread([this, visit] {
    const plugin::AlternateStack stack;
    Ports ports(*visit);
    visit->returned(caller_.run(visit->request, ports, visit->stop_token()));
    const std::scoped_lock lock(mutex_);
    visit->is_over = true;
    over_.notify_all();
  });
  std::optional<Outcome> outcome = answer_of(*visit, needs);
  const std::scoped_lock lock(mutex_);
  current_.reset();
  if (!outcome) strays_.push_back({visit, std::move(thread)});
  return outcome;
}

std::optional<Outcome> CalledCode::answer_of(Visit& visit, CodeNeeds& needs) {
  Duration within = setting_.call_max;
  const CallRequest& request = visit.request;
  if (request.timeout != Duration::zero()) within = std::min(within, request.timeout);
  if (auto outcome = visit.outcome_within(within, needs, true)) return outcome;
  visit.ask_to_stop();
  if (auto outcome = visit.outcome_within(setting_.stop_grace, needs, false)) return outcome;
  visit.abandon();
  why_silent_ = "the test ends here: step \"" + request.step + "\" did not return within " +
                seconds_text(within) +
                ", nor when it was asked to stop; it still runs in the "
                "daemon, until it returns or the daemon ends";
  return std::nullopt;
}

}  // namespace stepd::rehearsal
