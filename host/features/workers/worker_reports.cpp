#include "host/features/workers/worker_reports.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "model/codec_bytes.hpp"

namespace stepd::engine {

template <class Archive>
void fields(Archive& archive, typename Archive::template Field<CallId> call) {
  archive(call.job, call.number);
}

template <class Archive>
void fields(Archive& archive, typename Archive::template Field<SessionLeft> left) {
  archive(left.run, left.pool, left.share, left.named);
}

}  // namespace stepd::engine

namespace stepd::daemon {
namespace {

/// A name or a left session is kept so long for a job that is between two holders.
constexpr engine::Duration kept_for = std::chrono::minutes(1);

}  // namespace

void WorkerReports::add(const engine::SessionLeft& left, engine::TimePoint now) {
  const std::scoped_lock lock(mutex_);
  left_.emplace_back(now, left);
  ++unsent_left_;
}

void WorkerReports::add_buried(std::span<const engine::CallId> calls) {
  const std::scoped_lock lock(mutex_);
  buried_.insert(buried_.end(), calls.begin(), calls.end());
}

void WorkerReports::add_restart(const std::string& plugin) {
  const std::scoped_lock lock(mutex_);
  restarts_.push_back(plugin);
}

void WorkerReports::set_own(workers::SilentCalls calls, engine::TimePoint now) {
  const std::scoped_lock lock(mutex_);
  std::erase_if(named_, [now](const auto& each) { return each.second.until + kept_for < now; });
  while (!left_.empty() && left_.front().first + kept_for < now) left_.pop_front();
  share_names(calls);
  const auto is_same = [](const auto& one, const auto& other) {
    return one.first == other.first && one.second.worker == other.second.worker &&
           std::chrono::abs(one.second.until - other.second.until) < std::chrono::seconds(1);
  };
  if (std::ranges::equal(calls, own_, is_same)) return;
  own_ = std::move(calls);
  has_own_changed_ = true;
}

std::string WorkerReports::take(engine::Epoch own, bool everything) {
  const std::scoped_lock lock(mutex_);
  std::vector<engine::SessionLeft> left;
  const std::size_t unsent = std::min(std::exchange(unsent_left_, 0), left_.size());
  for (std::size_t at = everything ? 0 : left_.size() - unsent; at < left_.size(); ++at)
    left.push_back(left_[at].second);
  if (!std::exchange(has_own_changed_, false) && !everything && left.empty() && buried_.empty() &&
      restarts_.empty())
    return {};
  engine::codec::Writer writer;
  writer(static_cast<std::uint64_t>(own.value), std::exchange(buried_, {}), left, own_.size());
  for (const auto& [id, call] : own_) writer(id, call.worker, call.since, call.until);
  writer(std::exchange(restarts_, {}));
  return writer.take();
}

WorkerReports::News WorkerReports::read(std::string_view report) {
  engine::codec::Reader reader("report about workers", report);
  std::uint64_t sender = 0;
  News news;
  workers::SilentCalls calls;
  std::size_t count = 0;
  for (reader(sender, news.buried, news.left, count); count != 0; --count) {
    engine::CallId id;
    workers::SilentCall call;
    reader(id, call.worker, call.since, call.until);
    calls.emplace(id, std::move(call));
  }
  reader(news.restarts);
  const std::scoped_lock lock(mutex_);
  share_names(calls);
  others_[{static_cast<std::int64_t>(sender)}] = std::move(calls);
  return news;
}

workers::SilentCalls WorkerReports::completed(workers::SilentCalls own,
                                              std::span<const engine::Epoch> others) {
  const std::scoped_lock lock(mutex_);
  share_names(own);
  for (const engine::Epoch other : others) {
    if (const auto found = others_.find(other); found != others_.end())
      own.insert(found->second.begin(), found->second.end());
  }
  // A higher epoch may be that of a host which has joined since `others` was read.
  std::erase_if(others_, [others](const auto& each) {
    return std::ranges::count(others, each.first) == 0 &&
           std::ranges::any_of(others, [&](engine::Epoch other) { return other > each.first; });
  });
  return own;
}

void WorkerReports::share_names(workers::SilentCalls& calls) {
  for (auto& [id, call] : calls) {
    if (const auto known = named_.find(id);
        known != named_.end() && call.worker == workers::unknown_worker) {
      call = {known->second.worker, known->second.since, call.until};
    }
    if (call.worker != workers::unknown_worker) named_[id] = call;
  }
}

}  // namespace stepd::daemon
