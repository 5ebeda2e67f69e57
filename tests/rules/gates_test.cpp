#include <catch2/catch.hpp>

#include "host/core/rules/why.hpp"
#include "tests/support/course.hpp"

using namespace stepd::testing;

namespace {

Course course_with(const Admission& admission) {
  Course plain_course({saga("a"), plain("b")});
  JobDefinition job = *plain_course.job.definition;
  job.admission = admission;
  return {plain_course, {.definition = std::move(job), .first_row = {Submitted{}}}};
}

std::string first_reason(const Course& course, const std::vector<Permit>& permits = {}) {
  const Reason reason = why(course.job, course.catalogue, {}, permits).front();
  return reason.code + ": " + reason.message;
}

}  // namespace

TEST_CASE("K1 Q1 O2: a job names the gate that it waits at and then its limit") {
  Course course = course_with({.delay = 5s, .queue = "q", .schedule = ScheduleLink{"nightly"}});
  const Permit of_queue{.slot = queue_slot, .key = "A-1", .state = PermitState::waiting_for_key};
  Permit of_call{.slot = 0, .owner = {"", DefinitionKind::limit, "hooks"}};

  CHECK(obstacle(course.job, 0, course.catalogue) == Obstacle::gate);
  CHECK(word_of(course.job) == JobWord::waiting);
  CHECK(first_reason(course).starts_with("delayed"));
  CHECK(why(course.job, course.catalogue).front().until == noon + 5s);
  course.take(TimePassed{.start = true});
  CHECK(first_reason(course).starts_with("waiting_for_schedule"));
  course.take_up(Entries{Admitted{Gate::schedule}});
  CHECK(first_reason(course, {of_queue}) ==
        R"(waiting_for_queue: waiting for a permit of queue q (key "A-1"))");
  course.take_up(Entries{Admitted{Gate::queue, "A-1"}});
  CHECK(obstacle(course.job, 0, course.catalogue) == Obstacle::none);
  CHECK(first_reason(course, {of_call}) ==
        "waiting_for_limit: waiting for a permit of limit hooks");
  of_call.state = PermitState::granted;
  CHECK(first_reason(course, {of_call}).starts_with("ready"));
  CHECK(course.recovered() == course.job);
}

TEST_CASE("Q6: an overlap policy cancels a job at its gate without a call") {
  Course course = course_with({.queue = "q"});

  course.take(Overlapped{}).take(Overlapped{});

  CHECK(course.answer() == "ignored");
  CHECK(course.settled() == "cancelled");
  CHECK(course.job.calls == 0);
  CHECK(course.job.cause.value_or(Cause{}).error.code == "overlap");
}
