#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <vector>

#include "host/core/runtime/clock.hpp"
#include "host/core/runtime/engine_inbox.hpp"
#include "host/core/runtime/news_feed.hpp"
#include "storage/hosts.hpp"

namespace stepd::runtime {

/// Brings what other hosts have written to this host's engine and watchers (N7). After each store
/// operation the engine gets, in this order: changed settings, the operation's result, and mail. So
/// it knows a job's queue before the job, and the job before its mail.
///
/// For the committer's thread, except where noted.
class LogFollower {
 public:
  static constexpr engine::Duration read_interval = std::chrono::milliseconds(50);

  /// Borrowed; all outlive it.
  struct Surroundings {
    storage::SharedStore& store;
    storage::Reader& reader;
    NewsFeed& feed;
    EngineInbox& inbox;
    const Clock& clock;
    std::function<void()> on_settings;  // after SettingsChanged; may be absent
  };
  /// The engine starts with the definitions of this revision, or of a later one.
  LogFollower(Surroundings surroundings, engine::Epoch epoch, std::uint64_t definitions_revision);

  [[nodiscard]] storage::SharedStore& store() const { return at_.store; }

  /// Keeps the result of an operation until `deliver`.
  void keep(engine::Event result) { results_.push_back(std::move(result)); }
  /// A write has just read the log.
  void note_write() { read_at_ = at_.clock.steady() + read_interval; }
  [[nodiscard]] engine::SteadyPoint read_at() const { return read_at_; }

  /// Takes the store's news, and hands on settings and journal rows. Throws StoreError and loses
  /// nothing; it must then succeed before the next store operation.
  void take_news();
  /// Hands on the results and the mail.
  void deliver();
  /// Both, after reading the log if that is due.
  void catch_up();

  /// Any thread, after it has subscribed to the feed and before it reads the record. A read of the
  /// log that began without listeners skips rows, so this waits for its end.
  void wait_for_skipped_rows();
  /// Any thread. False: after `limit`, the engine has still not been sent these definitions.
  [[nodiscard]] bool wait_for_definitions(std::uint64_t revision, engine::Duration limit);

 private:
  void take(storage::News news);
  void read_log();
  void end_read();
  void send_settings(std::uint64_t revision);

  const Surroundings at_;
  const engine::Epoch epoch_;
  engine::SteadyPoint read_at_{};
  std::optional<std::uint64_t> unsent_settings_;
  std::vector<engine::Event> results_;
  std::vector<engine::Mail> mail_;
  bool has_due_jobs_ = false;

  std::mutex mutex_;  // guards what follows
  std::condition_variable changed_;
  bool skips_rows_ = false;
  std::uint64_t reads_ended_ = 0;
  std::uint64_t definitions_revision_;
};

}  // namespace stepd::runtime
