#include "host/features/proxy/identity_headers.hpp"

#include <Poco/StringTokenizer.h>

#include <algorithm>
#include <string>

#include "base/encoding/utf8.hpp"
#include "base/http/problem.hpp"

namespace stepd::http {
namespace {

/// A repeated header may be the client's own, to which the proxy has added one.
std::string only_value(const Head& head, std::string_view name) {
  const auto is_named = [name](const Field& field) { return same_name(field.name, name); };
  if (std::ranges::count_if(head.fields, is_named) > 1) {
    refuse(400, "malformed_request",
           "the request has more than one " + std::string(name) +
               ": let the proxy replace that header");
  }
  return std::string(head.field(name).value_or(""));
}

}  // namespace

bool names_user(const Head& head, const access::SignOnSettings& settings) {
  return !head.field(settings.user_header).value_or("").empty();
}

access::ProxyClaim claim_in(const Head& head, const access::SignOnSettings& settings) {
  constexpr std::size_t user_bytes_max = 254;  // This is the longest mail address.
  const std::string user = only_value(head, settings.user_header);
  if (user.size() > user_bytes_max || text::utf8_prefix(user) != user.size()) {
    refuse(400, "malformed_request",
           settings.user_header + " is not a user's name: send at most " +
               std::to_string(user_bytes_max) + " bytes of UTF-8");
  }
  const Poco::StringTokenizer groups(
      only_value(head, settings.groups_header), ",",
      Poco::StringTokenizer::TOK_TRIM | Poco::StringTokenizer::TOK_IGNORE_EMPTY);
  return {.secret = only_value(head, proxy_secret_header),
          .user = user,
          .groups = {groups.begin(), groups.end()}};
}

}  // namespace stepd::http
