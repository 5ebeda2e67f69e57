#include "host/daemon/open_files.hpp"

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>

#include "base/http/connections.hpp"
#include "host/daemon/exit_codes.hpp"
#include "host/features/dtm/grpc/grpc_server.hpp"
#include "host/features/webhooks/webhook_server.hpp"

namespace stepd::daemon {

namespace {

rlimit limit_now() {
  rlimit limit{};
  ::getrlimit(RLIMIT_NOFILE, &limit);
  return limit;
}

std::uint64_t files_besides_sockets(const Config& config, std::size_t plugins) {
  constexpr std::uint64_t always = 64;  // the database with its readers, locks, watches
  constexpr std::uint64_t each_process = 8;
  constexpr std::uint64_t each_call = 2;  // a large message travels in a file
  const std::uint64_t grpc = config.listen_dtm_grpc.empty() ? 0 : dtm_grpc::connections_max;
  const std::uint64_t webhooks =
      config.webhooks.listen.empty() ? 0 : http::sockets_at_most(http::webhook_connections_max);
  return always + grpc + webhooks + plugins * (each_process + config.workers) +
         each_call * config.workers;
}

}  // namespace

void open_standard_streams() {
  for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
    if (::fcntl(stream, F_GETFD) >= 0 || errno != EBADF) continue;
    // The lowest number that is free is this one.
    if (::open("/dev/null", O_RDWR) != stream) std::_Exit(exit_failed);
  }
}

RaisedFileLimit::RaisedFileLimit() {
  const rlimit given = limit_now();
  const rlimit raised{given.rlim_max, given.rlim_max};
  ::setrlimit(RLIMIT_NOFILE, &raised);
  before_ = given.rlim_cur;
  now_ = limit_now().rlim_cur;
}

RaisedFileLimit::~RaisedFileLimit() {
  const rlimit as_before{before_, limit_now().rlim_max};
  ::setrlimit(RLIMIT_NOFILE, &as_before);
}

std::uint64_t files_at_most(const Config& config, std::size_t plugins) {
  return files_besides_sockets(config, plugins) + http::sockets_at_most(config.connections_max);
}

std::size_t connections_within(std::uint64_t allowed, const Config& config, std::size_t plugins) {
  constexpr std::size_t least = 256;
  const std::uint64_t others = files_besides_sockets(config, plugins);
  std::size_t limit = config.connections_max;
  while (limit > least && others + http::sockets_at_most(limit) > allowed) --limit;
  return limit;
}

std::string too_few_files(std::uint64_t allowed, std::uint64_t needed) {
  if (needed <= allowed) return {};
  return "stepd may open " + std::to_string(allowed) + " files and needs up to " +
         std::to_string(needed) +
         ": raise the hard limit (LimitNOFILE= in the unit, or ulimit -Hn), or lower call_slots or "
         "connections_max";
}

}  // namespace stepd::daemon
