#pragma once

#include <boost/json/value.hpp>
#include <cstddef>
#include <stdexcept>
#include <string>
#include <string_view>

#include "host/executors/plugin_loader/described_steps.hpp"

namespace stepd::workers {

inline constexpr std::size_t described_types_max = 1000;
inline constexpr std::size_t description_depth_max = 200;

/// Says why one step type is omitted. The text follows the name of the server or worker.
struct InvalidType : std::runtime_error {
  using std::runtime_error::runtime_error;
};

/// Reads one entry of a worker's `steps`. Throws InvalidType.
[[nodiscard]] engine::StepType read_worker_type(std::string_view name,
                                                const boost::json::value& value);

/// Reads a step server's answer to `describe` (docs/reference/remote-protocol.md), which is JSON.
/// A type that is invalid, or does not begin with the server's name, is omitted and reported in
/// `problem`.
[[nodiscard]] plugin::ServerDescription read_description(const std::string& server,
                                                         std::string_view answer);

}  // namespace stepd::workers
