#include "plugins/brokers/url.hpp"

#include <stdexcept>
#include <utility>

#include "base/encoding/url.hpp"

namespace brokers {

std::string percent_decoded(std::string_view text) {
  auto plain = stepd::text::percent_decoded(text);
  if (!plain || text.contains("%00")) {
    throw std::invalid_argument{"has a % without two digits after it"};
  }
  return *std::move(plain);
}

Url Url::from(std::string_view text) {
  const stepd::text::UrlParts parts = stepd::text::split_url(text);
  if (parts.user_info.contains(':')) {
    throw std::invalid_argument{
        "has a password in it: name the file that holds it instead (password_file)"};
  }
  Url url{.scheme = std::string{parts.scheme},
          .user = percent_decoded(parts.user_info),
          .host = percent_decoded(parts.host)};
  if (!parts.port) throw std::invalid_argument{"has no port from 1 to 65535 after the host"};
  url.port = *parts.port;
  url.path = percent_decoded(parts.path);
  for (const auto& [name, value] : parts.options) {
    if (name != "socket" && name != "ssl_ca") {
      throw std::invalid_argument{"has the option " + std::string{name} +
                                  ", and known are socket and ssl_ca"};
    }
    (name == "socket" ? url.socket : url.ssl_ca) = percent_decoded(value);
  }
  if (url.host.empty() && url.socket.empty()) {
    throw std::invalid_argument{"names no host"};
  }
  return url;
}

}  // namespace brokers
