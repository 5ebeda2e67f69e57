#pragma once

#include <string_view>

namespace stepd::flow {

/// Every turn lists these names, because the SDKs of 1.4.0 use only the features that it names.
inline constexpr std::string_view turn_features =
    R"(["set","submit","within","more","arguments","defer","unread","unset","runs_on","reply",)"
    R"("commit","events","send"])";

}  // namespace stepd::flow
