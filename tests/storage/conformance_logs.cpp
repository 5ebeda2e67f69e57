#include <catch2/catch.hpp>

#include "tests/storage/backends.hpp"
#include "tests/storage/record_builders.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;

namespace {

using ChunkTexts = std::vector<std::string>;

LogChunk log_chunk(std::int64_t job_number, std::string bytes, std::uint64_t call = 1) {
  return {.call = {id_of(job_number), call}, .lines = 10, .bytes = std::move(bytes)};
}

/// Sixteen of these fill the log of a call.
LogChunk large_log_chunk(std::uint64_t call) {
  const auto bytes = log_limits::call_bytes / 16 - log_limits::chunk_overhead_bytes;
  return log_chunk(2, std::string(bytes, 'x'), call);
}

NewJob logging_child(std::int64_t number, std::int64_t parent, stepd::engine::StepIndex step) {
  NewJob made = job(number, settled(JobWord::succeeded));
  made.parent = stepd::engine::ParentLink{id_of(parent), step, "key"};
  return made;
}

void append_chunks(JobLogWriter& writer, Epoch epoch, const std::vector<LogChunk>& chunks) {
  static_cast<void>(writer.commit_with_logs(epoch, chunks, {}, {}, {}));
}

ChunkTexts chunk_texts(JobLogReader& reader, const LogRange& range, std::size_t limit = 100) {
  ChunkTexts texts;
  for (const ListedChunk& each : reader.log_chunks(range, limit)) {
    texts.push_back(each.chunk.bytes + (each.below ? "@" + std::to_string(*each.below) : ""));
  }
  return texts;
}

}  // namespace

STORE_TEST_CASE("R8: chunks are listed in order for their job and the jobs above it") {
  TestType backend;
  const auto epoch = backend.store().acquire();
  submit(backend.store(), epoch, {job(1), logging_child(2, 1, 4), logging_child(3, 2, 7), job(4)});

  append_chunks(backend.log_writer(), epoch,
                {log_chunk(3, "a"), log_chunk(1, "b"), log_chunk(9, "lost"), log_chunk(4, "c")});
  append_chunks(backend.log_writer(), epoch, {log_chunk(2, "d"), log_chunk(1, {"e\0", 2})});
  backend.restart();

  JobLogReader& reader = backend.log_reader();
  const JobId top = id_of(1);
  const std::string last("e\0", 2);
  CHECK(chunk_texts(reader, {top}) == ChunkTexts{"a@4", "b", "d@4", last});
  CHECK(chunk_texts(reader, {id_of(2)}) == ChunkTexts{"a@7", "d"});
  CHECK(chunk_texts(reader, {id_of(9)}).empty());
  CHECK(chunk_texts(reader, {.job = top, .with_descendants = false}) == ChunkTexts{"b", last});
  CHECK(chunk_texts(reader, {.job = top, .newest_first = true}, 2) == ChunkTexts{last, "d@4"});
  const auto all = reader.log_chunks({top}, 10);
  CHECK(all.at(0).chunk == log_chunk(3, "a"));
  CHECK(chunk_texts(reader, {top, all.at(0).number, all.at(3).number}) == ChunkTexts{"b", "d@4"});
}

STORE_TEST_CASE("R8 D1: chunks are committed with their batch or not at all") {
  TestType backend;
  const auto old = backend.store().acquire();
  const auto epoch = backend.store().acquire();
  submit(backend.store(), epoch, {claimed_job(1)});
  const std::vector<LogChunk> chunks{log_chunk(1, "a")};
  const std::vector<Change> ends{row(1, 2, settled(JobWord::failed))};
  const auto commit = [&](Epoch by) {
    return backend.log_writer().commit_with_logs(by, chunks, {}, ends, {});
  };

  CHECK(failure_of([&] { return commit(old); }) == StoreError::Kind::fenced);
  CHECK(commit(epoch).changes.at(0) == committed);

  CHECK(chunk_texts(backend.log_reader(), {id_of(1)}) == ChunkTexts{"a"});
}

STORE_TEST_CASE("R8 D5: chunks go with their job and their numbers are not used again") {
  TestType backend;
  Store& store = backend.store();
  JobLogReader& reader = backend.log_reader();
  const auto epoch = store.acquire();
  submit(store, epoch,
         {job(1, settled(JobWord::failed)), logging_child(2, 1, 0), logging_child(3, 1, 1)});
  append_chunks(backend.log_writer(), epoch, {log_chunk(1, "a"), log_chunk(2, "b")});
  const std::int64_t seen = reader.log_chunks({id_of(1)}, 10).back().number;

  CHECK(store.expire(epoch, {.succeeded_before = noon + 1h}, 10) == 2);
  CHECK(chunk_texts(reader, {id_of(1)}) == ChunkTexts{"a"});
  CHECK(chunk_texts(reader, {id_of(2)}).empty());

  submit(store, epoch, {job(4, settled(JobWord::failed))});
  append_chunks(backend.log_writer(), epoch, {log_chunk(1, "c")});
  CHECK(chunk_texts(reader, {id_of(1), seen}) == ChunkTexts{"c"});

  const std::vector<LogChunk> late{log_chunk(4, "d")};
  const std::vector<Change> removals{removal(1), removal(4)};
  static_cast<void>(backend.log_writer().commit_with_logs(epoch, late, {}, removals, {}));
  CHECK(chunk_texts(reader, {id_of(1)}).empty());
  CHECK(chunk_texts(reader, {id_of(4)}).empty());
}

STORE_TEST_CASE("R9: a call and a job keep their newest chunks and count the lines of the others") {
  TestType backend;
  JobLogReader& reader = backend.log_reader();
  const auto epoch = backend.store().acquire();
  submit(backend.store(), epoch, {job(1), logging_child(2, 1, 0)});
  const auto flood = [&](std::uint64_t call, std::size_t chunks) {
    append_chunks(backend.log_writer(), epoch, std::vector(chunks, large_log_chunk(call)));
  };

  flood(1, 4);
  flood(2, 20);
  flood(2, 4);

  auto kept = reader.log_chunks({id_of(1)}, 100);
  REQUIRE(kept.size() == 4 + 16);
  CHECK(kept[0].chunk == large_log_chunk(1));
  CHECK(kept[4].chunk.dropped == 80);

  for (std::uint64_t call = 3; call <= 6; ++call) flood(call, 14);

  kept = reader.log_chunks({id_of(1)}, 100);
  REQUIRE(kept.size() == 64);
  CHECK(kept[0].chunk.call.number == 2);
  CHECK(kept[0].chunk.dropped == 40 + 160);
  CHECK(kept[8].chunk == large_log_chunk(3));
}
