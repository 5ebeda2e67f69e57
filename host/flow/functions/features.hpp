#pragma once

#include <string_view>

namespace stepd::flow {

/// Every turn lists these additions to the protocol of stepd 1.0. An older daemon would ignore what
/// it does not know in an answer, so an SDK uses an addition only if its turn names it.
inline constexpr std::string_view turn_features =
    R"(["set","submit","within","more","arguments","defer","unread","unset","runs_on","reply",)"
    R"("commit","events","send"])";

}  // namespace stepd::flow
