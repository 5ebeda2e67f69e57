#include <boost/describe.hpp>
#include <optional>
#include <string>
#include <utility>

#include "plugins/dtm/manner.hpp"
#include "plugins/dtm/steps.hpp"

namespace dtm {
namespace {

struct Branch {
  std::string branch_id;
  std::string action;
  std::string compensate;
  std::string payload;
  Manner manner;
  std::optional<bool> base64;  // of the payload
};
BOOST_DESCRIBE_STRUCT(Branch, (), (branch_id, action, compensate, payload, manner, base64))

struct Message {
  std::string branch_id;
  std::string action;
  std::string payload;
  Manner manner;
  std::optional<bool> base64;
};
BOOST_DESCRIBE_STRUCT(Message, (), (branch_id, action, payload, manner, base64))

struct Asked {
  std::string url;  // of the application that prepared the message
  Manner manner;
  std::optional<bool> expires;  // a prepared saga has no back-check, and counts as not committed
};
BOOST_DESCRIBE_STRUCT(Asked, (), (url, manner, expires))

struct Known {
  bool committed = false;
};
BOOST_DESCRIBE_STRUCT(Known, (), (committed))

struct Submitted {
  Manner manner;
};
BOOST_DESCRIBE_STRUCT(Submitted, (), (manner))

/// The submit of a prepared transaction may have changed its options.
[[nodiscard]] Manner current(const stepd::Context& context, const Manner& prepared) {
  const auto output = context.output_of<stepd::JsonText>("transaction");
  Manner manner = prepared;
  if (output && output->text().starts_with(R"({"manner":)")) {
    manner = context.output_of<Submitted>("transaction").value_or(Submitted{prepared}).manner;
  }
  if (!manner.timeout) manner.timeout = context.facts().request_timeout(Question{}.timeout);
  return manner;
}

template <class Arguments>
[[nodiscard]] Question action_of(const Arguments& branch, const Manner& manner,
                                 std::string trans_type) {
  Question question = question_of(manner, std::move(trans_type));
  question.url = branch.action;
  question.branch_id = branch.branch_id;
  question.op = "action";
  question.payload = bytes_of(branch.payload, branch.base64);
  return question;
}

/// A branch that fails is compensated too, because its participant may have acted.
class SagaBranch : public stepd::SagaStep<Branch> {
 public:
  void execute(stepd::Context& context, const Branch& branch) {
    const Manner manner = current(context, branch.manner);
    const Question question = action_of(branch, manner, "saga");
    const Reply reply = ask(context, question);
    if (reply.verdict == Verdict::success) return;
    if (reply.verdict == Verdict::failure) {
      throw stepd::Failed{"failure",
                          "url:" + subject_of(question.url) + " return failed: " + reply.text};
    }
    const std::uint32_t attempt = context.attempt();
    const bool is_ongoing = reply.verdict == Verdict::ongoing;
    if (is_ongoing && !manner.retry_limit) context.suspend_for(wait_after(manner, attempt - 1));
    if (!is_ongoing) alert(context, question, reply, attempt);
    const bool no_effect = reply.denied == Denied::before_sending;
    if (manner.retry_limit && attempt > *manner.retry_limit) {
      const std::string message = "RetryCount is greater than RetryLimit, RetryLimit: " +
                                  std::to_string(*manner.retry_limit);
      if (no_effect) throw stepd::Refused{"retry_limit", message, {{"last_error", reply.words}}};
      throw stepd::Failed{"retry_limit", message, {{"last_error", reply.words}}};
    }
    throw stepd::RetryAfter{wait_after(manner, is_ongoing ? 0 : attempt),
                            retry_code(reply, is_ongoing ? "ongoing" : "not_done"),
                            reply.words,
                            {},
                            no_effect};
  }

  void compensate(stepd::Context& context, const Branch& branch,
                  const std::optional<stepd::Nothing>&) {
    const Manner manner = current(context, branch.manner);
    Question question = action_of(branch, manner, "saga");
    question.url = branch.compensate;
    question.op = "compensate";
    demand(context, question, manner, context.attempt());
  }
};

void deliver(stepd::Context& context, const Message& message) {
  const Manner manner = current(context, message.manner);
  const std::chrono::sys_time<std::chrono::milliseconds> due{
      std::chrono::milliseconds{manner.not_before_unix_ms.value_or(0)}};
  if (manner.not_before_unix_ms && context.now() < due) context.suspend_until(due);
  demand(context, action_of(message, manner, "msg"), manner, context.attempt());
}

Known committed(stepd::Context& context, const Asked& asked) {
  if (asked.expires.value_or(false)) return {.committed = false};
  Question question = question_of(asked.manner, "msg");
  question.url = asked.url;
  question.branch_id = "00";
  question.op = "msg";
  const Reply reply = ask(context, question);
  if (reply.verdict == Verdict::success) return {.committed = true};
  if (reply.verdict == Verdict::failure) return {.committed = false};
  const std::uint32_t errors = reply.verdict == Verdict::ongoing ? 0 : context.attempt();
  throw stepd::RetryAfter{wait_after(asked.manner, errors),
                          retry_code(reply, "no_answer"),
                          reply.words,
                          {},
                          reply.denied == Denied::before_sending};
}

/// Its job has the key that the branch's own would have.
void keep_from_beginning(stepd::Context&) {}

}  // namespace

void describe_branches(stepd::Plugin& plugin) {
  stepd::RetryPolicy of_action = least_wait;
  of_action.attempts_max = 1'000'000;  // the most that a saga step may have
  plugin.saga<SagaBranch>("dtm.branch")
      .title("Call a branch of a DTM saga")
      .version(step_version, 1)
      .sends_requests(branch_requests)
      .retry(of_action)
      .compensate_retry(least_wait);
  plugin.step<deliver>("dtm.message")
      .title("Deliver a two-phase DTM message")
      .sends_requests(branch_requests)
      .version(step_version, 1)
      .retry(least_wait);
  plugin.step<committed>("dtm.committed")
      .title("Ask an application whether it has committed the transaction of a message")
      .version(step_version, 1)
      .retry(least_wait);
  plugin.step<keep_from_beginning>("dtm.void")
      .title("Stand for a branch that was taken back before it began");
}

}  // namespace dtm
