#include <algorithm>
#include <boost/describe.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "plugins/dtm/manner.hpp"
#include "plugins/dtm/steps.hpp"

namespace dtm {
namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;

/// A branch whose first phase the application calls by itself.
struct Registered {
  std::string branch_id;
  std::string forward;  // the URL that confirms or commits it
  std::string back;     // the URL that cancels it or rolls it back
  std::string payload;
  std::optional<bool> base64;
};
BOOST_DESCRIBE_STRUCT(Registered, (), (branch_id, forward, back, payload, base64))

/// An event of an undecided transaction: a branch, or the decision.
struct Word {
  std::optional<Registered> branch{};
  std::optional<bool> forward{};
  std::optional<std::string> reason{};  // of a rollback
  std::optional<std::string> result{};  // of a workflow, in base64
  std::optional<Manner> manner{};       // if the submit has changed the options
  // An operator's cancel or abandon has made the decision, and should reach the job by then.
  std::optional<std::int64_t> verb_until_unix_ms{};
};
BOOST_DESCRIBE_STRUCT(Word, (), (branch, forward, reason, result, manner, verb_until_unix_ms))

/// The events that a step has taken.
struct Taken {
  std::vector<Registered> branches;  // in the order of registration
  std::optional<Word> decision;
  std::uint32_t waits = 0;  // that have ended, also by their timeout
};

[[nodiscard]] std::string events_of(const stepd::Context& context) {
  return "dtm/" + std::string(context.job_id());
}

/// Anyone may send an event with this key. One that cannot be read says nothing.
[[nodiscard]] Word word_in(std::string_view event) {
  try {
    return stepd::detail::event_in<Word>(event).data;
  } catch (const stepd::BadValue&) {
    return {};
  }
}

/// Adds the ended waits for `key`. Unlike Context::wait_for, it never suspends.
[[nodiscard]] Taken with_events(Taken taken, stepd::Context& context, const std::string& key) {
  for (std::uint32_t index = 0;; ++index, ++taken.waits) {
    stepd_str text{};
    const stepd_status status =
        context.abi().host->wait_result(&context.abi(), stepd::borrowed(key), index, &text);
    if (status == STEPD_TIMED_OUT) continue;
    if (!stepd::detail::granted(status, "how a wait ended")) return taken;
    Word word = word_in(stepd::text_of(text));
    if (word.forward) {
      taken.decision = std::move(word);
    } else if (word.branch) {
      taken.branches.push_back(*std::move(word.branch));
    }
  }
}

/// A negative timeout is none.
[[noreturn]] void await_event(stepd::Context& context, const std::string& key,
                              milliseconds timeout) {
  stepd::detail::granted(
      context.abi().host->suspend_for_event(&context.abi(), stepd::borrowed(key), timeout.count()),
      "a wait for an event");
  throw stepd::detail::Suspended{};
}

/// Decides to roll back unless the application has decided: the first decision counts. Either
/// arrives behind all branches that were acknowledged.
[[noreturn]] void close_registration(stepd::Context& context, const std::string& key,
                                     std::optional<std::string> reason) {
  try {
    context.send_event(key, Word{.forward = false, .reason = std::move(reason)}, key + "/decision");
  } catch (const stepd::Failed& failed) {
    if (failed.code != "event_id_taken") throw;
  }
  await_event(context, key, 1min);
}

[[nodiscard]] milliseconds time_until(const stepd::Context& context, std::int64_t unix_ms) {
  return milliseconds{unix_ms} - context.now().time_since_epoch();
}

struct Decided {
  bool forward = false;
  std::vector<Registered> branches;
};
BOOST_DESCRIBE_STRUCT(Decided, (), (forward, branches))

struct Second {
  std::string trans_type;  // "tcc" or "xa"
  Decided decided;
  Manner manner;
};
BOOST_DESCRIBE_STRUCT(Second, (), (trans_type, decided, manner))

/// The memo of a branch that has finished its second phase; `query` reads it too.
struct Finished {
  std::int64_t at_unix_ms = 0;
  std::uint32_t attempt = 1;
};
BOOST_DESCRIBE_STRUCT(Finished, (), (at_unix_ms, attempt))

void finish(stepd::Context& context, const Second& second) {
  const bool is_xa = second.trans_type == "xa";
  const bool forward = second.decided.forward;
  const std::vector<Registered>& branches = second.decided.branches;
  Question question = question_of(second.manner, second.trans_type);
  question.op = is_xa ? (forward ? "commit" : "rollback") : (forward ? "confirm" : "cancel");
  const std::string key(forward ? context.execute_key() : context.idempotency_key());
  std::uint32_t first_attempt = 1;  // of the next branch
  for (std::size_t index = 0; index < branches.size(); ++index) {
    const Registered& branch = branches[is_xa ? index : branches.size() - 1 - index];
    const bool compensates = context.facts().phase() == stepd::Phase::compensate;
    if (compensates && context.remembered<Finished>(branch.branch_id, stepd::Phase::execute)) {
      continue;
    }
    const Finished finished = context.remember(branch.branch_id, [&] {
      question.url = forward ? branch.forward : branch.back;
      question.branch_id = branch.branch_id;
      question.payload = bytes_of(branch.payload, branch.base64);
      question.idempotency_key = key + "/" + std::to_string(index);
      // An operator's retry restarts the count of attempts.
      const std::uint32_t before = first_attempt <= context.attempt() ? first_attempt - 1 : 0;
      demand(context, question, second.manner, context.attempt() - before);
      return Finished{context.now().time_since_epoch().count(), context.attempt()};
    });
    first_attempt = finished.attempt;
  }
}

struct Open {
  std::string trans_type;  // "tcc" or "xa"
  std::int64_t until_unix_ms = 0;
  std::int64_t timeout_to_fail = 0;  // seconds, for the reason
  Manner manner;
};
BOOST_DESCRIBE_STRUCT(Open, (), (trans_type, until_unix_ms, timeout_to_fail, manner))

/// Collects branches until the decision, then confirms them. Every rollback is its compensation.
class TwoPhase : public stepd::SagaStep<Open> {
 public:
  void execute(stepd::Context& context, const Open& open) {
    const std::string key = events_of(context);
    Taken taken = with_events({}, context, key);
    if (!taken.decision) {
      const milliseconds left = time_until(context, open.until_unix_ms);
      if (left > 0ms) await_event(context, key, left);
      close_registration(context, key,
                         "Timeout after " + std::to_string(open.timeout_to_fail) + " seconds");
    }
    if (taken.decision->forward != true) {
      const milliseconds left = time_until(context, taken.decision->verb_until_unix_ms.value_or(0));
      if (left > 0ms) context.suspend_until(context.now() + left);
      throw stepd::Failed{"aborted", taken.decision->reason.value_or("the client has aborted")};
    }
    tell(context, open, *taken.decision, std::move(taken.branches));
  }

