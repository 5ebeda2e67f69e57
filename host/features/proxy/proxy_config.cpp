#include "host/features/proxy/proxy_config.hpp"

#include <variant>

#include "host/config/toml_reader.hpp"

namespace stepd::daemon {

void read_proxy(TomlReader& table, ProxyConfig& proxy) {
  if (const auto text = table.text("public_url")) {
    const auto url = http::parse_public_url(*text);
    if (const auto* fault = std::get_if<std::string>(&url)) {
      table.note("public_url", *fault);
    } else {
      proxy.public_url = http::to_text(std::get<http::PublicUrl>(url));
    }
  }
  const auto trusted = table.texts("trusted");
  if (!trusted) return;
  proxy.trusted.clear();
  for (const std::string& text : *trusted) {
    const auto range = network::parse_address_range(text);
    if (const auto* fault = std::get_if<std::string>(&range)) {
      table.note("trusted", *fault);
    } else {
      proxy.trusted.push_back(text);
    }
  }
}

std::string proxy_table(const ProxyConfig& proxy) {
  std::string keys;
  if (!proxy.public_url.empty()) keys += "public_url = " + in_quotes(proxy.public_url) + "\n";
  if (!proxy.trusted.empty()) keys += "trusted = " + text_list(proxy.trusted) + "\n";
  return keys.empty() ? keys : "\n[proxy]\n" + keys;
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
