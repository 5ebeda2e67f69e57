#include "plugins/dtm/steps.hpp"

#include <Poco/Base64Decoder.h>

#include <algorithm>
#include <iterator>
#include <ranges>
#include <sstream>
#include <utility>

namespace dtm {
namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;

constexpr milliseconds interval_default = 10s;
constexpr milliseconds own_decision_within = 1min;
constexpr milliseconds longest = 5min;  // between two attempts

[[nodiscard]] Question question_of(const Manner& manner, std::string trans_type) {
  Question question{
      .url = {}, .gid = manner.gid, .trans_type = std::move(trans_type), .branch_id = {}, .op = {}};
  question.headers = manner.headers;
  question.timeout = manner.timeout.value_or(question.timeout);
  question.is_json_rpc = manner.json_rpc.value_or(false);
  return question;
}

/// Returns when it is done. What is at work is asked again after the same time, and no attempt is
/// charged for it.
void demand(stepd::Context& context, const Question& question, const Manner& manner) {
  const Reply reply = ask(context, question);
  if (reply.verdict == Verdict::success) return;
  if (reply.verdict == Verdict::ongoing) {
    context.suspend_for(manner.interval.value_or(interval_default));
  }
  throw stepd::Retry{"not_done", reply.words};
}

void deliver(stepd::Context& context, const Message& message) {
  Question question = question_of(message.manner, "msg");
  question.url = message.action;
  question.branch_id = message.branch_id;
  question.op = "action";
  question.payload = message.payload;
  demand(context, question, message.manner);
}

Known committed(stepd::Context& context, const Asked& asked) {
  Question question = question_of(asked.manner, "msg");
  question.url = asked.url;
  question.branch_id = "00";
  question.op = "msg";
  const Reply reply = ask(context, question);
  if (reply.verdict == Verdict::success) return {.committed = true};
  if (reply.verdict == Verdict::failure) return {.committed = false};
  throw stepd::Retry{"no_answer", reply.words};
}

void finish(stepd::Context& context, const Second& second) {
  const bool is_xa = second.trans_type == "xa";
  const bool forward = second.decided.forward;
  std::vector<Registered> branches = second.decided.branches;
  if (!is_xa) std::ranges::reverse(branches);
  Question question = question_of(second.manner, second.trans_type);
  question.op = is_xa ? (forward ? "commit" : "rollback") : (forward ? "confirm" : "cancel");
  for (const Registered& branch : branches) {
    question.url = forward ? branch.forward : branch.back;
    question.branch_id = branch.branch_id;
    question.payload = branch.payload;
    context.remember(branch.branch_id, [&] { demand(context, question, second.manner); });
  }
}

/// Its job has the key that the branch's own would have.
void keep_from_beginning(stepd::Context&) {}

/// An event of an undecided transaction: a branch, or the decision.
struct Word {
  std::optional<Registered> branch;
  std::optional<bool> forward;
};
BOOST_DESCRIBE_STRUCT(Word, (), (branch, forward))

}  // namespace

void SagaBranch::execute(stepd::Context& context, const Branch& branch) {
  Question question = question_of(branch.manner, "saga");
  question.url = branch.action;
  question.branch_id = branch.branch_id;
  question.op = "action";
  question.payload = branch.payload;
  const Reply reply = ask(context, question);
  if (reply.verdict == Verdict::failure) throw stepd::Failed{"failure", reply.words};
  if (reply.verdict == Verdict::ongoing) {
    context.suspend_for(branch.manner.interval.value_or(interval_default));
  }
  if (reply.verdict == Verdict::error) throw stepd::Retry{"not_done", reply.words};
}

void SagaBranch::compensate(stepd::Context& context, const Branch& branch,
                            const std::optional<stepd::Nothing>&) {
  Question question = question_of(branch.manner, "saga");
  question.url = branch.compensate;
  question.branch_id = branch.branch_id;
  question.op = "compensate";
  question.payload = branch.payload;
  demand(context, question, branch.manner);
}

Decided Decide::execute(stepd::Context& context, const Undecided& undecided) {
  Decided decided;
  while (true) {
    const milliseconds left{undecided.until_unix_ms - context.now().time_since_epoch().count()};
    const auto word =
        context.wait_for<Word>(undecided.event, left > 0ms ? left : own_decision_within);
    if (!word) {
      // The first decision counts, and the application's may be under way.
      try {
        context.send_event(undecided.event, Word{.branch = {}, .forward = false},
                           undecided.event + "/decision");
      } catch (const stepd::Failed&) {  // it has decided
      }
    } else if (word->data.forward) {
      decided.forward = *word->data.forward;
      return decided;
    } else if (word->data.branch) {
      decided.branches.push_back(*word->data.branch);
    }
  }
}

WorkflowEnd Follow::execute(stepd::Context& context, const Workflow& workflow) {
  Question question = question_of(workflow.manner, "workflow");
  question.url = workflow.url;
  question.branch_id = "00";
  question.op = workflow.name;
  std::istringstream data{workflow.data_base64};
  Poco::Base64Decoder decoder{data};
  question.payload.assign(std::istreambuf_iterator<char>{decoder}, {});
  const milliseconds first{workflow.until_unix_ms - context.now().time_since_epoch().count()};
  milliseconds wait = std::max(first, 0ms);
  milliseconds next = workflow.manner.interval.value_or(interval_default);
  for (int time = 0;; ++time) {
    if (auto end = context.wait_for<WorkflowEnd>(workflow.event, wait)) return end->data;
    // Whatever it answers: its end comes as an event.
    context.remember("asked-" + std::to_string(time), [&] { (void)ask(context, question); });
    wait = next;
    next = std::min(next * 2, longest);
  }
}

void describe(stepd::Plugin& plugin) {
  plugin.saga<SagaBranch>("dtm.branch")
      .title("A branch of a saga of DTM's")
      .retry({.attempts_max = 1'000'000, .initial = interval_default, .max = longest})
      .compensate_retry({.initial = interval_default, .max = longest});
  plugin.step<deliver>("dtm.message")
      .title("Deliver a two-phase message of DTM's")
      .retry({.initial = interval_default, .max = longest});
  plugin.step<committed>("dtm.committed")
      .title("Ask an application whether it has committed the transaction of a message")
      .retry({.initial = interval_default, .max = longest});
  plugin.step<Decide>("dtm.decide")
      .title("Wait for the application's decision on a TCC or XA transaction of DTM's");
  plugin.step<keep_from_beginning>("dtm.void")
      .title("Stand for a branch that was taken back before it began");
  plugin.step<Follow>("dtm.workflow").title("See a workflow of DTM's through to its end");
  plugin.step<finish>("dtm.finish")
      .title("Confirm or take back all branches of a TCC or XA transaction of DTM's")
      .retry({.initial = interval_default, .max = longest});
}

}  // namespace dtm
