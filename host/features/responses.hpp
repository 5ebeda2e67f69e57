#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/http/reply.hpp"
#include "base/http/text.hpp"
#include "host/core/rules/why.hpp"
#include "host/operations/types.hpp"
#include "storage/store.hpp"

/// The engine's values as fields of responses, and a response as a reply.
namespace stepd::http {

template <class Body>
[[nodiscard]] Reply reply_of(const Body& body, int status = 200) {
  return {.status = status, .body = api::to_json(body)};
}

template <class Body>
[[nodiscard]] Reply reply_of(const api::WithStatus<Body>& response) {
  return reply_of(response.body, response.status);
}

/// The response of an operation that waits: the value itself, or an answer that brings it later.
template <class Response>
struct Eventual {
  // NOLINTNEXTLINE(google-explicit-constructor)
  Eventual(const Response& response) : answer(reply_of(response)) {}
  explicit Eventual(Answer later) : answer(std::move(later)) {}
  Answer answer;
};

/// These return nothing for an empty or absent value, which a field then writes as null or omits.
[[nodiscard]] std::optional<std::string> unless_empty(std::string_view text);
[[nodiscard]] std::optional<std::vector<std::string>> unless_empty(std::vector<std::string> texts);
[[nodiscard]] std::optional<std::string> unless_zero(engine::Duration span);
[[nodiscard]] std::optional<std::string> maybe_text(std::optional<engine::TimePoint> time);
[[nodiscard]] std::optional<std::string> maybe_text(std::optional<engine::JobId> job);
[[nodiscard]] std::optional<api::Error> error_field(const engine::Error& error);
/// It is for a field that is either true or absent.
[[nodiscard]] std::optional<bool> if_true(bool value);

[[nodiscard]] api::RetryPolicy policy_field(const engine::RetryPolicy& retry);
/// Returns 16 hexadecimal digits.
[[nodiscard]] std::string to_text(engine::ModuleHash hash);

[[nodiscard]] std::vector<api::Remark> remarks_of(const std::vector<text::Problem>& problems);
[[nodiscard]] std::vector<api::WhyReason> reason_fields(const std::vector<engine::Reason>& reasons);

/// It is for an optional field without a schema, which would omit an empty value.
[[nodiscard]] inline api::Json or_null(api::Json value) {
  return value.empty() ? api::Json("null") : std::move(value);
}

/// Returns the items of a list of which each needs reads of its own, which share their round trips.
/// `item_at` is subject to the rules of `Reader::read_each`, and may return nothing for an item.
template <class Item, class ItemAt>
[[nodiscard]] std::vector<Item> read_items(storage::Reader& reader, std::size_t count,
                                           const ItemAt& item_at) {
  std::vector<std::optional<Item>> found(count);
  reader.read_each(count, [&](std::size_t at) { found[at] = item_at(at); });
  std::vector<Item> items;
  for (std::optional<Item>& item : found) {
    if (item) items.push_back(*std::move(item));
  }
  return items;
}

/// Returns the list of what `item_of` makes of each value.
[[nodiscard]] auto list_of(const auto& values, const auto& item_of) {
  std::vector<decltype(item_of(*values.begin()))> items;
  items.reserve(values.size());
  for (const auto& value : values) items.push_back(item_of(value));
  return items;
}

}  // namespace stepd::http
