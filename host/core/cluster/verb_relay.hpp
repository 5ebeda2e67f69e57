#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <vector>

#include "host/core/cluster/log_line.hpp"
#include "host/core/cluster/periodic_thread.hpp"
#include "host/core/cluster/verb_message.hpp"
#include "host/core/runtime/clock.hpp"
#include "host/core/runtime/mailbox.hpp"
#include "storage/hosts.hpp"

namespace stepd::cluster {

/// Brings verbs to the hosts that hold their jobs, and carries out those that other hosts send
/// (N7). `act` and `tell` are for any thread, the rest for the owner's.
class VerbRelay {
 public:
  using Verbs = std::vector<engine::VerbRequested>;
  using Verdicts = std::vector<engine::Verdict>;

  /// Borrowed; all outlive it.
  struct Surroundings {
    storage::Hosts& hosts;
    const runtime::Clock& clock;
    std::function<Verdicts(Verbs)> act_here;  // see LiveHost
    Log log;
    std::function<void(engine::JobsWanted)> on_wanted{};  // It must not block.
    std::function<void(std::string_view)> on_report{};    // Neither must this.
  };
  explicit VerbRelay(Surroundings surroundings);
  ~VerbRelay() { request_stop(); }
  VerbRelay(const VerbRelay&) = delete;
  VerbRelay& operator=(const VerbRelay&) = delete;

  /// Before `act` and `tell`.
  void start(engine::Epoch epoch);

  /// A holder that does not answer in 2 s is looked up and asked again, under the same request id
  /// (O1). After 30 s the verdict is `unsure`. It is never `held_elsewhere`.
  [[nodiscard]] Verdicts act(Verbs verbs);
  /// Waits only if very many are queued. The verb is lost if its holder ends.
  void tell(engine::VerbRequested verb);

  /// The host is ending: verbs without a verdict are not sent again.
  void stop_retrying() { retries_ = false; }
  /// See PeriodicThread.
  void request_stop();
  [[nodiscard]] bool wait_for_end(std::chrono::steady_clock::time_point until);

 private:
  struct Task {
    engine::Epoch from{};
    ForwardedVerbs asked{};
  };
  using Places = std::vector<std::size_t>;  // in the verbs of one `act`

  [[nodiscard]] std::map<std::uint64_t, Places> send_to_holders(const Verbs& verbs,
                                                                const Places& open);
  void forward(const Verbs& verbs, const Places& open, Verdicts& verdicts);
  void retry_here(const Verbs& verbs, const Places& open, Verdicts& verdicts) const;

  engine::Duration receive();
  void take(const storage::HostMessage& message);
  void work();
  void pass_on(ForwardedVerbs told, std::vector<storage::HostMessage>& messages);

  const Surroundings at_;
  std::atomic<engine::Epoch> epoch_{};
  std::atomic<std::uint64_t> next_number_{1};  // of tickets and request ids
  std::atomic<bool> retries_{true};
  runtime::Mailbox<std::vector<Task>> tasks_;

  std::mutex mutex_;  // guards awaited_
  std::condition_variable answered_;
  std::map<std::uint64_t, std::optional<Verdicts>> awaited_;  // by ticket

  PeriodicThread receiver_;
  PeriodicThread worker_;
};

}  // namespace stepd::cluster
