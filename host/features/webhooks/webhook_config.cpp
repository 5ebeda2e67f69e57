#include "host/features/config_keys.hpp"

namespace stepd::daemon {
namespace {

std::optional<std::string> read_listener_url(TomlReader& at, std::string_view key) {
  auto url = at.text(key);
  if (!url) return url;
  url->erase(url->find_last_not_of('/') + 1);
  const bool is_http = url->starts_with("http://") || url->starts_with("https://");
  if (!is_http || url->find_first_of("@?# ") != std::string::npos) {
    at.note(key,
            "must be the URL under which senders reach the listener, without a password or a "
            "query: \"https://hooks.example.com\"");
  }
  return url;
}

}  // namespace

Keys<Config> webhook_keys() {
  return {key_table("webhooks", &Config::webhooks,
                    {{"listen", &WebhooksConfig::listen, a_text()},
                     {"url", &WebhooksConfig::url, Form<std::string>{read_listener_url}}})};
}

}  // namespace stepd::daemon
