#include "model/names.hpp"

#include <catch2/catch.hpp>
#include <set>
#include <string>

#include "model/enumerators.hpp"

using namespace stepd::engine;
using namespace stepd::text;

namespace {

/// All words of an enum.
template <class Enum>
std::string words() {
  std::string all;
  for (std::size_t value = 0; value < enumerators<Enum>.size(); ++value) {
    if (value > 0) all += ' ';
    all += name_of(static_cast<Enum>(value));
  }
  return all;
}

}  // namespace

TEST_CASE("the words that programs read are these and each enumerator has its own") {
  CHECK(words<JobWord>() ==
        "prepared queued running waiting paused parked compensating succeeded compensated failed "
        "cancelled discarded");
  CHECK(words<Phase>() == "execute probe compensate");
  CHECK(words<Effect>() == "none possible done");
  CHECK(words<OutcomeKind>() ==
        "succeeded retry refused failed suspended effect_unknown timed_out crashed lost cancelled "
        "no_effect bad_answer not_started interrupted");
  CHECK(words<StopCause>() == "timed_out silent abandon cancel turned_back shutdown submitted");
  CHECK(words<ParkReason>() ==
        "bad_answer crashes effect_in_doubt past_pivot compensation_ended not_stored losses "
        "time_out_failed chain_limit state_unreadable record_damaged workflow_changed bad_input");
  CHECK(words<AbandonReason>() ==
        "refused failed attempts_used_up bad_arguments cancel operator_verb turned_back");
  CHECK(words<SettledState>() == "succeeded compensated failed cancelled discarded");
  CHECK(words<StepKind>() == "plain saga");
  CHECK(words<Pin>() == "compatible exact latest");
  CHECK(words<Verb::Kind>() ==
        "cancel retry abandon skip resolve pause resume delete rerun undo priority submit check "
        "reschedule");
  CHECK(words<Cause::Kind>() == "step_abandoned cancel deadline undo transaction");
  CHECK(words<Origin::Kind>() == "rerun undo");
}

TEST_CASE("every condition of a step has a word of its own") {
  const StepCondition conditions[] = {Pending{},   Ready{},  Running{},    Stopping{}, Retrying{},
                                      Suspended{}, Parked{}, Succeeded{},  Skipped{},  Abandoned{},
                                      Never{},     Left{},   Compensated{}};
  std::set<std::string_view> all;
  for (const StepCondition& condition : conditions) all.insert(name_of(condition));
  CHECK(all.size() == std::variant_size_v<StepCondition>);
}

TEST_CASE("the words of jobs and verbs read back and others do not") {
  for (const std::string_view word : enumerators<JobWord>) {
    INFO(word);
    REQUIRE(parse_job_word(word));
    CHECK(name_of(*parse_job_word(word)) == word);
  }
  CHECK(parse_verb("delete") == Verb::Kind::remove);
  CHECK(parse_verb("cancel") == Verb::Kind::cancel);
  CHECK(parse_verb("remove") == std::nullopt);
  CHECK(parse_job_word("") == std::nullopt);
  CHECK(parse_job_word("Running") == std::nullopt);
}
