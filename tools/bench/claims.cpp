/// Times claims on a PostgreSQL store, for cluster.py. Each round submits 64 jobs, claims the 64
/// oldest and settles them; only the claim is timed. Prints the milliseconds of each, one a line.
#include <algorithm>
#include <chrono>
#include <exception>
#include <iostream>
#include <stdexcept>
#include <string>
#include <vector>

#include "storage/postgres/postgres_store.hpp"

namespace {

using namespace stepd;

constexpr std::size_t jobs_per_claim = 64;
constexpr std::size_t jobs_per_commit = 5000;

engine::TimePoint now() {
  return std::chrono::time_point_cast<engine::Duration>(std::chrono::system_clock::now());
}

class Claimer {
 public:
  explicit Claimer(const std::string& url) : postgres_(url), last_(store_.highest_id()) {
    if (last_ != engine::JobId{})
      throw std::runtime_error("the store has jobs: use an empty schema");
    epoch_ = store_.acquire();
  }

  void submit(std::size_t count) {
    std::vector<engine::NewJob> jobs;
    jobs.reserve(count);
    while (jobs.size() < count) {
      jobs.push_back({.id = {++last_.value},
                      .tenant = "default",
                      .name = "bench",
                      .head = {.due = now()},
                      .at = now(),
                      .definition = std::string(300, 'j'),
                      .first_row = "s"});
    }
    static_cast<void>(store_.commit(epoch_, jobs, {}));
  }

  std::chrono::duration<double, std::milli> claim_and_settle() {
    const auto began = std::chrono::steady_clock::now();
    const storage::Claim claim = store_.claim(epoch_, now(), jobs_per_claim);
    const auto took = std::chrono::steady_clock::now() - began;
    if (claim.jobs.size() != jobs_per_claim) throw std::runtime_error("a claim is not full");
    std::vector<engine::Change> changes;
    changes.reserve(claim.jobs.size());
    for (const engine::LoadedJob& job : claim.jobs) {
      const engine::JobHead head{.word = engine::JobWord::succeeded, .settled_at = now()};
      changes.push_back({.job = job.id, .row = 2, .at = now(), .entries = "e", .head = head});
    }
    static_cast<void>(store_.commit(epoch_, {}, changes));
    return took;
  }

 private:
  storage::PostgresStore postgres_;
  storage::Store& store_ = postgres_;
  engine::Epoch epoch_;
  engine::JobId last_;
};

}  // namespace

int main(int count, char** arguments) try {
  if (count != 4) {
    std::cerr << "usage: stepd-bench-claims URL JOBS_TO_QUEUE_FIRST ROUNDS\n";
    return 2;
  }
  Claimer claimer(arguments[1]);
  for (std::size_t left = std::stoul(arguments[2]); left != 0;) {
    const std::size_t part = std::min(left, jobs_per_commit);
    claimer.submit(part);
    left -= part;
  }
  for (std::size_t rounds = std::stoul(arguments[3]); rounds != 0; --rounds) {
    claimer.submit(jobs_per_claim);
    std::cout << claimer.claim_and_settle().count() << '\n';
  }
  return 0;
} catch (const std::exception& error) {
  std::cerr << "stepd-bench-claims: " << error.what() << '\n';
  return 1;
}
