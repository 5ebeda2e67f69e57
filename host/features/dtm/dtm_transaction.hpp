#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

/// The requests of DTM's clients, as they are sent over any protocol. Payloads are bytes; all other
/// strings are UTF-8.
namespace stepd::http {

/// The tenant of all DTM transactions.
inline constexpr std::string_view dtm_tenant = "default";

struct DtmOptions {
  std::map<std::string, std::string> branch_headers{};
  std::int64_t timeout_to_fail = 0;  // seconds, as are the next two; 0: the default
  std::int64_t request_timeout = 0;
  std::int64_t retry_interval = 0;
  std::int64_t retry_limit = 0;
  bool concurrent = false;
  bool wait_result = false;
};

struct DtmTransaction {
  struct Step {
    std::string action{};
    std::string compensate{};
    std::string data{};  // the payload, as old clients send it over HTTP
  };
  std::string gid{};
  std::string trans_type{};  // "saga", "msg", "tcc", "xa" or "workflow"
  std::string protocol{};    // "http" or empty, "json-rpc", "grpc"
  std::vector<Step> steps{};
  std::vector<std::string> payloads{};  // one for each step
  std::string query_prepared{};
  std::string custom_data{};  // JSON text, or empty
  std::string rollback_reason{};
  std::map<std::string, std::string> req_extra{};  // of a workflow: status, result, rollback_reason
  DtmOptions options{};
};

/// A branch of a TCC or XA transaction, or a finished step of a workflow.
struct DtmBranch {
  std::string gid{};
  std::string trans_type{};
  std::string branch_id{};
  std::string payload{};
  std::map<std::string, std::string> data{};  // confirm and cancel; url; or op and status
};

/// These three read JSON, and throw Refusal if it is malformed.
[[nodiscard]] DtmTransaction dtm_transaction_in(std::string_view body);
[[nodiscard]] DtmBranch dtm_branch_in(std::string_view body);
/// An array of steps; `null` and empty text have none.
[[nodiscard]] std::vector<DtmTransaction::Step> dtm_steps_in(std::string_view text);

/// What a transaction's `custom_data` says.
struct DtmCustom {
  bool concurrent = false;                                   // saga
  std::map<std::size_t, std::vector<std::size_t>> orders{};  // saga: the steps that one waits for
  std::int64_t delay = 0;                                    // message, in seconds
  std::string name{};                                        // workflow
  std::string data{};                                        // workflow, in base64
};
/// Throws Refusal.
[[nodiscard]] DtmCustom dtm_custom_of(const DtmTransaction& transaction);

/// These throw Refusal for a value that no transaction may have.
void check_dtm_gid(std::string_view gid);
void check_dtm_transaction(const DtmTransaction& transaction);

/// The payload of each step. Throws Refusal if one is missing.
[[nodiscard]] std::vector<std::string_view> dtm_payloads_of(const DtmTransaction& transaction);

}  // namespace stepd::http
