#include "base/cel/secret_text.hpp"

#include <algorithm>

namespace stepd::expression {
namespace {

constexpr std::string_view escaped_opening = "$${";
constexpr std::string_view escaped_dollar = "${'$'}";

}  // namespace

std::string escaped_text(std::string_view plain, bool precedes_secret) {
  // A dollar sign directly before a placeholder would escape it.
  const std::size_t end = precedes_secret ? plain.find_last_not_of('$') + 1 : plain.size();
  std::string escaped;
  for (std::size_t offset = 0; offset < end; ++offset) {
    if (plain.substr(offset).starts_with("${")) escaped += '$';
    escaped += plain[offset];
  }
  for (std::size_t offset = end; offset < plain.size(); ++offset) escaped += escaped_dollar;
  return escaped;
}

std::string secret_placeholder(std::string_view name) {
  return "${secret." + std::string(name) + "}";
}

std::string filled_text(std::string_view recorded,
                        const std::map<std::string, std::string>& secrets) {
  std::map<std::string, std::string_view> meanings{{std::string(escaped_opening), "${"},
                                                   {std::string(escaped_dollar), "$"}};
  for (const auto& [name, value] : secrets) meanings.emplace(secret_placeholder(name), value);
  const auto is_next = [&recorded](const auto& each) { return recorded.starts_with(each.first); };
  std::string filled;
  while (!recorded.empty()) {
    const auto found =
        recorded[0] == '$' ? std::ranges::find_if(meanings, is_next) : meanings.end();
    const bool is_plain = found == meanings.end();
    filled += is_plain ? recorded.substr(0, 1) : found->second;
    recorded.remove_prefix(is_plain ? 1 : found->first.size());
  }
  return filled;
}

}  // namespace stepd::expression
