#pragma once

#include <boost/mp11/algorithm.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "host/core/call/job_folder.hpp"
#include "host/core/engine/engine.hpp"
#include "host/core/rules/derived_job.hpp"
#include "model/definition.hpp"
#include "model/pending_sends.hpp"

/// What a running call may ask of its host, as values that name their answers, so that they go the
/// same way whether the call runs in this process or in another. The README says how one is added.
namespace stepd::plugin {

/// What became of an event that a call sends.
enum class SendStatus : std::uint8_t {
  stored,        // now or before
  id_taken,      // by an event of other content
  no_addressee,  // the job it is for is unknown or has settled
  not_now,       // try later
  fenced         // the call is over
};

/// A job that a call wants to start: ready to be, or why it is none that could.
using CheckedJob = std::variant<std::shared_ptr<const engine::JobDefinition>, std::string>;

/// Nothing of the job took effect that could be undone, or it did not succeed.
struct NothingToUndo {};
/// It is undone, or is being.
struct UndoneAlready {};
/// What undoing a job that the step has started comes to: the undo, ready to be started, or why
/// there is none to start; in words, when the job cannot be undone.
using CheckedUndo = std::variant<std::shared_ptr<const engine::DerivedJob>, NothingToUndo,
                                 UndoneAlready, std::string>;

/// A job that the step has started, as it stands now. The text of its output, empty for none.
struct ChildNow {
  std::string key;
  engine::JobId job;
  std::uint32_t number = 0;  // which of the step's to settle it was, from 1; 0: it has not
  std::optional<engine::ChildOutcome> outcome;
  std::shared_ptr<void> memory{};  // This lease of a ByteBudget ends once the answer is sent (Z6).
};

/// An earlier step's output with its parts filled in.
struct WholeOutput {
  text::JsonText json{};
  std::shared_ptr<void> memory{};  // See ChildNow.
};

/// A child job that `CheckJob` has passed, with the step's own key for it.
struct NamedJob {
  std::string key;
  std::string json;
};
/// Answered once the bytes are on disk, or the call turns out to be over.
struct SaveRecord {
  using Answer = engine::BlobStatus;
  engine::StepBlob::Kind kind = engine::StepBlob::Kind::checkpoint;
  std::string key;  // of a memo
  std::string bytes;
  engine::PendingSends sends{};  // A checkpoint commits these, and the children.
  std::vector<NamedJob> children{};
};
/// Everything on record for the step, all phases. Asked once at most, and only when the request
/// says that there may be something.
struct TellRecords {
  using Answer = std::vector<engine::StepBlob>;
};
/// Answered once it is decided what becomes of the event. The tenant is the job's.
struct SendEvent {
  using Answer = SendStatus;
  std::string id;
  std::string key;
  text::JsonText data;
};
/// Judged as a submit is; the tenant is the job's.
struct CheckJob {
  using Answer = CheckedJob;
  std::string json;
  std::string compensation{};  // If set, this job compensates the first step of that one (G1).
  bool is_submit = false;      // The answer is to be the child that submits this job (H8).
  std::string step_type{};     // If set, the job is one such step, and `json` its arguments.
};
/// Of the jobs that the step has started, as they are on disk.
struct TellChild {
  using Answer = std::optional<ChildNow>;
  std::string key;
};
/// Those that have settled, in that order, from the one after number `after` on: the first
/// `children_told_max` of them.
struct TellSettled {
  using Answer = std::vector<ChildNow>;
  /// The answer ends with the child that reaches so many bytes (D14).
  static constexpr std::size_t bytes_max = std::size_t{8} << 20U;
  std::uint32_t after = 0;
};
/// Of a job that execute has started.
struct CheckUndo {
  using Answer = CheckedUndo;
  std::string key;
};
/// The job that undoes that one, whoever asked for it.
struct TellUndo {
  using Answer = std::optional<ChildNow>;
  std::string key;
};

/// The job's folder is created if it is missing.
struct TellFiles {
  using Answer = JobFolder;
};

/// A call asks this for one of its `earlier_outputs` that has stand-ins (Z5).
struct TellOutput {
  using Answer = WholeOutput;
  std::string step;
};

using CallQuestion = std::variant<SaveRecord, TellRecords, SendEvent, CheckJob, TellChild,
                                  TellSettled, CheckUndo, TellUndo, TellFiles, TellOutput>;

template <class Question>
using AnswerTo = typename Question::Answer;
using HostAnswer = boost::mp11::mp_unique<boost::mp11::mp_transform<AnswerTo, CallQuestion>>;

/// What a call hears where nothing is kept, sent or started. A host that can do some of it builds
/// on this one.
struct EmptyHost {
  engine::BlobStatus operator()(const SaveRecord&) const { return engine::BlobStatus::fenced; }
  AnswerTo<TellRecords> operator()(const TellRecords&) const { return {}; }
  SendStatus operator()(const SendEvent&) const { return SendStatus::fenced; }
  CheckedJob operator()(const CheckJob&) const { return "no job can be started here"; }
  AnswerTo<TellChild> operator()(const TellChild&) const { return {}; }
  AnswerTo<TellSettled> operator()(const TellSettled&) const { return {}; }
  CheckedUndo operator()(const CheckUndo&) const { return NothingToUndo{}; }
  AnswerTo<TellUndo> operator()(const TellUndo&) const { return {}; }
  JobFolder operator()(const TellFiles&) const {
    return {.trouble = "a job has no files here; in a job test, give an output for this step"};
  }
  WholeOutput operator()(const TellOutput&) const { return {}; }
};

/// Answers by the one of the host's functions that takes the question, which may keep what is in
/// it.
template <class Host>
[[nodiscard]] HostAnswer answered_by(Host&& host, CallQuestion& question) {
  return std::visit(
      [&host]<class Question>(Question& one) {
        return HostAnswer(std::in_place_type<AnswerTo<Question>>, host(one));
      },
      question);
}

}  // namespace stepd::plugin
