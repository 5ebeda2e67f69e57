#pragma once

#include <stepd/plugin.h>

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/call/call_question.hpp"
#include "model/definition.hpp"
#include "model/outcome.hpp"
#include "model/pending_sends.hpp"

namespace stepd::plugin {

/// What a call has said of its result so far, and what that makes of its answer. One thread at a
/// time.
class CallAnswer final {
 public:
  CallAnswer(engine::Phase phase, bool handles_letters, const engine::Limits& limits)
      : phase_(phase), handles_letters_(handles_letters), limits_(limits) {}

  [[nodiscard]] stepd_status set_output(stepd_str json);
  [[nodiscard]] stepd_status set_error(const stepd_error* error);
  /// Of several times the first counts; a key or name given once more replaces the one before.
  [[nodiscard]] stepd_status set_wait(engine::Due due);
  [[nodiscard]] stepd_status set_event_wait(std::string key, std::optional<engine::Due> due);
  [[nodiscard]] stepd_status set_named_wait(std::string name, engine::Due due);

  [[nodiscard]] stepd_status set_child_wait(engine::ChildWait wait);
  /// What starting one more job under this name comes to, whatever the job: a name given before in
  /// this call stays what it was, and there may be too many. Nothing: the job decides.
  [[nodiscard]] std::optional<stepd_status> answer_to_job(std::string_view name) const;
  [[nodiscard]] stepd_status add_child(NamedJob given,
                                       std::shared_ptr<const engine::JobDefinition> job);
  [[nodiscard]] stepd_status add_undo(std::string key,
                                      std::shared_ptr<const engine::DerivedJob> undo);
  /// Takes a job, and the child that submits it. A checkpoint or a success starts that (H8, W3).
  [[nodiscard]] stepd_status add_submit(std::shared_ptr<const engine::JobDefinition> child,
                                        text::JsonText job);
  [[nodiscard]] bool has_room_for_submit(std::size_t bytes) const;
  [[nodiscard]] bool starts_jobs() const { return !spawns_.empty(); }
  [[nodiscard]] stepd_status set_checkpoint(stepd_str bytes);
  /// Returns a record with what a checkpoint must commit.
  [[nodiscard]] SaveRecord pending_sends() const;
  /// A checkpoint has been saved at once, with the pending sends. The last checkpoint counts.
  void note_saved_checkpoint();
  /// Of several with one name the first stays.
  [[nodiscard]] stepd_status add_message(engine::Publish message);
  /// Replaces what was wished for this name before. `set` names the time-outs that the instance has
  /// already: with those there may be too many.
  [[nodiscard]] stepd_status set_timeout(engine::TimeoutWish wish,
                                         const std::vector<std::string>& set);

  /// Takes a workflow function's answer, which is all that its suspension needs (H1).
  [[nodiscard]] stepd_status set_turn(stepd_str json);

  /// What the host makes of a callback's answer. One that nobody can make sense of is a bad answer,
  /// never a success and never a blind retry.
  [[nodiscard]] engine::Outcome outcome(stepd_outcome answer, std::string_view step_type) &&;

 private:
  [[nodiscard]] bool waits_for_another(std::string_view key, bool takes_event) const;
  [[nodiscard]] stepd_status add(engine::Spawn spawn);
  [[nodiscard]] engine::Outcome succeeded(std::string_view step_type) &&;
  /// The host's words, with the step's own behind them.
  [[nodiscard]] engine::Outcome bad_answer(std::string code, std::string message) &&;
  [[nodiscard]] engine::Outcome unsuccessful(engine::OutcomeKind kind) &&;

  engine::Phase phase_;
  bool handles_letters_;
  const engine::Limits& limits_;
  text::JsonText output_;
  engine::Error output_problem_;  // of the last output that was offered
  engine::Error error_;
  std::optional<engine::Duration> retry_after_;
  bool no_effect_ = false;
  std::optional<engine::Wait> wait_;
  std::vector<engine::Spawn> spawns_;
  std::vector<engine::Spawn> submits_;
  engine::PendingSends pending_;            // It has the jobs of `submits_`, and no messages.
  std::vector<NamedJob> unsaved_children_;  // They stay in `spawns_`; a repeat starts nothing.
  std::size_t submitted_ = 0;
  std::size_t submitted_bytes_ = 0;
  std::optional<std::string> checkpoint_;
  std::vector<engine::Publish> messages_;
  std::size_t published_bytes_ = 0;  // of their bodies
  std::vector<engine::TimeoutWish> timeouts_;
  text::JsonText turn_;
};

}  // namespace stepd::plugin
