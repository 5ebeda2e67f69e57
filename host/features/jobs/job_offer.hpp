#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/http/problem.hpp"
#include "host/core/definition/job_parser.hpp"
#include "host/core/definition/validate.hpp"
#include "host/core/runtime/host.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "host/features/scope.hpp"

namespace stepd::http {

/// How jobs of one request are judged.
struct Rules {
  const Scope& scope;
  const std::string& tenant;
  std::shared_ptr<const engine::Catalogue> catalogue;  // shared with the host; of this moment
  bool strict = false;
  engine::Sender sender = engine::Sender::any;
  bool derives_keys = false;  // The caller uses `offer_again` (A14).
  mutable engine::QueueLookup queues = runtime::stored_queues(scope.host.reader(), tenant);
  mutable runtime::WorkflowReads workflows{scope.host.reader(), tenant};
};

class JobReservation;

/// A job as it was sent, judged.
struct Judged {
  std::variant<runtime::JobOffer, Problem, runtime::JobExists> result;
  std::vector<text::Problem> warnings{};
  bool in_transaction = false;
  std::shared_ptr<JobReservation> reservation{};  // See `within_quotas`. Copies share it.
};

/// Says whether the offer must be made again, and gives it other idempotency keys if the answer
/// asks for that (A14). A discarded job may also have freed the key together with the offer (P11).
[[nodiscard]] bool offer_again(runtime::Host& host, runtime::JobOffer& offer,
                               const runtime::SubmitAnswer& answer);
[[nodiscard]] inline bool may_be_offered_again(const runtime::JobOffer& offer) {
  return offer.key && (offer.key->generation || offer.definition->transaction);
}
inline constexpr int offers_max = 5;  // Other jobs may keep taking the key.

/// Returns one answer for each offer, in order, after any repeats.
[[nodiscard]] std::vector<runtime::SubmitAnswer> submit_all(runtime::Host& host,
                                                            std::vector<runtime::JobOffer> offers);

/// JobExists: the text names workflows or a queue that now refuse it, but it was accepted before
/// (V3).
[[nodiscard]] Judged judge(std::string_view text, const Rules& rules);
/// The same of one that has been read, and may have been completed since.
[[nodiscard]] Judged judge(engine::ParsedJob parsed, const Rules& rules);

}  // namespace stepd::http
