#include "plugins/databases/mariadb_url.hpp"

#include <stdexcept>
#include <utility>

#include "base/encoding/url.hpp"

namespace databases {
namespace {

[[noreturn]] void refuse(const std::string& fact) {
  throw std::invalid_argument{fact +
                              ": write it as mysql://user@host:port/database?socket=/path, "
                              "other letters as %20"};
}

[[nodiscard]] std::string decoded(std::string_view text) {
  auto plain = stepd::text::percent_decoded(text);
  if (!plain || text.contains("%00")) refuse("its address has a % without two digits");
  return *std::move(plain);
}

}  // namespace

MariadbUrl MariadbUrl::from(std::string_view text) {
  const stepd::text::UrlParts parts = stepd::text::split_url(text);
  if (parts.scheme != "mysql" && parts.scheme != "mariadb") refuse("it has no address");
  const std::size_t colon = parts.user_info.find(':');
  MariadbUrl url{.user = decoded(parts.user_info.substr(0, colon)), .host = decoded(parts.host)};
  if (colon != text.npos) url.password = decoded(parts.user_info.substr(colon + 1));
  if (!parts.port) refuse("its address has no port from 1 to 65535 after the host");
  url.port = *parts.port;
  url.database = decoded(parts.path);
  if (url.database.empty()) refuse("its address names no database after the host");
  for (const auto& [name, value] : parts.options) {
    if (name != "socket" && name != "ssl_ca") {
      refuse("its address has the option " + std::string{name} +
             ", and known are socket and ssl_ca");
    }
    (name == "socket" ? url.socket : url.ssl_ca) = decoded(value);
  }
  if (url.host.empty() && url.socket.empty()) refuse("its address has neither a host nor a socket");
  return url;
}

}  // namespace databases
