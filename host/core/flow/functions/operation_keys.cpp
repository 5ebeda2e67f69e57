#include "host/core/flow/functions/operation_keys.hpp"

#include <algorithm>
#include <cstdint>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/function_record.hpp"

namespace stepd::flow {
namespace {

constexpr std::size_t short_hash_length = 7;

/// Returns 42 bits of the text's FNV-1a hash, in characters that JSON does not escape.
std::string short_hash(std::string_view text) {
  constexpr std::string_view digits =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  std::uint64_t hash = 0xcbf29ce484222325U;
  for (const char each : text) hash = (hash ^ static_cast<unsigned char>(each)) * 0x100000001b3U;
  std::string result;
  for (; result.size() < short_hash_length; hash /= digits.size()) {
    result += digits[hash % digits.size()];
  }
  return result;
}

}  // namespace

OperationKeys OperationKeys::from(std::string_view json) {
  OperationKeys keys;
  if (const std::string_view hashes = text::child(json, "hashes"); !hashes.empty()) {
    keys.is_ordered_ = false;
    keys.hashes_ = hashes.substr(1, hashes.size() - 2);
  }
  if (const std::string_view deferred = text::child(json, "deferred"); !deferred.empty()) {
    text::JsonCursor cursor(deferred);
    for (cursor.open(); cursor.more();) keys.deferred_.push_back(text::unquoted(cursor.take()));
  }
  return keys;
}

void OperationKeys::store(std::string& json) const {
  if (!is_ordered_) json.append(R"(,"hashes":")").append(hashes_) += '"';
  if (deferred_.empty()) return;
  json += R"(,"deferred":[)";
  for (const std::string& each : deferred_) json.append(text::in_quotes(each)) += ',';
  json.back() = ']';
}

std::string OperationKeys::add_operation(std::string_view operation) {
  if (is_named_by_id(operation)) return "id:" + std::string(operation_name(operation));
  if (is_ordered_) return {};
  const std::string digest(operation_digest(operation));
  const std::string hash = short_hash(digest);
  hashes_ += hash;
  std::size_t count = 0;
  for (auto at = hashes_.find(hash); at != std::string::npos; at = hashes_.find(hash, at + 1)) {
    if (at % short_hash_length == 0) ++count;
  }
  return "digest:" + digest + ':' + std::to_string(count);
}

std::string OperationKeys::add_deferred(std::string_view operation) {
  deferred_.emplace_back(operation);
  if (is_named_by_id(operation)) return "defer:id:" + std::string(operation_name(operation));
  if (is_ordered_) return "defer:" + std::to_string(deferred_.size());
  const std::string_view digest = operation_digest(operation);
  const auto count = std::ranges::count(deferred_, digest, operation_digest);
  return "defer:digest:" + std::string(digest) + ':' + std::to_string(count);
}

}  // namespace stepd::flow
