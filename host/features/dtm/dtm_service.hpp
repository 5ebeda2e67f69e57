#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "host/features/dtm/dtm_transaction.hpp"
#include "host/features/scope.hpp"

/// The calls that DTM serves over HTTP, JSON-RPC and gRPC alike. Any thread. They throw Refusal for
/// what DTM calls an error: status 503 if the same call may work later, else 400 or above.
namespace stepd::http {

/// The first pass over a transaction's branches, for which a client waits (`wait_result`).
struct DtmPass {
  engine::JobId job{};
  bool is_abort = false;
};

struct DtmOutcome {
  enum class Kind : std::uint8_t { success, failure, ongoing, error };
  Kind kind = Kind::success;
  std::string message{};
  std::optional<DtmPass> pass{};  // if set, the outcome is not known yet: see dtm_wait.hpp
};

/// One that ends with DTM's word FAILURE, which its clients look for.
[[nodiscard]] DtmOutcome dtm_failure(const std::string& message);

[[nodiscard]] DtmOutcome dtm_prepare(const Scope& scope, const DtmTransaction& transaction);
[[nodiscard]] DtmOutcome dtm_submit(const Scope& scope, const DtmTransaction& transaction);
[[nodiscard]] DtmOutcome dtm_abort(const Scope& scope, const DtmTransaction& transaction);
[[nodiscard]] DtmOutcome dtm_register_branch(const Scope& scope, const DtmBranch& branch);

/// A workflow and what it has done so far. The other fields count if `outcome` is a success.
struct DtmWorkflow {
  struct Progress {
    std::string branch_id{};
    std::string op{};
    std::string status{};
    std::string bin_data{};  // bytes
  };
  DtmOutcome outcome{};
  std::string status{};
  std::string rollback_reason{};
  std::string result{};  // in base64, as it was submitted
  std::vector<Progress> progresses{};
};
[[nodiscard]] DtmWorkflow dtm_prepare_workflow(const Scope& scope,
                                               const DtmTransaction& transaction);

}  // namespace stepd::http
