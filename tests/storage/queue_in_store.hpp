#pragma once

#include <catch2/catch.hpp>
#include <string_view>

#include "tests/storage/backends.hpp"
#include "tests/storage/permit_builders.hpp"

namespace stepd::storage::testing {

/// A store with the queue `q`.
template <class Backend>
class QueueInStore {
 public:
  explicit QueueInStore(const engine::SemaphorePolicy& policy) : epoch(backend.store().acquire()) {
    define(policy);
  }

  BatchResult commit(const std::vector<NewJob>& jobs, const std::vector<Change>& changes = {},
                     const std::vector<Posting>& postings = {}) {
    return backend.store().commit(epoch, jobs, changes, postings);
  }
  BatchResult define(std::optional<engine::SemaphorePolicy> policy, TimePoint now = noon) {
    return commit({}, {}, {policy_edit(backend.reader().definitions_revision(), policy, now)});
  }
  BatchResult ask(const std::vector<engine::Permit>& permits,
                  engine::Overlap overlap = engine::Overlap::queue_all) {
    std::vector<NewJob> jobs;
    jobs.reserve(permits.size());
    for (const engine::Permit& permit : permits) jobs.push_back(job_asking({permit, overlap}));
    return commit(jobs);
  }
  /// For the jobs from 1 to `count`.
  BatchResult ask_many(std::int64_t count, const std::optional<std::string>& key = {}) {
    std::vector<engine::Permit> permits;
    for (std::int64_t number = 1; number <= count; ++number) {
      permits.push_back(permit_of(number, key));
    }
    return ask(permits);
  }
  BatchResult apply(const std::vector<Change>& changes) { return commit({}, changes); }
  BatchResult admit(TimePoint now, bool clock_set_back = false) {
    return commit({}, {}, {engine::AdmissionsDue{now, clock_set_back}});
  }
  void restart() {
    backend.restart();
    epoch = backend.store().acquire();
  }

  /// A letter for each job from 1 on: it waits for its Key, Waits, is Granted, Used, Dropped, or
  /// asked to Cancel; or it has no permit (-).
  std::string states() {
    std::string letters;
    while (const auto job = backend.reader().find(id_of(std::ssize(letters) + 1))) {
      const std::vector<engine::Permit>& permits = job->mail.permits;
      if (permits.empty() || permits[0].cancelled) {
        letters += permits.empty() ? '-' : 'C';
      } else {
        letters += std::string_view("KWGUD").at(static_cast<std::size_t>(permits[0].state));
      }
    }
    return letters;
  }
  std::optional<Semaphore> semaphore(std::optional<std::string> key = {}) {
    return backend.reader().semaphore({the_queue(), std::move(key)});
  }
  PermitCounts counts(std::optional<std::string> key = {}) {
    return semaphore(std::move(key)).value_or(Semaphore{}).counts;
  }
  std::vector<std::int64_t> claim(TimePoint now = noon) {
    return numbers_of(backend.store().claim(epoch, now, 10).jobs);
  }

  /// Uses and releases the only granted permit so many times, and returns the jobs' numbers.
  std::vector<std::int64_t> serve(std::size_t count) {
    std::vector<std::int64_t> served;
    while (served.size() < count) {
      const std::vector<engine::Permit> holders = backend.reader().holders({the_queue()}, 2);
      REQUIRE(holders.size() == 1);
      served.push_back(holders[0].ticket);
      served_at += 1s;
      apply({permit_use(served.back(), served_at), permit_release(served.back(), served_at)});
    }
    return served;
  }

  Backend backend;
  Epoch epoch;
  TimePoint served_at = noon;
};

inline engine::Permit going_first(engine::Permit permit) {
  permit.first = true;
  return permit;
}

inline engine::Permit with_priority(engine::Permit permit, std::int32_t priority) {
  permit.turn = engine::turn_of(permit.since, priority);
  return permit;
}

inline constexpr engine::SemaphorePolicy serial{.overall = {.concurrency = 1}};
inline constexpr engine::SemaphorePolicy serial_by_key{.per_key = {.concurrency = 1}};

}  // namespace stepd::storage::testing
