#pragma once

#include <chrono>
#include <cstddef>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "model/definition.hpp"
#include "tools/bench/socket_client.hpp"

/// What the measures share: jobs in a store before the daemon starts, and a look at how far it is.
namespace stepd::bench {

using Clock = std::chrono::steady_clock;
inline constexpr std::chrono::minutes patience(20);

[[nodiscard]] double seconds_since(Clock::time_point begin);
[[nodiscard]] double at_percent(std::vector<double> values, double percent);

/// A folder for a daemon's state, below `parent`.
[[nodiscard]] std::filesystem::path fresh_state(const std::filesystem::path& parent,
                                                const std::string& name);

/// Three steps that do nothing, with about a hundred bytes of arguments.
[[nodiscard]] engine::JobDefinition chain_of_noops();

/// Puts so many jobs, accepted and not begun, straight into the store, as the daemon would have.
void preload(const std::filesystem::path& state, const engine::JobDefinition& job,
             std::size_t jobs);

/// `chain_of_noops` as a request's body.
inline constexpr std::string_view job_body =
    R"({"name":"bench","args":{"note":"about a hundred bytes of arguments, as jobs usually have )"
    R"(them, so that the record is real"},"steps":[{"id":"a","step":"demo.noop"},)"
    R"({"id":"b","step":"demo.noop"},{"id":"c","step":"demo.noop"}]})";

inline constexpr std::size_t submit_connections = 8;
struct Submits {
  std::string_view job = job_body;
  std::size_t requests = 0;
  std::size_t together = 100;  // jobs in each request
  std::size_t connections = submit_connections;
};
/// Sends from several connections at once; the seconds until the last request is answered.
double submit_all(const std::filesystem::path& socket, const Submits& submits);

/// How many jobs are in this state, as the daemon's status says.
[[nodiscard]] std::size_t count_of(SocketClient& client, std::string_view state);

/// Throws when that many do not come to be in the state.
void wait_until(SocketClient& client, std::string_view state, std::size_t jobs);
inline void wait_until_succeeded(SocketClient& client, std::size_t jobs) {
  wait_until(client, "succeeded", jobs);
}

/// Returns the jobs a second that reach the state from now until `jobs` are in it, which excludes
/// the daemon's startup. Throws if that many are in it already.
[[nodiscard]] double rate_until(const std::filesystem::path& socket, std::string_view state,
                                std::size_t jobs);

}  // namespace stepd::bench
