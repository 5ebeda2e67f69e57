#pragma once

#include <boost/json/object.hpp>
#include <string>
#include <string_view>

/// Strings as DTM's requests, and the jobs made of them, hold them.
namespace stepd::http {

/// A parameter of a URL's query, in which `+` is a space; empty if it is absent.
[[nodiscard]] std::string dtm_parameter(std::string_view query, std::string_view name);

/// A field of an object; empty if it is absent or no string.
[[nodiscard]] std::string dtm_string(const boost::json::object& object, std::string_view name);

/// A field of valid JSON text; empty if it is absent, or the text is empty.
[[nodiscard]] std::string_view dtm_field(std::string_view json, std::string_view name);

/// What `{"$literal": …}` holds; any other JSON text as it is.
[[nodiscard]] std::string_view dtm_literal(std::string_view json);

/// DTM's clients recognise a failure by this last word.
[[nodiscard]] std::string dtm_ending_in_failure(std::string message);

/// Decodes what stepd itself has stored.
[[nodiscard]] std::string dtm_bytes(const std::string& base64);

/// Sets the field `payload`, and `base64` if the bytes are no text.
void put_dtm_payload(boost::json::object& object, std::string_view bytes);
[[nodiscard]] std::string dtm_payload(const boost::json::object& object);

/// A random UUID in 22 letters and digits, which is the length that DTM's users have room for.
[[nodiscard]] std::string new_dtm_gid();

/// Stands for a text that is too long or unfit for a name.
[[nodiscard]] std::string dtm_digest(std::string_view text);

}  // namespace stepd::http
