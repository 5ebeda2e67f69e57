// Steps that meddle with what joins their process to stepd: its sockets and the memory they share.

#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <fstream>
#include <string>
#include <string_view>

#include "host/executors/plugin_process/line_messages.hpp"
#include "tests/contained/modules/trouble/trouble.hpp"

namespace trouble {
namespace {

constexpr int descriptors_looked_at = 4096;

/// To all sockets it finds, the line of its own call among them; then it waits for what comes.
stepd_outcome send_to_all(stepd_context* context, std::string_view bytes) {
  for (int descriptor = 3; descriptor < descriptors_looked_at; ++descriptor) {
    ::send(descriptor, bytes.data(), bytes.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
  }
  context->host->sleep_ms(context, 30'000);
  return STEPD_SUCCEEDED;
}

stepd_outcome talks_nonsense(void*, stepd_context* context) {
  return send_to_all(context, "h\xff\xff\xff nonsense");
}

/// What stepd would take for the end of a call, were it one that runs.
stepd_outcome forges_an_outcome(void*, stepd_context* context) {
  using namespace stepd::contained;
  const Ended forged{.serial = 123'456'789, .outcome = {}, .kept = {}};
  return send_to_all(context, "h" + encode(FromCall(forged)));
}

stepd_outcome closes_everything(void*, stepd_context*) {
  for (int descriptor = 3; descriptor < descriptors_looked_at; ++descriptor) ::close(descriptor);
  return STEPD_SUCCEEDED;
}

stepd_outcome shuts_its_line(void*, stepd_context*) {
  for (int descriptor = 3; descriptor < descriptors_looked_at; ++descriptor) {
    ::shutdown(descriptor, SHUT_RDWR);
  }
  return STEPD_SUCCEEDED;
}

stepd_outcome shuts_its_line_and_lingers(void* self, stepd_context* context) {
  const stepd_outcome outcome = shuts_its_line(self, context);
  constexpr std::string_view sign = "all sockets are shut\n";
  if (::write(STDERR_FILENO, sign.data(), sign.size()) < 0) return STEPD_FAILED;
  context->host->sleep_ms(context, 200);
  return outcome;
}

/// That tells stepd of threads, stops and last words; empty: there is none.
std::span<char> find_page() {
  std::ifstream maps("/proc/self/maps");
  for (std::string line; std::getline(maps, line);) {
    if (line.find("memfd:stepd-page") == std::string::npos) continue;
    std::size_t end_of_begin = 0;
    const std::uintptr_t begin = std::stoull(line, &end_of_begin, 16);
    const std::uintptr_t end = std::stoull(line.substr(end_of_begin + 1), nullptr, 16);
    return {reinterpret_cast<char*>(begin), end - begin};
  }
  return {};
}

// Before any step can have taken away the means to look.
const std::span<char> shared_page = find_page();

stepd_outcome scribbles(void*, stepd_context*) {
  std::ranges::fill(shared_page, '?');
  return shared_page.empty() ? STEPD_FAILED : STEPD_SUCCEEDED;
}

/// So that its last words are nonsense.
stepd_outcome scribbles_and_dies(void* self, stepd_context* context) {
  if (scribbles(self, context) != STEPD_SUCCEEDED) return STEPD_FAILED;
  ::kill(::getpid(), SIGKILL);
  loop_for_ever();
}

constexpr std::array all{
    Step{"trouble.nonsense", talks_nonsense},
    Step{"trouble.forged_outcome", forges_an_outcome},
    Step{"trouble.close_all", closes_everything},
    Step{"trouble.shut_line", shuts_its_line},
    Step{"trespass.shut_line_and_linger", shuts_its_line_and_lingers},
    Step{"trouble.scribble", scribbles},
    Step{"trouble.scribble_and_die", scribbles_and_dies},
};

}  // namespace

std::span<const Step> line_breakers() { return all; }

}  // namespace trouble
