#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <utility>

#include "host/core/engine/engine.hpp"
#include "host/core/rules/job_machine.hpp"
#include "model/tags.hpp"

namespace stepd::engine {

/// A job that is to be recorded: submitted, or made from another one.
struct Acceptance {
  Submission submission{};
  std::optional<Derivation> derivation{};
  Entries first_row{Submitted{}};
  std::optional<Due> first_check{};  // of one that is prepared
};

[[nodiscard]] inline NewJob new_job(JobId id, Acceptance accepted, std::string first_row,
                                    JobHead head, TimePoint now) {
  Submission& event = accepted.submission;
  return {.id = id,
          .tenant = event.definition->tenant,
          .name = event.definition->name,
          .key = std::move(event.key),
          .head = std::move(head),
          .at = now,
          .definition = std::move(event.encoded),
          .first_row = std::move(first_row),
          .derivation = std::move(accepted.derivation),
          .tags = tags_of(*event.definition)};
}

/// `item` is the job's place in `Turn::submits`.
[[nodiscard]] inline EffectAction answer_to(const Acceptance& accepted, std::size_t item) {
  const ReplyToken reply = accepted.submission.reply;
  if (accepted.derivation) return AnswerDerived{reply, item};
  return AnswerSubmit{reply, item};
}

}  // namespace stepd::engine
