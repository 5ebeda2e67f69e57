#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "host/features/webhooks/webhook_signature.hpp"

namespace stepd::http {

/// The JSON for a body that is a form, or nothing if it is no form that this sender uses. GitHub
/// and Slack's buttons send JSON in the field `payload`. A Slack command, or a form under the
/// schemes `token` and `hmac`, becomes an object of strings. The result is not checked.
[[nodiscard]] std::optional<std::string> form_as_json(SignatureScheme scheme, std::string_view raw);

/// Slack tests the certificate of a command's address with a form that it need not sign.
[[nodiscard]] bool is_certificate_probe(SignatureScheme scheme, std::string_view raw);

}  // namespace stepd::http
