#include "host/core/runtime/log_follower.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "host/core/runtime/recorded_settings.hpp"

namespace stepd::runtime {

LogFollower::LogFollower(Surroundings surroundings, engine::Epoch epoch,
                         std::uint64_t definitions_revision)
    : at_(std::move(surroundings)), epoch_(epoch), definitions_revision_(definitions_revision) {}

void LogFollower::catch_up() {
  if (at_.clock.steady() >= read_at_) read_log();
  take_news();
  deliver();
}

void LogFollower::read_log() {
  bool wants_rows = false;
  {
    const std::scoped_lock lock(mutex_);
    wants_rows = at_.feed.heard();
    skips_rows_ = !wants_rows;
  }
  const engine::SteadyPoint began = at_.clock.steady();
  try {
    take(at_.store.news(epoch_, {.read_log = true, .rows = wants_rows}));
  } catch (const storage::StoreError&) {
    end_read();
    throw;
  }
  end_read();
  read_at_ = began + read_interval;
}

void LogFollower::end_read() {
  const std::scoped_lock lock(mutex_);
  skips_rows_ = false;
  ++reads_ended_;
  changed_.notify_all();
}

void LogFollower::take_news() {
  take(at_.store.news(epoch_, {.read_log = false, .rows = at_.feed.heard()}));
  if (!unsent_settings_) return;
  send_settings(*unsent_settings_);
  unsent_settings_.reset();
}

void LogFollower::take(storage::News news) {
  if (news.settings_revision) unsent_settings_ = news.settings_revision;
  has_due_jobs_ = has_due_jobs_ || news.has_due_jobs;
  std::ranges::move(news.mail, std::back_inserter(mail_));
  if (news.rows.empty()) return;
  std::vector<NewsFeed::Row> rows;
  rows.reserve(news.rows.size());
  for (auto& [job, row] : news.rows) {
    rows.push_back({job, row.number, row.at, std::move(row.entries)});
  }
  at_.feed.publish(std::move(rows));
}

/// What is read may be newer than either revision says. Its own news then follows.
void LogFollower::send_settings(std::uint64_t revision) {
  const std::uint64_t definitions_revision = at_.reader.definitions_revision();
  engine::SettingsChanged settings{.revision = revision,
                                   .subscriptions = at_.reader.subscriptions(),
                                   .queues_and_limits = queues_and_limits(at_.reader)};
  // Caches are told first, so that none is stale once the engine has confirmed the change (N14).
  if (at_.on_settings) at_.on_settings();
  at_.inbox.put([&](EngineMail& mail) { mail.events.emplace_back(std::move(settings)); });
  {
    const std::scoped_lock lock(mutex_);
    definitions_revision_ = definitions_revision;
    changed_.notify_all();
  }
}

void LogFollower::deliver() {
  if (results_.empty() && mail_.empty() && !has_due_jobs_) return;
  at_.inbox.put([this](EngineMail& mail) {
    std::ranges::move(results_, std::back_inserter(mail.events));
    std::ranges::move(mail_, std::back_inserter(mail.events));
    if (has_due_jobs_) mail.outcomes.push_back({.woke = true});
  });
  results_.clear();
  mail_.clear();
  has_due_jobs_ = false;
}

/// A database that takes longer than this fails the caller's own read as well.
void LogFollower::wait_for_skipped_rows() {
  constexpr std::chrono::seconds limit{2};
  std::unique_lock lock(mutex_);
  if (!skips_rows_) return;
  const std::uint64_t before = reads_ended_;
  changed_.wait_for(lock, limit, [&] { return reads_ended_ != before; });
}

bool LogFollower::wait_for_definitions(std::uint64_t revision, engine::Duration limit) {
  std::unique_lock lock(mutex_);
  return changed_.wait_for(lock, limit, [&] { return definitions_revision_ >= revision; });
}

}  // namespace stepd::runtime
