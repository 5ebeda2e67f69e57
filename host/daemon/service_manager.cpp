#include "host/daemon/service_manager.hpp"

#include <Poco/Environment.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <cerrno>
#include <cstddef>
#include <string>
#include <system_error>

#include "base/system/file_descriptor.hpp"
#include "host/config/log.hpp"

namespace stepd::daemon {

void notify_service_manager(std::string_view message) {
  const std::string name = Poco::Environment::get("NOTIFY_SOCKET", "");
  if (name.empty()) return;
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  const std::size_t length = name.copy(address.sun_path, sizeof address.sun_path);
  if (name.front() == '@') address.sun_path[0] = '\0';  // The name is an abstract one.
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + length);
  const plugin::FileDescriptor socket(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (socket.is_open() && ::sendto(socket.number(), message.data(), message.size(), MSG_NOSIGNAL,
                                   reinterpret_cast<const sockaddr*>(&address), size) >= 0) {
    return;
  }
  const std::string reason = std::generic_category().message(errno);
  log::warn("systemd not notified" +
            log::field("reason", name + ": " + reason + "; correct or unset NOTIFY_SOCKET"));
}

}  // namespace stepd::daemon
