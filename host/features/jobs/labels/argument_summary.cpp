#include "host/features/jobs/labels/argument_summary.hpp"

#include <algorithm>
#include <array>
#include <cctype>

#include "base/json/json_cursor.hpp"
#include "model/large_value.hpp"

namespace stepd::http {
namespace {

constexpr std::size_t summary_fields_max = 3;
constexpr std::size_t summary_text_bytes_max = 42;  // A UUID in quotes fits.
constexpr std::size_t summarized_bytes_max = std::size_t{64} << 10U;

bool has_part(std::string_view text, std::string_view part) {
  return text.find(part) != std::string_view::npos;
}

/// Turns `apiKey` and `API-KEY` into `_api_key_`.
std::string separated_words(std::string_view name) {
  std::string words = "_";
  unsigned char previous = 0;
  for (const char each : name) {
    const auto letter = static_cast<unsigned char>(each);
    if (std::isupper(letter) != 0 && std::islower(previous) != 0) words += '_';
    words += std::isalpha(letter) != 0 ? static_cast<char>(std::tolower(letter)) : '_';
    previous = letter;
  }
  return words + '_';
}

bool is_named_like_secret(std::string_view name) {
  constexpr auto parts =
      std::to_array<std::string_view>({"passw",     "passphrase", "passcode",
                                       "_pass_",    "_pwd_",      "secret",
                                       "token",     "credential", "key_",
                                       "authoriz",  "_auth_",     "bearer",
                                       "_jwt_",     "cookie",     "session",
                                       "signature", "_card_",     "_cvv_",
                                       "_cvc_",     "_iban_",     "_ssn_",
                                       "_pin_",     "_otp_",      "url_",
                                       "_uri_",     "_dsn_",      "connection_string"});
  const std::string words = separated_words(name);
  return std::ranges::any_of(parts, [&words](auto part) { return has_part(words, part); });
}

bool looks_like_url_or_token(std::string_view value) {
  constexpr auto starts = std::to_array<std::string_view>(
      {"//", "www.", "data:", "Bearer ", "Basic ", "eyJ", "sk_", "sk-", "whsec_", "ghp_", "xox"});
  return has_part(value, "://") || (has_part(value, "?") && has_part(value, "=")) ||
         std::ranges::any_of(starts, [value](auto start) { return value.starts_with(start); });
}

bool marks_a_secret(std::string_view schema) {
  return has_part(schema, R"("writeOnly")") || has_part(schema, R"("format":"password")");
}

/// References and combinations are not followed. If they may apply to the field, a mark anywhere in
/// them hides it.
bool is_write_only(std::string_view schema, const std::string& name) {
  const std::string_view properties = text::child(schema, "properties");
  if (properties.empty()) return marks_a_secret(schema);
  const std::string_view own = text::child(properties, name);
  if (has_part(own, "$ref")) return marks_a_secret(schema);
  const auto at = static_cast<std::size_t>(properties.data() - schema.data());
  const std::string rest = std::string(schema).erase(at, properties.size());
  const bool rest_applies = own.empty() || has_part(rest, R"(Of":)");
  return marks_a_secret(own) || (rest_applies && marks_a_secret(rest));
}

bool is_short_scalar(std::string_view json) {
  return json.size() <= summary_text_bytes_max && !json.starts_with('{') &&
         !json.starts_with('[') && json != "null" && json != R"("")";
}

}  // namespace

text::JsonText summary_of(std::string_view object, const std::vector<std::string_view>& schemas) {
  if (!object.starts_with('{') || engine::whole_size(object) > summarized_bytes_max)
    return text::JsonText("{}");
  std::string summary = "{";
  std::size_t fields = 0;
  text::JsonCursor cursor(object);
  for (cursor.open(); fields < summary_fields_max && cursor.more();) {
    const std::string_view key = cursor.key();
    const std::string_view value = cursor.take();
    if (!is_short_scalar(key) || !is_short_scalar(value)) continue;
    const std::string name = text::unquoted(key);
    const auto hides = [&name](std::string_view schema) {
      return !schema.empty() && is_write_only(schema, name);
    };
    if (name.starts_with('$') || is_named_like_secret(name) ||
        std::ranges::any_of(schemas, hides) ||
        (value.starts_with('"') && looks_like_url_or_token(text::unquoted(value))))
      continue;
    summary.append(fields++ == 0 ? "" : ",").append(key).append(":").append(value);
  }
  return text::JsonText(summary + '}');
}

text::JsonText argument_summary(const engine::JobDefinition& job,
                                const engine::Catalogue& catalogue) {
  if (job.dtm != engine::DtmType::none || job.steps.empty()) return summary_of("");
  const engine::StepDefinition& first = job.steps.front();
  const engine::StepType* type = catalogue.find(first.type);
  std::vector<std::string_view> schemas;
  if (job.workflow) schemas.push_back(job.workflow->args_schema.view());
  if (type != nullptr) schemas.push_back(type->args_schema.view());
  // The `args` of an inline body are those of the job around it.
  const bool has_own = job.args.view().size() > 2 && (job.workflow || !job.enclosure);
  // The job of a task or function may have a copy of its step's arguments.
  const bool is_of_step =
      !has_own || (job.workflow ? job.workflow->name == first.type
                                : job.steps.size() <= (job.transaction ? 2U : 1U));
  const bool has_schema = type != nullptr || (job.workflow && !job.workflow->args_schema.empty());
  if ((is_of_step && !has_schema) || (!has_own && first.flow)) return summary_of("");
  return summary_of(has_own ? job.args.view() : first.args.view(), schemas);
}

}  // namespace stepd::http
