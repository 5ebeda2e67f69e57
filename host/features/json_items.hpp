#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "base/http/problem.hpp"
#include "storage/store.hpp"

namespace stepd::http {

/// Writes the items of an array of which each needs reads of its own, which share their round
/// trips. `write` is subject to the rules of `Reader::read_each`, and may leave its item out.
inline void write_items(JsonWriter& json, storage::Reader& reader, std::size_t count,
                        const std::function<void(JsonWriter&, std::size_t)>& write) {
  std::vector<std::string> items(count);
  reader.read_each(count, [&](std::size_t at) {
    items[at].clear();
    JsonWriter item(items[at]);
    write(item, at);
  });
  for (std::string& item : items) {
    if (!item.empty()) json.json(text::JsonText(std::move(item)));
  }
}

}  // namespace stepd::http
