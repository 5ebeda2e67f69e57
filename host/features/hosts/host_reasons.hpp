#pragma once

#include <optional>
#include <vector>

#include "base/http/problem.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/responses.hpp"
#include "model/record.hpp"
#include "storage/hosts.hpp"

namespace stepd::http {

/// `engine::why`, whichever host has the builds of the ready steps, so that all hosts agree.
[[nodiscard]] std::vector<engine::Reason> why_on_any_host(const engine::JobState& job,
                                                          const engine::Catalogue& catalogue,
                                                          const engine::Mail& mail);

/// Says that the host of an SQLite store is draining (N9).
void add_only_host_draining(std::vector<engine::Reason>& reasons, const engine::JobState& job);

/// What the hosts of a shared store add to `why` (N15). It serves one request, and borrows `hosts`
/// and `job`. Throws StoreError.
class HostReasons {
 public:
  HostReasons(storage::Hosts& hosts, const engine::JobState& job);

  /// `reasons` with a silent holder, the hosts that a ready step waits for, and that all drain.
  [[nodiscard]] std::vector<engine::Reason> added_to(std::vector<engine::Reason> reasons) const;
  [[nodiscard]] std::optional<api::WhyHolder> holder_field() const;

 private:
  /// Hosts of `list_`, and at the same positions their own builds.
  struct Group {
    std::vector<const storage::HostLine*> hosts{};
    std::vector<engine::Catalogue> catalogues{};
  };
  [[nodiscard]] Group read_group(bool draining) const;
  /// Absent: any host will do, none will, or the holder can run the step.
  [[nodiscard]] std::optional<engine::Reason> awaited_host(engine::StepIndex step,
                                                           const Group& working) const;
  /// Absent unless only draining hosts can run the step.
  [[nodiscard]] std::optional<engine::Reason> awaited_resume(engine::StepIndex step,
                                                             const Group& working,
                                                             const Group& draining) const;
  [[nodiscard]] std::optional<engine::Reason> silent_holder() const;
  [[nodiscard]] const storage::HostLine* holder() const;

  storage::Hosts& hosts_;
  const engine::JobState& job_;
  std::optional<engine::Epoch> holder_;
  storage::HostList list_;
};

}  // namespace stepd::http
