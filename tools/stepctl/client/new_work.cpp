#include "tools/stepctl/client/new_work.hpp"

#include <poll.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <filesystem>
#include <iostream>

#include "tools/stepctl/client/response.hpp"

namespace stepd::stepctl {
namespace {

/// A stopped daemon leaves the folder of its socket behind, and a start grants no permission.
bool may_be_restarting(const Address& address) {
  if (address.kind != Address::Kind::unix_socket) return true;
  if (::access(address.path.c_str(), W_OK) != 0 && errno == EACCES) return false;
  const auto folder = std::filesystem::path(address.path).parent_path() / ".";
  return ::access(folder.c_str(), F_OK) == 0;
}

/// Returns why the daemon has recorded nothing for now, or an empty text for any other answer.
std::string temporary_refusal(const Answer& answer) {
  if (answer.status != 503) return {};
  const api::Problem problem = problem_in(answer);
  if (problem.code == "starting" || problem.code == "ending") return "it is " + problem.code;
  const bool is_unrecorded = problem.detail.starts_with("not recorded");
  return problem.code == "store_away" && is_unrecorded ? "its database is not available" : "";
}

bool is_back(const Client& client) try {
  return client.get("/v1/health").status != 503;
} catch (const Unreachable&) {
  return false;
} catch (const ConnectionLost&) {
  return false;
}

}  // namespace

Answer post_new_work(const Client& client, const std::string& path, const std::string& body,
                     const std::string& content_type) {
  constexpr int pause_milliseconds = 200;
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(30);
  const auto may_wait = [deadline] {
    return ::isatty(STDERR_FILENO) == 0 && std::chrono::steady_clock::now() < deadline;
  };
  for (bool is_first = true;; is_first = false) {
    std::string reason;
    try {
      Answer answer = client.post(path, body, content_type);
      reason = temporary_refusal(answer);
      if (reason.empty() || !may_wait()) return answer;
    } catch (const Unreachable& gone) {
      if (!may_be_restarting(client.address()) || !may_wait()) throw;
      reason = gone.what();
    }
    if (is_first) {
      std::cerr << "waiting up to 30 s for stepd at " << to_text(client.address()) << " ("
                << client.address().origin << "): " << reason << "\n";
    }
    // A daemon that starts or stops drops connections, which would leave a repeated POST in doubt.
    while (may_wait()) {
      ::poll(nullptr, 0, pause_milliseconds);
      if (is_back(client)) break;
    }
  }
}

}  // namespace stepd::stepctl
