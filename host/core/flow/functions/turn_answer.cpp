#include "host/core/flow/functions/turn_answer.hpp"

#include <charconv>
#include <limits>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/functions/operation.hpp"

namespace stepd::flow {
namespace {

using engine::OutcomeKind;

constexpr std::size_t patches_bytes_max = std::size_t{32} << 10U;
constexpr std::size_t patch_report_bytes_max = std::size_t{33} << 10U;

/// An absent field is an empty list.
std::vector<std::string_view> elements_of_field(std::string_view list, const std::string& name) {
  std::vector<std::string_view> elements;
  if (list.empty() || list == "null") return elements;
  if (!list.starts_with('[')) refuse_as_bug("the answer's " + name + " must be a list");
  text::JsonCursor cursor(list);
  for (cursor.open(); cursor.more();) elements.push_back(cursor.take());
  return elements;
}

std::string_view object_of_field(std::string_view object, const std::string& name) {
  if (object.empty() || object == "null") return {};
  if (!object.starts_with('{')) refuse_as_bug("the answer's " + name + " must be an object");
  return object;
}

std::optional<std::uint32_t> operation_number(std::string_view json, std::uint32_t count) {
  std::uint32_t number = 0;
  const auto [end, error] = std::from_chars(json.data(), json.data() + json.size(), number);
  const bool is_valid = error == std::errc{} && end == json.data() + json.size() && number < count;
  return is_valid ? std::optional(number) : std::nullopt;
}

std::optional<std::uint32_t> committed_count(std::string_view json) {
  if (json.empty() || json == "null") return std::nullopt;
  const auto count = operation_number(json, std::numeric_limits<std::uint32_t>::max());
  if (!count) refuse_as_bug("the answer's commit must be a count of results");
  return count;
}

std::string checksum_in(std::string_view checksums, std::string_view field) {
  const std::string_view json = text::child(checksums, field);
  if (json.find_first_not_of("0123456789") != std::string_view::npos) {
    refuse_as_bug("the answer's checksums must be whole numbers from 0");
  }
  return json.empty() ? "0" : std::string(json);
}

std::optional<PatchReport> patch_report_of(std::string_view missed, std::string_view checksums) {
  if (!missed.starts_with('[')) return std::nullopt;
  if (missed.size() + checksums.size() > patch_report_bytes_max) {
    refuse_as_bug("the answer's missed_patches and checksums are too long; name each patch once");
  }
  return PatchReport{.missed = parse_patches(missed),
                     .before = checksum_in(checksums, "before"),
                     .after = checksum_in(checksums, "after")};
}

}  // namespace

std::vector<std::uint32_t> operation_numbers(std::string_view list, std::uint32_t count) {
  std::vector<std::uint32_t> numbers;
  if (!list.starts_with('[')) return numbers;
  text::JsonCursor cursor(list);
  cursor.open();
  for (std::uint32_t read = 0; read < operations_max && cursor.more(); ++read) {
    if (const auto number = operation_number(cursor.take(), count)) numbers.push_back(*number);
  }
  return numbers;
}

bool is_answer(OutcomeKind kind) {
  return kind == OutcomeKind::succeeded || kind == OutcomeKind::suspended ||
         kind == OutcomeKind::failed || kind == OutcomeKind::refused;
}

TurnAnswer parse_answer(const engine::Outcome& outcome, std::uint32_t count) {
  const auto [start, discard, patches, cache, defer, deferred_before, read, unread, lost,
              lost_to_timer, failed, missed, checksums, memo, values, more, origins, unset,
              cancelled, replies, error_replies, commit, continues, operations, cleans_up, skipped,
              state, sends] =
      text::fields_named(outcome.turn.view(), "start", "discard", "patches", "cache", "defer",
                         "deferred_before", "read", "unread", "lost", "lost_to_timer", "failed",
                         "missed_patches", "checksums", "memo", "values", "more", "origins",
                         "unset", "cancelled", "replies", "error_replies", "commit", "continue",
                         "operations", "cleans_up", "skipped", "state", "sends");
  if (!is_answer(outcome.kind)) return {.failed = operation_number(failed, count)};
  TurnAnswer answer{
      .defer = elements_of_field(defer, "defer"),
      .cancelled = operation_numbers(cancelled, count),
      .read = operation_numbers(read, count),
      .unread = operation_numbers(unread, count),
      .lost = operation_numbers(lost, count),
      .lost_to_timer = operation_numbers(lost_to_timer, count),
      .failed = operation_number(failed, count),
      .commit = committed_count(commit),
      .patch_report = patch_report_of(missed, checksums),
      .memo = object_of_field(memo, "memo"),
      .values = object_of_field(values, "values"),
      .replies = object_of_field(replies, "replies"),
      .error_replies = object_of_field(error_replies, "error_replies"),
      .state = state,
      .sends = sends,
      .unset = elements_of_field(unset, "unset"),
      .skipped = skipped.starts_with('[') ? parse_patches(skipped) : std::vector<std::string>(),
      .operations = operation_number(operations, UINT32_MAX).value_or(0),
      .has_more = more == "true",
      .knows_origins = origins == "true",
      .continues = continues == "true",
      .cleans_up = cleans_up == "true"};
  const auto deferred = static_cast<std::uint32_t>(answer.defer.size());
  answer.deferred_before = operation_number(deferred_before, deferred).value_or(deferred);
  if (outcome.kind == OutcomeKind::failed || outcome.kind == OutcomeKind::refused) {
    answer.discard = operation_numbers(discard, count);
    if (!answer.commit) answer.replies = {};
    return answer;
  }
  const bool goes_on = outcome.kind == OutcomeKind::suspended;
  if (goes_on) answer.start = elements_of_field(start, "start");
  count += static_cast<std::uint32_t>(answer.start.size());
  for (const std::string_view json : elements_of_field(discard, "discard")) {
    if (const auto operation = operation_number(json, count)) {
      answer.discard.push_back(*operation);
    } else if (goes_on) {
      refuse_as_bug("the answer discards an operation that was never started");
    }
  }
  if (!goes_on) return answer;
  if (patches.size() > patches_bytes_max || cache.size() > cache_bytes_max) {
    refuse_as_bug("the answer has more than 100 patches, or a cache of more than 100 bytes");
  }
  if (patches.starts_with('[')) answer.patches = parse_patches(patches);
  if (cache.starts_with('"')) answer.cache = text::unquoted(cache);
  return answer;
}

}  // namespace stepd::flow
