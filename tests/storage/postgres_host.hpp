#pragma once

#include <catch2/catch.hpp>
#include <string>
#include <vector>

#include "model/codec.hpp"
#include "storage/postgres/postgres_hosts.hpp"
#include "tests/storage/backends.hpp"

namespace stepd::storage::testing {

using JobNumbers = std::vector<std::int64_t>;

/// A host that has joined a store in PostgreSQL.
struct JoinedHost {
  explicit JoinedHost(const std::string& url, const PostgresOptions& options = without_fsync,
                      engine::StoreName name = {1})
      : store(url, options), hosts(url), membership(store.join({.name = "host"}, name)) {}

  BatchResult submit(const std::vector<NewJob>& jobs) { return store.commit(epoch, jobs, {}); }
  ChangeResult change(const Change& one) {
    return store.commit(epoch, {}, {&one, 1}).changes.at(0);
  }
  BatchResult post(const Posting& posting) { return store.commit(epoch, {}, {}, {&posting, 1}); }
  JobNumbers claim(std::size_t limit = 10, TimePoint now = noon) {
    return numbers_of(store.claim(epoch, now, limit).jobs);
  }
  News news() { return store.news(epoch, {.read_log = true, .rows = true}); }

  PostgresStore store;
  PostgresHosts hosts;
  Membership membership;
  Epoch epoch = membership.epoch;
};

/// Later than the database's clock, by which a burial makes jobs due.
inline constexpr TimePoint far_future = noon + 1'000'000h;

inline SentEvent event_of_key(const std::string& id, const std::string& key) {
  return {.tenant = "default", .id = id, .key = key, .data = text::JsonText("1"), .at = noon};
}

/// Returns a send with the key "k". It starts `job` if the instance has none.
inline SentMessage send_to_function(const std::string& id, const std::string& instance,
                                    NewJob job) {
  job.definition = engine::encode(engine::JobDefinition{.tenant = "default"});
  return {.tenant = "default",
          .id = id,
          .type = "k",
          .correlation = instance,
          .body = text::JsonText("1"),
          .at = noon,
          .deliveries = {{.subscriber = "shop.cart",
                          .to_instance = true,
                          .name = instance,
                          .hears = {.starts = true, .joins = true},
                          .job = std::move(job),
                          .to_function = true}}};
}

}  // namespace stepd::storage::testing
