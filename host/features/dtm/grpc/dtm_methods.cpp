#include "host/features/dtm/grpc/dtm_methods.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "host/features/damage.hpp"
#include "host/features/dtm/dtm_mount.hpp"
#include "host/features/dtm/dtm_text.hpp"
#include "host/features/dtm/dtm_topics.hpp"
#include "host/features/dtm/dtm_wait.hpp"
#include "host/features/dtm/grpc/dtm_messages.hpp"

namespace stepd::dtm_grpc {
namespace {

using http::Answer;
using http::DtmOutcome;
using http::Reply;
using http::Scope;

Reply reply_with(Code code, std::string content) {
  return {.status = static_cast<int>(code), .body = std::move(content)};
}

Reply reply_of(const DtmOutcome& outcome) {
  switch (outcome.kind) {
    case DtmOutcome::Kind::success:
      return reply_with(Code::ok, {});
    case DtmOutcome::Kind::failure:
      return reply_with(Code::aborted, outcome.message);
    case DtmOutcome::Kind::ongoing:
      return reply_with(Code::failed_precondition, outcome.message);
    case DtmOutcome::Kind::error:
      break;
  }
  return reply_with(Code::unknown, outcome.message);
}

/// Inside a catch block.
Reply reply_to_exception(runtime::Host& host, Code refusal) {
  try {
    return http::rethrow_telling_of_damage(host);
  } catch (const http::Refusal& error) {
    const bool is_temporary = error.problem.status == 503 || error.problem.status == 429;
    return reply_with(is_temporary ? Code::unavailable : refusal, error.problem.detail);
  } catch (const storage::StoreError& error) {
    return reply_with(Code::unavailable,
                      std::string("the storage cannot be used now: ") + error.what());
  } catch (const MalformedMessage& error) {
    return reply_with(Code::internal, error.what());
  }
}

Answer new_gid(const Scope&, const Request&) {
  return reply_with(Code::ok, encode_gid_reply(http::new_dtm_gid()));
}

template <DtmOutcome (*call)(const Scope&, const http::DtmTransaction&)>
Answer on_transaction(const Scope& scope, const Request& request) {
  const DtmOutcome outcome = http::dtm_guarded(
      scope, request.path, [&] { return call(scope, decode_transaction(request.message)); });
  return http::dtm_answer(scope, outcome, reply_of);
}

Answer register_branch(const Scope& scope, const Request& request) {
  return reply_of(http::dtm_guarded(scope, request.path, [&] {
    return http::dtm_register_branch(scope, decode_branch(request.message));
  }));
}

Answer prepare_workflow(const Scope& scope, const Request& request) {
  std::string message;
  const DtmOutcome outcome = http::dtm_guarded(scope, request.path, [&] {
    const http::DtmTransaction transaction = decode_transaction(request.message);
    const http::DtmWorkflow workflow = http::dtm_prepare_workflow(scope, transaction);
    message = encode_progresses_reply(transaction.gid, workflow);
    return workflow.outcome;
  });
  if (outcome.kind != DtmOutcome::Kind::success) return reply_of(outcome);
  return reply_with(Code::ok, std::move(message));
}

Answer subscribe(const Scope& scope, const Request& request) {
  const TopicRequest sent = decode_topic_request(request.message);
  http::dtm_subscribe(scope, sent.topic, {.url = sent.url, .remark = sent.remark});
  return reply_with(Code::ok, {});
}

Answer unsubscribe(const Scope& scope, const Request& request) {
  const TopicRequest sent = decode_topic_request(request.message);
  http::dtm_unsubscribe(scope, sent.topic, sent.url);
  return reply_with(Code::ok, {});
}

Answer delete_topic(const Scope& scope, const Request& request) {
  http::dtm_delete_topic(scope, decode_topic_request(request.message).topic);
  return reply_with(Code::ok, {});
}

constexpr std::string_view service_path = "/dtmgimp.Dtm/";
constexpr std::string_view empty_type = ".google.protobuf.Empty";
constexpr std::string_view request_type = ".dtmgimp.DtmRequest";
constexpr std::string_view topic_type = ".dtmgimp.DtmTopicRequest";

constexpr auto methods = std::to_array<DtmMethod>({
    {"NewGid", empty_type, ".dtmgimp.DtmGidReply", Code::internal, new_gid},
    {"Submit", request_type, empty_type, Code::internal, on_transaction<http::dtm_submit>},
    {"Prepare", request_type, empty_type, Code::internal, on_transaction<http::dtm_prepare>},
    {"Abort", request_type, empty_type, Code::internal, on_transaction<http::dtm_abort>},
    {"RegisterBranch", ".dtmgimp.DtmBranchRequest", empty_type, Code::unknown, register_branch},
    {"PrepareWorkflow", request_type, ".dtmgimp.DtmProgressesReply", Code::internal,
     prepare_workflow},
    {"Subscribe", topic_type, empty_type, Code::unknown, subscribe},
    {"Unsubscribe", topic_type, empty_type, Code::unknown, unsubscribe},
    {"DeleteTopic", topic_type, empty_type, Code::unknown, delete_topic},
});

}  // namespace

std::span<const DtmMethod> dtm_methods() { return methods; }

Answer answer_call(const Scope& scope, const Request& request) {
  const std::string_view path = request.path;
  const auto method =
      path.starts_with(service_path)
          ? std::ranges::find(methods, path.substr(service_path.size()), &DtmMethod::name)
          : methods.end();
  if (method == methods.end()) {
    return reply_with(Code::unimplemented,
                      "unknown method " + request.path + ": this port serves only dtmgimp.Dtm");
  }
  return http::ending_with([&] { return method->answer(scope, request); },
                           {.recover = [&host = scope.host, refusal = method->refusal] {
                             return reply_to_exception(host, refusal);
                           }});
}

}  // namespace stepd::dtm_grpc
