#include "host/features/proxy/proxy_config.hpp"

#include <variant>

#include "host/features/config_keys.hpp"

namespace stepd::daemon {
namespace {

std::optional<std::string> read_public_url(TomlReader& at, std::string_view key) {
  const auto text = at.text(key);
  if (!text) return std::nullopt;
  const auto url = http::parse_public_url(*text);
  if (const auto* parsed = std::get_if<http::PublicUrl>(&url)) return http::to_text(*parsed);
  at.note(key, std::get<std::string>(url));
  return std::nullopt;
}

std::optional<std::vector<std::string>> read_ranges(TomlReader& at, std::string_view key) {
  std::vector<std::string> ranges;
  for (const std::string& text : at.texts(key).value_or(std::vector<std::string>{})) {
    const auto range = network::parse_address_range(text);
    if (const auto* fault = std::get_if<std::string>(&range)) {
      at.note(key, *fault);
    } else {
      ranges.push_back(text);
    }
  }
  return ranges;
}

}  // namespace

Keys<Config> proxy_keys() {
  const Keys<ProxyConfig> proxy{
      {"public_url", &ProxyConfig::public_url, Form<std::string>{read_public_url}},
      {"trusted", &ProxyConfig::trusted, if_set(Form<std::vector<std::string>>{read_ranges})}};
  return {key_table("proxy", &Config::proxy, proxy)};
}

http::PublicUrl public_url(const ProxyConfig& proxy) {
  if (proxy.public_url.empty()) return {};
  return std::get<http::PublicUrl>(http::parse_public_url(proxy.public_url));
}

std::vector<network::AddressRange> trusted_proxies(const ProxyConfig& proxy) {
  std::vector<network::AddressRange> ranges;
  ranges.reserve(proxy.trusted.size());
  for (const std::string& text : proxy.trusted) {
    ranges.push_back(std::get<network::AddressRange>(network::parse_address_range(text)));
  }
  return ranges;
}

http::Carries api_carries(const ProxyConfig& proxy) {
  return proxy.trusted.empty() ? http::Carries::tokens : http::Carries::proxied_tokens;
}

}  // namespace stepd::daemon
