#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>

/// A text that names secrets is recorded with everything but them filled in (G6). The record is
/// again a text with placeholders. All data in it is escaped, so data never names a secret.
namespace stepd::expression {

/// Escapes all the text between two secrets. `precedes_secret` is false for the last part.
[[nodiscard]] std::string escaped_text(std::string_view plain, bool precedes_secret);

[[nodiscard]] std::string secret_placeholder(std::string_view name);

/// Returns the recorded text with the secrets' values in it and without its escapes.
[[nodiscard]] std::string filled_text(std::string_view recorded,
                                      const std::map<std::string, std::string>& secrets);

}  // namespace stepd::expression
