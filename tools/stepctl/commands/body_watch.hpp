#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tools/stepctl/client/client.hpp"
#include "tools/stepctl/client/job_fields.hpp"
#include "tools/stepctl/commands/commands.hpp"

namespace stepd::stepctl {

/// Reads the job's tree once, with pages that begin at `from`. Functions get longer pages than
/// loops, above all for a person, who does not see the waits that have lost a race.
[[nodiscard]] Answer read_tree(const Session& session, const api::Job& job,
                               const std::vector<std::string>& from);

/// Polls the bodies of a job, which its event stream does not cover. The page of each outermost
/// loop moves on with its iterations, and skips some if they are too fast. One thread.
class BodyWatch final {
 public:
  BodyWatch(const Client& client, std::string job) : client_(client), job_(std::move(job)) {}

  [[nodiscard]] bool is_due() const { return std::chrono::steady_clock::now() >= due_; }
  /// The job's tree; empty if the daemon is away or refuses, which the event stream reports.
  [[nodiscard]] api::Tree read();

 private:
  [[nodiscard]] std::string target() const;
  void move_on(const api::Tree& tree);

  const Client& client_;
  const std::string job_;
  std::map<std::string, std::int64_t> pages_;  // the first iteration, by the path of the loop
  std::set<std::string> unsettled_;            // paths of bodies that were shown
  std::size_t last_hash_ = 0;
  std::chrono::steady_clock::duration interval_{};
  std::chrono::steady_clock::time_point due_{};
};

}  // namespace stepd::stepctl
