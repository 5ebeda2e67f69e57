#include "host/core/call/secrets.hpp"

#include <boost/json/array.hpp>
#include <cstdlib>
#include <utility>

#include "base/encoding/utf8.hpp"
#include "base/json/secret_name.hpp"

namespace stepd::plugin {
namespace {

namespace json = boost::json;

/// Never leaves this file.
struct Missing {
  std::string name;
  std::string fact;
};

/// Editors add a line break, and people add blank lines. Those are no part of a secret of one line.
/// A secret of several lines, such as a key, loses only its last line break.
std::string parse_secret(const std::string& content) {
  std::string secret(text::without_mark(content));
  constexpr std::string_view blanks = " \t\r\n";
  constexpr std::string_view breaks = "\r\n";
  const std::size_t first = secret.find_first_not_of(blanks);
  const std::size_t end = secret.find_first_of(breaks, first);
  if (first != std::string::npos && secret.find_first_not_of(blanks, end) == std::string::npos) {
    return secret.substr(0, end).substr(secret.find_last_of(breaks, first) + 1);
  }
  if (secret.ends_with('\n')) secret.pop_back();
  if (secret.ends_with('\r')) secret.pop_back();
  if (secret.empty()) throw std::runtime_error("is empty");
  return secret;
}

std::string text_in(const SecretPlace& place, const std::string& name) {
  const auto reading = (place.source ? place.source : secret_file(place.file).source)->read();
  if (reading.fault.empty()) return reading.value;
  throw Missing{name, "needs the secret " + name + ", and its file " + place.file.string() + " " +
                          reading.fault};
}

std::string text_at(const SecretPlace& place, const std::string& name) {
  if (place.variable.empty()) return text_in(place, name);
  const char* const value = std::getenv(place.variable.c_str());  // NOLINT(concurrency-mt-unsafe)
  if (value != nullptr && *value != '\0') return value;
  throw Missing{name, "needs the secret " + name + ", and the variable " + place.variable +
                          " is not set where stepd was started"};
}

std::string secret_at(const SecretPlace& place, const std::string& name) {
  std::string secret = text_at(place, name);
  if (text::utf8_prefix(secret) != secret.size()) {
    throw Missing{name, "needs the secret " + name + ", and that is no text (UTF-8): encode it"};
  }
  if (place.on_read) place.on_read(secret);
  return secret;
}

/// If a table with the key `$fallback` lacks a secret, that key's table replaces it and gets the
/// secret's name as `missing_secret`. The plugin then starts without that part (X90).
void fill_in(json::value& value, const SecretPlaces& places) {
  if (const auto name = named_secret(value)) {
    const auto place = places.find(*name);
    if (place == places.end()) {
      throw Missing{*name,
                    "needs the secret " + *name + ", and there is no [secret." + *name + "]"};
    }
    value = secret_at(place->second, *name);
  } else if (auto* object = value.if_object()) {
    const auto* given = object->if_contains("$fallback");
    json::value fallback = given != nullptr ? *given : json::value{};
    if (fallback.is_object()) object->erase("$fallback");
    try {
      for (auto& member : *object) fill_in(member.value(), places);
    } catch (const Missing& missing) {
      if (!fallback.is_object()) throw;
      fallback.get_object()["missing_secret"] = missing.name;
      value = std::move(fallback);
    }
  } else if (auto* array = value.if_array()) {
    for (auto& element : *array) fill_in(element, places);
  }
}

}  // namespace

SecretPlace secret_file(const std::filesystem::path& file) {
  return {
      .file = file, .variable = {}, .source = std::make_shared<CredentialFile>(file, parse_secret)};
}

std::optional<std::string> named_secret(const json::value& value) {
  const auto name = value.is_object() ? text::named_secret(value.get_object()) : std::nullopt;
  return name ? std::optional<std::string>(*name) : std::nullopt;
}

std::variant<std::string, MissingSecret> read_secret(const std::string& name,
                                                     const SecretPlace& place) {
  try {
    return secret_at(place, name);
  } catch (const Missing& missing) {
    return MissingSecret{missing.fact};
  }
}

std::variant<json::object, MissingSecret> with_secrets(json::object configuration,
                                                       const SecretPlaces& places) {
  try {
    for (auto& member : configuration) fill_in(member.value(), places);
  } catch (const Missing& missing) {
    return MissingSecret{missing.fact};
  }
  return configuration;
}

}  // namespace stepd::plugin
