#pragma once

#include <cstdint>
#include <string>

#include "storage/bundle.hpp"
#include "tests/storage/record_builders.hpp"

namespace stepd::storage::testing {

/// So many subscribers take three bundles.
inline constexpr std::uint32_t crowd = 2 * Bundle::letters_max + 1;

/// The message "news", with a job for each of the crowd; every other one holds the body.
inline SentMessage to_crowd() {
  SentMessage sent{.tenant = "default",
                   .id = "news",
                   .type = "shop.news",
                   .correlation = "c",
                   .body = text::JsonText(R"({"a":1})"),
                   .at = noon};
  for (std::int32_t number = 1; sent.deliveries.size() < crowd; ++number) {
    NewJob made = job(number);
    made.name = "reader " + std::to_string(number);
    made.first_row = "accepted";
    made.head.priority = number % 3;
    if (number % 2 == 0) made.definition += R"( {"a":1} news, and more)";
    sent.deliveries.push_back({.subscriber = "shop." + made.name, .job = made});
  }
  return sent;
}

}  // namespace stepd::storage::testing
