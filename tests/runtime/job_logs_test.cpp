#include "host/core/runtime/logs/job_logs.hpp"

#include <catch2/catch.hpp>

#include "model/codec.hpp"
#include "storage/memory/memory_store.hpp"
#include "tests/storage/record_builders.hpp"
#include "tests/support/manual_clock.hpp"

namespace stepd::runtime {
namespace {

namespace records = storage::testing;
using LogTexts = std::vector<std::string>;

/// Jobs 1 and 2 in a memory store, whose next write with logs fails if `failure` is set.
class LoggedJobs final : public storage::JobLogWriter {
 public:
  LoggedJobs() {
    const std::vector jobs{records::claimed_job(1), records::claimed_job(2)};
    static_cast<void>(store.commit(epoch, jobs, {}));
  }

  storage::BatchResult commit_with_logs(engine::Epoch by, std::span<const storage::LogChunk> chunks,
                                        std::span<const engine::NewJob> submits,
                                        std::span<const engine::Change> changes,
                                        std::span<const engine::Posting> postings) override {
    if (const auto kind = std::exchange(failure, {})) throw storage::StoreError(*kind, "planted");
    return store.commit_with_logs(by, chunks, submits, changes, postings);
  }

  void log(std::int64_t job, const std::string& words, std::uint64_t call = 1) {
    logs.add({.request = {.id = {records::id_of(job), call}}, .message = words, .fields_json = {}});
  }
  storage::BatchResult change_first() {
    return logs.commit(store, epoch, {}, std::vector{records::row(1, 2)}, {});
  }
  LogTexts stored(std::int64_t job) {
    LogTexts texts;
    for (const storage::ListedChunk& each : store.log_chunks({records::id_of(job)}, 1000)) {
      if (each.chunk.dropped != 0) texts.push_back("-" + std::to_string(each.chunk.dropped));
      for (const auto& line : engine::decode_lines(each.chunk.bytes, each.chunk.call.job).lines) {
        texts.push_back(line.text);
      }
    }
    return texts;
  }

  storage::MemoryStore store;
  engine::Epoch epoch = store.acquire();
  tests::ManualClock clock;
  CallSecrets secrets{{}, {}};
  JobLogs logs{{*this, store, secrets, clock}};
  std::optional<storage::StoreError::Kind> failure;
};

TEST_CASE("R8: a change takes the lines of its job along and the others wait for their time") {
  LoggedJobs jobs;
  int wakes = 0;
  jobs.logs.on_due([&wakes] { ++wakes; });
  CHECK_FALSE(jobs.logs.due());
  jobs.log(1, "one");
  jobs.log(2, "two");

  jobs.change_first();

  CHECK(jobs.stored(1) == LogTexts{"one"});
  CHECK(jobs.stored(2).empty());
  CHECK(wakes == 1);
  CHECK(jobs.logs.due() == jobs.clock.steady() + JobLogs::write_after);
  jobs.logs.write(jobs.epoch);
  CHECK(jobs.stored(2) == LogTexts{"two"});
  CHECK_FALSE(jobs.logs.due());
}

TEST_CASE("R9: a store that is full or refuses the lines still gets the change") {
  LoggedJobs jobs;
  jobs.failure = GENERATE(storage::StoreError::Kind::full, storage::StoreError::Kind::refused);
  jobs.log(1, "one");

  CHECK(jobs.change_first().changes.at(0) == storage::ChangeResult{storage::Committed{}});

  CHECK(jobs.stored(1).empty());
  CHECK(jobs.logs.counts().dropped == 1);
}

TEST_CASE("R8 N17: a large buffer is written in several transactions") {
  LoggedJobs jobs;
  const std::string large(8000, 'x');
  for (std::uint64_t call = 1; call <= 200; ++call) jobs.log(1, large, call);

  jobs.logs.write(jobs.epoch);

  CHECK(jobs.logs.counts().written == 131);
  REQUIRE(jobs.logs.due());
  jobs.logs.write(jobs.epoch);
  CHECK(jobs.logs.counts().written == 200);
  CHECK_FALSE(jobs.logs.due());
}

TEST_CASE("R8: lines outlast an outage of the database") {
  LoggedJobs jobs;
  jobs.failure = storage::StoreError::Kind::away;
  jobs.log(1, "before");

  CHECK_THROWS_AS(jobs.change_first(), storage::StoreError);
  jobs.log(1, "during");
  jobs.change_first();

  CHECK(jobs.stored(1) == LogTexts{"before", "during"});
}

TEST_CASE("R9: when the buffer is full a call keeps only its last lines") {
  LoggedJobs jobs;
  const std::string large(8000, 'x');
  for (std::uint64_t line = 0; line < 600; ++line) jobs.log(2, large, line);

  for (int line = 0; line < 10; ++line) jobs.log(1, large);
  jobs.log(1, "last");
  jobs.change_first();

  CHECK(jobs.stored(1) == LogTexts{"-8", large, large, "last"});
}

TEST_CASE("D10: the lines of a chunk are refused if a bit is flipped or the job is another") {
  const engine::CallLines lines{.step = "it", .lines = {{.text = "amount 100"}}};
  std::string bytes = engine::encode_lines(lines, {1});

  CHECK(engine::decode_lines(bytes, {1}) == lines);
  CHECK_THROWS_AS(engine::decode_lines(bytes, {2}), engine::UnreadableRecord);
  bytes[bytes.find("100")] = '9';
  CHECK_THROWS_AS(engine::decode_lines(bytes, {1}), engine::UnreadableRecord);
}

}  // namespace
}  // namespace stepd::runtime