  /// This confirms the branches if release 16cae557 has accepted a cancel after a submit.
  void compensate(stepd::Context& context, const Open& open, const std::optional<stepd::Nothing>&) {
    const std::string key = events_of(context);
    Taken taken = with_events(with_events({}, context, "execute:" + key), context, key);
    if (!taken.decision) close_registration(context, key, std::nullopt);
    tell(context, open, *taken.decision, std::move(taken.branches));
  }

 private:
  static void tell(stepd::Context& context, const Open& open, const Word& decision,
                   std::vector<Registered> branches) {
    finish(context, {.trans_type = open.trans_type,
                     .decided = {decision.forward.value_or(false), std::move(branches)},
                     .manner = decision.manner.value_or(open.manner)});
  }
};

struct Undecided {
  std::string event;  // the key of its events
  std::int64_t until_unix_ms = 0;
};
BOOST_DESCRIBE_STRUCT(Undecided, (), (event, until_unix_ms))

/// The first of the two steps that TCC and XA had before plugin version 1.1. Its output omits the
/// branches, which may exceed the limit of an output.
Decided decide(stepd::Context& context, const Undecided& undecided) {
  const Taken taken = with_events({}, context, undecided.event);
  if (taken.decision) return {taken.decision->forward.value_or(false), {}};
  const milliseconds left = time_until(context, undecided.until_unix_ms);
  if (left > 0ms) await_event(context, undecided.event, left);
  close_registration(context, undecided.event, std::nullopt);
}

/// The second of those steps. The host gives it the events of the first (Y2), and an earlier
/// release has passed the branches as arguments.
void finish_decided(stepd::Context& context, const Second& given) {
  Second second = given;
  std::vector<Registered>& branches = second.decided.branches;
  if (branches.empty()) branches = with_events({}, context, "decision").branches;
  finish(context, second);
}

struct Workflow {
  std::optional<std::string> event;  // the key of its events; absent: derived from the job's id
  std::int64_t until_unix_ms = 0;    // when the application is first called
  std::string url;                   // of the application, which continues the workflow
  std::string name;                  // of the function that it runs
  std::string data_base64;           // what that is called with
  Manner manner;
};
BOOST_DESCRIBE_STRUCT(Workflow, (), (event, until_unix_ms, url, name, data_base64, manner))

struct WorkflowEnd {
  bool forward = true;
  std::optional<std::string> result;
};
BOOST_DESCRIBE_STRUCT(WorkflowEnd, (), (forward, result))

/// A protobuf message whose field 1 is these bytes.
[[nodiscard]] std::string as_first_field(const std::string& bytes) {
  if (bytes.empty()) return {};
  std::string message = "\x0a";
  std::size_t size = bytes.size();
  for (; size > 0x7f; size >>= 7U) message += static_cast<char>((size & 0x7fU) | 0x80U);
  message += static_cast<char>(size);
  return message + bytes;
}

/// A step may wait 1000 times, so the waits grow, and the last has no timeout.
[[nodiscard]] milliseconds wait_for_workflow(const Manner& manner, std::uint32_t waits) {
  constexpr std::uint32_t steady_waits = 30;
  const milliseconds wait = wait_after(manner, waits - std::min(waits, steady_waits));
  if (waits >= 990) return -1ms;
  if (waits >= 750) return std::max<milliseconds>(wait, 24h);
  return waits >= 500 ? std::max<milliseconds>(wait, 1h) : wait;
}

/// Waits for the end of a workflow, and calls the application whenever it wakes without one.
WorkflowEnd follow(stepd::Context& context, const Workflow& workflow) {
  const std::string key = workflow.event.value_or(events_of(context));
  const Taken taken = with_events({}, context, key);
  if (taken.decision) {
    if (taken.decision->forward == true) return {.result = taken.decision->result};
    throw stepd::Refused{"rolled_back", taken.decision->reason.value_or("the workflow has failed")};
  }
  if (!context.checkpoint<bool>() && taken.waits == 0) {
    context.checkpoint_with_answer(true);
    await_event(context, key, std::max(time_until(context, workflow.until_unix_ms), 1ms));
  }
  Question question = question_of(workflow.manner, "workflow");
  question.url = workflow.url;
  question.branch_id = "00";
  question.op = workflow.name;
  question.payload = bytes_of(workflow.data_base64, true);
  if (question.is_grpc) question.payload = as_first_field(question.payload);
  const Reply reply = ask(context, question);
  // Its end arrives as an event, whatever it answers.
  if (reply.verdict == Verdict::error) context.info("not resumed", {{"reason", reply.words}});
  await_event(context, key, wait_for_workflow(workflow.manner, taken.waits));
}

}  // namespace

void describe_decisions(stepd::Plugin& plugin) {
  stepd::RetryPolicy of_confirms = least_wait;
  of_confirms.attempts_max = 1'000'000;  // the most that a saga step may have
  plugin.saga<TwoPhase>("dtm.two_phase")
      .title("Collect the branches of a TCC or XA transaction, then confirm or cancel them")
      .sends_requests(branch_requests)
      .retry(of_confirms)
      .compensate_retry(least_wait);
  plugin.step<follow>("dtm.workflow")
      .title("Resume a DTM workflow until it has ended")
      .sends_requests(branch_requests)
      .version(step_version, 1);
  plugin.step<decide>("dtm.decide")
      .title("Wait for the decision on a TCC or XA transaction of an earlier release");
  plugin.step<finish_decided>("dtm.finish")
      .title("Confirm or cancel the branches of a TCC or XA transaction of an earlier release")
      .sends_requests(branch_requests)
      .retry(least_wait);
}

}  // namespace dtm
