#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "host/core/engine/engine.hpp"

/// What hosts send each other about verbs (N7) and the jobs of returning workers (U17).
/// Neighbouring versions exchange these, so the format has a version and may only grow.
namespace stepd::cluster {

struct ForwardedVerbs {
  std::uint64_t ticket = 0;        // the sender's; 0: it wants no answer
  engine::TimePoint expires_at{};  // the sender has given up by then, so they are dropped
  std::vector<engine::VerbRequested> verbs{};  // without their reply tokens
};
struct ReturnedVerdicts {
  std::uint64_t ticket = 0;
  std::vector<engine::Verdict> verdicts{};  // one for each verb
};
/// What a host keeps only in memory and tells all others. The daemon encodes it.
struct HostReport {
  std::string bytes{};
};
using VerbMessage = std::variant<ForwardedVerbs, ReturnedVerdicts, engine::JobsWanted, HostReport>;

[[nodiscard]] std::string encode_message(const VerbMessage& message);
/// Leaves out hints at operations that this stepd does not have. Throws UnreadableRecord.
[[nodiscard]] VerbMessage decode_message(std::string_view bytes);

}  // namespace stepd::cluster
