#pragma once

#include <boost/describe.hpp>
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <stepd/context.hpp>
#include <string>

#include "plugins/dtm/participant.hpp"

/// How the participants of a transaction are called, and when they are called again.
namespace dtm {

/// A transaction's options.
struct Manner {
  std::string gid;
  std::map<std::string, std::string> headers;
  std::optional<std::chrono::milliseconds> timeout;   // of a request: 3 s
  std::optional<std::chrono::milliseconds> interval;  // DTM's retry_interval: 10 s
  std::optional<bool> json_rpc;
  std::optional<bool> grpc;
  std::optional<std::int64_t> retry_limit;         // of each action of a saga
  std::optional<std::int64_t> not_before_unix_ms;  // of a delayed message
};
BOOST_DESCRIBE_STRUCT(Manner, (),
                      (gid, headers, timeout, interval, json_rpc, grpc, retry_limit,
                       not_before_unix_ms))

/// A question with all that the options say.
[[nodiscard]] Question question_of(const Manner& manner, std::string trans_type);

/// The bytes of a payload, which is stored in base64 unless it is text.
[[nodiscard]] std::string bytes_of(const std::string& payload, std::optional<bool> base64);

/// The interval, doubled for each error in a row, up to five minutes.
[[nodiscard]] std::chrono::milliseconds wait_after(const Manner& manner, std::uint32_t errors);

/// Posts to the alert webhook, if there is one and the branch has had enough errors in a row.
void alert(stepd::Context& context, const Question& question, const Reply& reply,
           std::uint32_t errors);

/// Returns the code of a retry: `address_denied` if that is the cause, else the usual one.
[[nodiscard]] std::string retry_code(const Reply& reply, std::string usual);

/// Returns if the participant succeeds, else ends the call until the next try. `attempt` is 1 plus
/// the errors in a row that this branch has had. The code of the retry is `refused` or `not_done`.
void demand(stepd::Context& context, const Question& question, const Manner& manner,
            std::uint32_t attempt);

}  // namespace dtm
