#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <stepd/context.hpp>
#include <string>

#include "base/network/egress_guard.hpp"

namespace dtm {

/// Whether the egress rule has stopped a request, and whether anything was sent before.
enum class Denied : std::uint8_t { no, before_sending, after_redirect };

/// Says which addresses participants may have.
[[nodiscard]] const stepd::network::EgressGuard& participant_egress();

struct Sent {
  std::string url;
  std::string body{};      // empty: a GET
  bool is_posted = false;  // though the body is empty
  std::map<std::string, std::string> headers{};
  std::chrono::milliseconds timeout = std::chrono::seconds(3);
  std::string idempotency_key{};  // empty: the call's
  bool is_configured = false;     // The operator chose the URL, so only its redirects are checked.
};
struct Heard {
  int status = 0;  // 0: there was no whole answer
  std::string body;
  std::string words;  // for people
  Denied denied = Denied::no;
};

/// One request with its redirects, and what came of it. Throws stepd::Cancelled.
[[nodiscard]] Heard send(const stepd::Context& context, const Sent& sent);

/// What a participant of a transaction is asked, in the words of DTM's protocol.
struct Question {
  std::string url;
  std::string gid;         // of the transaction
  std::string trans_type;  // "saga", "msg", "tcc", "xa"
  std::string branch_id;
  std::string op;  // "action", "compensate", "confirm", "cancel", "commit", "rollback", "msg"
  std::string payload{};
  std::map<std::string, std::string> headers{};
  std::chrono::milliseconds timeout = std::chrono::seconds(3);
  bool is_json_rpc = false;       // counts where the URL has a parameter `method`
  bool is_grpc = false;           // counts where the URL is neither http:// nor https://
  std::string idempotency_key{};  // empty: the call's
  bool is_configured = false;     // See Sent.
};

/// `failure` counts where the protocol has a use for it; `error` is everything else, and no answer.
enum class Verdict { success, failure, ongoing, error };

struct Reply {
  Verdict verdict = Verdict::error;
  std::string words;           // for people
  std::string text{};          // the participant's own: the body, or the message of the gRPC status
  Denied denied = Denied::no;  // A denial is an `error`, and never the participant's `failure`.
};

/// The URL without credentials and query, which can hold secrets.
[[nodiscard]] std::string subject_of(const std::string& url);

/// One request to the participant, and what its answer means. The reply's texts are short, are
/// UTF-8, and have the values of the question's headers removed. Throws stepd::Cancelled.
[[nodiscard]] Reply ask(const stepd::Context& context, const Question& question);

}  // namespace dtm
