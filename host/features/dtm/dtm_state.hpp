#pragma once

#include <boost/json/object.hpp>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/rules/job_state.hpp"
#include "host/features/scope.hpp"

namespace stepd::http {

enum class DtmStatus : std::uint8_t { prepared, submitted, aborting, succeed, failed };
[[nodiscard]] std::string_view name_of(DtmStatus status);

/// A transaction as its job has it. The branches and the decision of TCC, XA and workflows are
/// events under one key, in whose order the first decision counts. They count as soon as they are
/// stored, whether or not the job's step has taken them yet.
struct DtmState {
  engine::JobState job{};
  std::string trans_type{};
  std::vector<engine::TakenEvent> registered{};   // the branches before the decision
  std::optional<boost::json::object> decision{};  // forward, and any of reason, result and manner

  [[nodiscard]] bool is_two_phase() const { return trans_type == "tcc" || trans_type == "xa"; }
  [[nodiscard]] bool has_events() const { return is_two_phase() || trans_type == "workflow"; }
  [[nodiscard]] std::string gid() const;
  [[nodiscard]] bool goes_forward() const;
  [[nodiscard]] DtmStatus status() const;
  [[nodiscard]] std::string rollback_reason() const;
  /// The options that it was created with (see dtm_manner_of).
  [[nodiscard]] boost::json::object manner() const;
  [[nodiscard]] std::string event_key() const;
  /// Of a workflow's finished steps: nothing waits for these events.
  [[nodiscard]] std::string progress_key() const { return event_key() + "/progress"; }
};

/// By the journal alone.
[[nodiscard]] DtmState dtm_state_of(engine::JobState job);

/// Nothing: the job has been removed. Throws Refusal if it is not a DTM transaction.
[[nodiscard]] std::optional<DtmState> load_dtm_state(const Scope& scope, engine::JobId job);

/// The job of a gid, which may have been removed; nothing: the gid is free.
[[nodiscard]] std::optional<engine::JobId> dtm_job_of(const Scope& scope, std::string_view gid);

/// The events under this key that no step has been given, the oldest first.
[[nodiscard]] std::vector<engine::TakenEvent> kept_dtm_events(const Scope& scope,
                                                              const std::string& key);

}  // namespace stepd::http
