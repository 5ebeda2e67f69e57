#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "model/catalogue.hpp"

/// The step types of hosts that share a store, and which of them can make a call (N8).
namespace stepd::engine {

/// The builds that this host has itself. Databases and secrets are left out.
[[nodiscard]] std::string encode_catalogue(const Catalogue& catalogue);
/// Ignores fields that a newer stepd has appended, and builds that it cannot read (N10). Throws
/// UnreadableRecord if the list itself is damaged or of an unknown format.
[[nodiscard]] Catalogue decode_catalogue(std::string_view bytes);

/// `own`, and flagged `elsewhere` the builds that only the others have. `types` keeps this host's
/// loaded build, or else gets the highest version that is loaded elsewhere. The rest follow this
/// host's builds in `earlier`. The order of `others` does not matter.
[[nodiscard]] Catalogue with_other_hosts(const Catalogue& own, std::span<const Catalogue> others);

/// No other host has loaded a higher version of this build's plugin (M17).
[[nodiscard]] bool is_leading(const StepType& loaded, const Catalogue& catalogue);

/// The JobHead::target of a job that waits for this build; never 0, and equal on all hosts and in
/// all versions. A withdrawn build serves only calls that do not execute.
[[nodiscard]] std::uint64_t target_of(const StepType& build, bool executes);
/// The targets that only other hosts can serve, sorted.
[[nodiscard]] std::vector<std::uint64_t> targets_elsewhere(const Catalogue& catalogue);

/// "demo.bank", of a type whose `plugin` is "demo.bank 2.1.0".
[[nodiscard]] std::string_view plugin_id_of(const StepType& type);

}  // namespace stepd::engine
