#pragma once

namespace stepd::daemon {

/// Runs `stepd worker`, and returns its exit code. The first argument is the word "worker".
[[nodiscard]] int worker_main(int argc, const char* const* argv);

}  // namespace stepd::daemon
