#include "host/features/job_wait.hpp"

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <utility>

#include "base/http/problem.hpp"
#include "base/time/span.hpp"

namespace stepd::http {
namespace {

constexpr engine::Duration first_interval = std::chrono::seconds(1);
constexpr engine::Duration shortcut_interval = std::chrono::milliseconds(50);
constexpr engine::Duration interval_max = std::chrono::seconds(16);

bool is_settling(const engine::Entry& entry) {
  return std::holds_alternative<engine::Settled>(entry);
}

/// Reads the job when there is news of it. A row of another host may come without news just after
/// the subscription has begun, so it also reads at growing intervals.
class JobWaiter final : public Pending {
 public:
  JobWaiter(const Scope& scope, JobWait wait, AfterLoad then)
      : scope_(scope),
        wait_(std::move(wait)),
        then_(std::move(then)),
        read_at_(scope.host.now().steady),
        end_(read_at_ + wait_.longest) {
    if (wait_.shortcut) read_at_ = std::min(end_, read_at_ + shortcut_interval);
  }

  std::optional<Answer> poll(const Turn& turn) override {
    const engine::SteadyPoint now = scope_->host.now().steady;
    const bool is_over = turn.is_last || now >= end_;
    if (!subscription_ && !is_over) subscribe(turn.wake);
    // An overloaded host drops news all the time, and must not be asked more for that.
    if (has_lost_news_) read_at_ = std::min(read_at_, last_read_at_ + first_interval);
    const bool has_news = has_news_.exchange(false);
    const bool is_due = has_settled_.exchange(false) || is_over || now >= read_at_;
    if (!has_news && !is_due) return std::nullopt;
    if (!is_due && wait_.shortcut) return wait_.shortcut(*scope_);
    has_lost_news_ = false;

    auto loaded = scope_->host.reader().find(wait_.job);
    if (!loaded) return then_(*scope_, std::nullopt);
    engine::JobState state = engine::fold(*loaded);
    if (is_over || (wait_.is_as_wanted ? wait_.is_as_wanted(state) : state.settled.has_value())) {
      return then_(*scope_, AwaitedJob{*std::move(loaded), std::move(state)});
    }
    last_read_at_ = now;
    read_at_ = std::min(end_, now + interval_);
    interval_ = std::min(2 * interval_, interval_max);
    return std::nullopt;
  }

  [[nodiscard]] std::chrono::milliseconds patience() const override {
    return std::chrono::ceil<std::chrono::milliseconds>(read_at_ - scope_->host.now().steady);
  }

 private:
  void subscribe(const Waker& wake) {
    subscription_ =
        scope_->news.subscribe(wait_.job, [this, wake](const std::shared_ptr<SharedNews>& shared) {
          const runtime::JobNews& news = shared->news;
          if (news.dropped == 0 && !concerns(news)) return;
          if (std::ranges::any_of(news.entries, is_settling)) has_settled_ = true;
          if (!(news.dropped != 0 ? has_lost_news_ : has_news_).exchange(true)) wake();
        });
  }

  [[nodiscard]] bool concerns(const runtime::JobNews& news) const {
    return std::ranges::any_of(news.entries, [this](const engine::Entry& entry) {
      if (!wait_.is_as_wanted) return is_settling(entry);
      return wait_.is_news == nullptr || wait_.is_news(entry);
    });
  }

  const KeptScope scope_;
  const JobWait wait_;
  const AfterLoad then_;
  engine::SteadyPoint read_at_;
  const engine::SteadyPoint end_;
  engine::SteadyPoint last_read_at_{};
  engine::Duration interval_ = first_interval;
  std::atomic<bool> has_news_ = true;  // There may have been some before the subscription.
  std::atomic<bool> has_settled_ = false;
  std::atomic<bool> has_lost_news_ = false;
  std::unique_ptr<runtime::Host::Subscription> subscription_;  // last: it uses the others
};

}  // namespace

std::optional<engine::Duration> wait_of(const std::optional<std::string>& given) {
  if (!given) return std::nullopt;
  const auto span = text::parse_span(*given);
  if (span && *span <= std::chrono::minutes(10)) return span;
  refuse(
      400, "bad_parameter",
      "the parameter wait is \"" + *given + "\"; it must be a duration of up to 10m, such as 30s");
}

void require_access(const Scope& scope) {
  if (scope.access.still_admits(scope.caller)) return;
  refuse(403, "access_ended", "the token or session has ended during the wait; use a valid one");
}

Answer after_loading_job(const Scope& scope, JobWait wait, AfterLoad then) {
  return Later{std::make_shared<JobWaiter>(scope, std::move(wait), std::move(then))};
}

Answer after_job(const Scope& scope, JobWait wait, AfterWait then) {
  return after_loading_job(
      scope, std::move(wait),
      [then = std::move(then)](const Scope& kept, std::optional<AwaitedJob> job) {
        return then(kept, job ? std::optional(std::move(job->state)) : std::nullopt);
      });
}

std::optional<engine::JobState> wait_for_job(
    runtime::Host& host, engine::JobId job, engine::Duration longest,
    const std::function<bool(const engine::JobState&)>& is_as_wanted) {
  constexpr engine::Duration looked_at_least = std::chrono::seconds(1);  // news may be dropped
  std::mutex mutex;
  std::condition_variable heard;
  bool has_news = false;
  const auto subscription = host.subscribe([&](const runtime::JobNews& news) {
    if (news.job != job) return;
    {
      const std::scoped_lock lock(mutex);
      has_news = true;
    }
    heard.notify_one();
  });
  const engine::SteadyPoint end = host.now().steady + longest;
  while (true) {
    const auto loaded = host.reader().find(job);
    if (!loaded) return std::nullopt;
    engine::JobState state = engine::fold(*loaded);
    const engine::Duration left = end - host.now().steady;
    if (is_as_wanted(state) || left <= engine::Duration::zero()) return state;
    std::unique_lock lock(mutex);
    heard.wait_for(lock, std::min(left, looked_at_least), [&] { return has_news; });
    has_news = false;
  }
}

}  // namespace stepd::http
