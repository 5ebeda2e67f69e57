#include <catch2/catch.hpp>

#include "tests/storage/backends.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;
using namespace std::chrono_literals;
using stepd::engine::ScheduleFiring;
using stepd::engine::ScheduleProgress;

namespace {

stepd::engine::StoredDefinition schedule_due(TimePoint due, const std::string& name = "nightly") {
  return {.key = {"default", stepd::engine::DefinitionKind::schedule, name, 1},
          .content = stepd::text::JsonText("{}"),
          .at = noon - 1h,
          .progress = {.due = due}};
}

bool is_posted(Store& store, Epoch epoch, const Posting& posting) {
  return store.commit(epoch, {}, {}, std::span(&posting, 1)).postings.at(0) ==
         EventResult{Committed{}};
}

ScheduleProgress nightly_progress(Reader& reader) {
  const auto found = reader.definition(schedule_due(noon).key);
  return found ? found->progress : ScheduleProgress{};
}

ScheduleFiring firing_at_noon(std::uint64_t writes, std::int64_t job_number) {
  return {schedule_due(noon).key,
          {.writes = writes,
           .due = noon + 1h,
           .last_at = noon,
           .unbroken_since = noon,
           .missed = 3,
           .error = "why"},
          {keyed_job(job_number, {.key = "noon", .content = content('0')})}};
}

}  // namespace

STORE_TEST_CASE("S1: a firing stores its jobs and its progress once and raises no revision") {
  using stepd::engine::DefinitionEdit;
  TestType backend;
  auto epoch = backend.store().acquire();
  REQUIRE(is_posted(backend.store(), epoch,
                    DefinitionEdit{0, {schedule_due(noon), schedule_due(noon + 1min, "other")}}));
  CHECK(backend.reader().due_schedules(noon - 1s, 9).empty());
  CHECK(backend.reader().due_schedules(noon + 1min, 1).at(0).key.name == "nightly");

  CHECK(is_posted(backend.store(), epoch, firing_at_noon(1, 1)));
  CHECK_FALSE(is_posted(backend.store(), epoch, firing_at_noon(1, 2)));
  backend.restart();
  epoch = backend.store().acquire();
  CHECK(is_posted(backend.store(), epoch, firing_at_noon(2, 3)));

  ScheduleProgress expected = firing_at_noon(3, 1).progress;
  CHECK(nightly_progress(backend.reader()) == expected);
  CHECK(backend.reader().definitions_revision() == 1);
  CHECK(backend.reader().due_schedules(noon + 1h, 9).at(0).key.name == "other");
  CHECK(numbers_of(backend.store().claim(epoch, noon, 9).jobs) == std::vector<std::int64_t>{1});
}

STORE_TEST_CASE("S1: an edit and a firing that race lose no instant and no count") {
  TestType backend;
  Store& store = backend.store();
  Reader& reader = backend.reader();
  const auto epoch = store.acquire();
  const auto edit = [&](const stepd::engine::StoredDefinition& edited) {
    REQUIRE(is_posted(store, epoch,
                      stepd::engine::DefinitionEdit{reader.definitions_revision(), {edited}}));
    return nightly_progress(reader);
  };
  auto edited = schedule_due(noon);
  edit(edited);

  edited.at = noon + 1s;
  edited.progress.due = noon + 1h;
  CHECK(edit(edited).due == noon);
  CHECK_FALSE(is_posted(store, epoch, firing_at_noon(1, 1)));
  CHECK_FALSE(reader.find(id_of(1)));
  CHECK(is_posted(store, epoch, firing_at_noon(2, 2)));
  edited.progress.due = noon;
  CHECK(edit(edited).due == noon + 1h);

  edited.progress.due = noon + 1h;
  edited.paused = true;
  CHECK(edit(edited) ==
        ScheduleProgress{
            .writes = 5, .last_at = noon, .last_job = id_of(2), .missed = 3, .error = "why"});
  CHECK(reader.due_schedules(TimePoint::max(), 9).empty());

  edited.paused = false;
  edited.content = stepd::text::JsonText(R"({"every":"1h"})");
  CHECK(edit(edited) ==
        ScheduleProgress{
            .writes = 6, .due = noon + 1h, .last_at = noon, .last_job = id_of(2), .missed = 3});

  edited.deleted_at = noon;
  CHECK(edit(edited) == ScheduleProgress{.writes = 7});
}
