#include <algorithm>
#include <array>
#include <chrono>

#include "base/http/text.hpp"
#include "host/features/jobs/figures/figure_routes.hpp"
#include "host/features/routes.hpp"

namespace stepd::http {
namespace {

using std::chrono::minutes;

constexpr std::int64_t buckets_max = 1000;

/// In minutes since 1970. `since` and `until` are multiples of the interval.
struct Period {
  std::int64_t since = 0;
  std::int64_t until = 0;
  std::int64_t interval = 1;

  [[nodiscard]] std::int64_t buckets() const { return (until - since) / interval; }
  /// An earlier minute counts as the first bucket, and a later one as the one after the last.
  [[nodiscard]] std::size_t bucket_of(std::int64_t minute) const {
    return static_cast<std::size_t>((std::clamp(minute, since, until) - since) / interval);
  }
};

engine::TimePoint time_of_minute(std::int64_t minute) { return engine::TimePoint(minutes(minute)); }

std::int64_t interval_in(const std::optional<std::string>& given, std::int64_t length) {
  if (given) {
    const engine::Duration span = text::parse_span(*given).value_or(engine::Duration::zero());
    if (span >= minutes(1) && span % minutes(1) == engine::Duration::zero()) {
      return span / minutes(1);
    }
    refuse(400, "bad_parameter",
           "the parameter interval is " + in_quotes(*given) +
               ", not a whole number of minutes such as 5m, 1h or 1d");
  }
  constexpr std::int64_t day = 1440;
  for (const std::int64_t interval :
       std::to_array<std::int64_t>({1, 5, 15, 30, 60, 180, 360, 720, day, 7 * day, 30 * day})) {
    if (length < 99 * interval) return interval;
  }
  return 365 * day;
}

Period period_in(const api::ShowJobHistoryRequest& given, const JobQuery& query,
                 engine::TimePoint now) {
  const engine::TimePoint end = query.before ? engine::created_at(*query.before) : now;
  const engine::TimePoint start = given.since
                                      ? engine::created_at(query.from)
                                      : std::max(end - std::chrono::days(1), engine::TimePoint{});
  const std::int64_t first = std::chrono::floor<minutes>(start.time_since_epoch()).count();
  const std::int64_t last =
      std::max<std::int64_t>(std::chrono::ceil<minutes>(end.time_since_epoch()).count(), first + 1);
  const std::int64_t interval = interval_in(given.interval, last - first);
  const Period period{.since = first / interval * interval,
                      .until = (last + interval - 1) / interval * interval,
                      .interval = interval};
  if (period.buckets() <= buckets_max) return period;
  refuse(400, "bad_parameter",
         "the period has " + std::to_string(period.buckets()) + " intervals, and at most " +
             std::to_string(buckets_max) + " are allowed: give a longer interval, or omit it");
}

/// Jobs by their present state.
struct StateFigures {
  std::uint64_t succeeded = 0;
  std::uint64_t failed = 0;
  std::uint64_t cancelled = 0;
  std::uint64_t unsettled = 0;

  void add(engine::JobWord word, std::uint64_t jobs) {
    using engine::JobWord;
    if (!engine::is_settled(word)) unsettled += jobs;
    if (word == JobWord::succeeded) succeeded += jobs;
    if (word == JobWord::failed || word == JobWord::compensated) failed += jobs;
    if (word == JobWord::cancelled || word == JobWord::discarded) cancelled += jobs;
  }
  [[nodiscard]] std::uint64_t submitted() const {
    return succeeded + failed + cancelled + unsettled;
  }
};

struct HistoryBucket {
  StateFigures jobs;
  std::vector<std::uint64_t> latencies;  // successful jobs by latency class
  std::int64_t backlog_change = 0;

  [[nodiscard]] std::uint64_t percentile_ms(std::uint64_t percent) const {
    std::uint64_t seen = 0;
    for (std::size_t latency = 0; latency < latencies.size(); ++latency) {
      seen += latencies[latency];
      if (seen * 100 >= jobs.succeeded * percent) return milliseconds_of(latency);
    }
    return 0;
  }
  [[nodiscard]] std::optional<api::JobHistoryBucketLatencyMs> latency_field() const {
    if (jobs.succeeded == 0) return std::nullopt;
    return {{.p50 = percentile_ms(50), .p95 = percentile_ms(95), .max = percentile_ms(100)}};
  }
};

class JobHistory {
 public:
  explicit JobHistory(const Period& period)
      : period_(period), buckets_(static_cast<std::size_t>(period.buckets()) + 1) {}

  void add(engine::JobWord word, const JobGroup& group) {
    if (group.submitted < period_.since && group.settled < period_.since) return;
    const std::size_t index = period_.bucket_of(group.submitted);
    HistoryBucket& bucket = buckets_[index];
    bucket.backlog_change += group.jobs;
    buckets_[std::max(index, period_.bucket_of(group.settled))].backlog_change -= group.jobs;
    if (group.submitted < period_.since) return;
    totals_.add(word, group.jobs);
    bucket.jobs.add(word, group.jobs);
    if (word != engine::JobWord::succeeded) return;
    const std::size_t latency = group.latency_class;
    if (bucket.latencies.size() <= latency) bucket.latencies.resize(latency + 1);
    bucket.latencies[latency] += group.jobs;
  }

  [[nodiscard]] api::JobHistory response(const Coverage& coverage) const {
    api::JobHistory history{.since = to_text(time_of_minute(period_.since)),
                            .until = to_text(time_of_minute(period_.until)),
                            .interval = to_text(engine::Duration(minutes(period_.interval))),
                            .totals = {totals_.submitted(), totals_.succeeded, totals_.failed,
                                       totals_.cancelled, totals_.unsettled},
                            .complete = coverage.complete,
                            .counted_at = maybe_text(coverage.counted_at)};
    std::int64_t backlog = 0;
    for (std::int64_t since = period_.since; since < period_.until; since += period_.interval) {
      const HistoryBucket& bucket = buckets_[period_.bucket_of(since)];
      backlog += bucket.backlog_change;
      history.buckets.push_back({.since = to_text(time_of_minute(since)),
                                 .until = to_text(time_of_minute(since + period_.interval)),
                                 .submitted = bucket.jobs.submitted(),
                                 .succeeded = bucket.jobs.succeeded,
                                 .failed = bucket.jobs.failed,
                                 .cancelled = bucket.jobs.cancelled,
                                 .unsettled = bucket.jobs.unsettled,
                                 .backlog = backlog,
                                 .latency_ms = bucket.latency_field()});
    }
    return history;
  }

 private:
  Period period_;
  StateFigures totals_;
  std::vector<HistoryBucket> buckets_;  // and one more, for what happens after the period
};

}  // namespace

api::JobHistory show_job_history(const Scope& scope, const api::ShowJobHistoryRequest& request) {
  const engine::TimePoint now = scope.host.now().wall;
  JobQuery query = job_query_in(request, now);
  const Period period = period_in(request, query, now);
  query.from = {};  // older jobs may be part of the backlog
  query.before = engine::first_id_from(time_of_minute(period.until));
  JobHistory history(period);
  const auto add = [&history](const JobKind& kind, const JobGroup& group) {
    history.add(kind.word, group);
  };
  return history.response(
      visit_selected(scope, query, {.is_quick = request.quick.value_or(false), .add = add}));
}

}  // namespace stepd::http
