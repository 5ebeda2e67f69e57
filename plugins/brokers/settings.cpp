#include "plugins/brokers/settings.hpp"

#include <algorithm>
#include <cstdlib>
#include <fstream>

#include "plugins/brokers/connection.hpp"

namespace brokers {
namespace {

constexpr std::string_view mark = "{tenant}";

[[nodiscard]] std::string filled(std::string text, std::string_view tenant) {
  for (std::size_t at = text.find(mark); at != text.npos; at = text.find(mark, at)) {
    text.replace(at, mark.size(), tenant);
    at += tenant.size();
  }
  return text;
}

}  // namespace

const Broker* find_broker(const Settings& settings, std::string_view name,
                          std::string_view tenant) {
  const auto found = std::ranges::find_if(settings.brokers, [&](const Broker& broker) {
    return broker.name == name && std::ranges::count(broker.tenants, tenant) != 0;
  });
  return found == settings.brokers.end() ? nullptr : &*found;
}

Source find_source(const Settings& settings, const std::string& broker, const std::string& source,
                   const std::string& tenant) {
  if (const Broker* const found = find_broker(settings, broker, tenant)) {
    for (const auto& [from, type] : found->receive) {
      const bool is_of_each = from.find(mark) != from.npos;
      if (!is_of_each && tenant != found->tenants.front()) continue;
      if (filled(from, tenant) != source) continue;
      const auto stated = found->options.find(from);
      return {*found, type, stated == found->options.end() ? SourceOptions{} : stated->second};
    }
  }
  throw stepd::Refused{"not_received", "the configuration does not say that the tenant " + tenant +
                                           " receives from " + source + " of the broker " + broker +
                                           ": see [broker.NAME.receive]"};
}

std::string password_of(const Broker& broker) {
  if (!broker.password_env.empty()) {
    if (const char* value = std::getenv(broker.password_env.c_str())) return value;
    throw BrokerError{Trouble::unreachable, "the variable " + broker.password_env +
                                                " that is to hold its password is not set"};
  }
  if (broker.password_file.empty()) return {};
  std::ifstream file{broker.password_file};
  std::string password;
  if (!std::getline(file, password) && !file.eof()) {
    throw BrokerError{Trouble::unreachable, "the file " + broker.password_file +
                                                " that is to hold its password cannot be read"};
  }
  if (password.starts_with("\xef\xbb\xbf")) password.erase(0, 3);  // a byte order mark
  if (password.ends_with('\r')) password.pop_back();
  return password;
}

}  // namespace brokers
