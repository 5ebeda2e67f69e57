#include "model/pending_sends.hpp"

#include <format>
#include <utility>

#include "model/cause_digest.hpp"
#include "model/submit_child.hpp"

namespace stepd::engine {

PendingSends take_sends(Outcome& outcome, std::uint32_t after) {
  PendingSends sends{.after = after};
  std::erase_if(outcome.spawns, [&sends](const Spawn& child) {
    const bool is_submit = child.definition && submits_for_call(*child.definition);
    if (is_submit) sends.jobs.push_back(child.definition->steps.front().args);
    return is_submit;
  });
  std::erase_if(outcome.messages, [&sends](const Publish& message) {
    if (message.name.empty()) sends.messages.push_back(message);
    return message.name.empty();
  });
  return sends;
}

void add_named(PendingSends sends, const CallRequest& call, std::vector<Spawn>& children,
               std::vector<Publish>& messages) {
  const auto name_of_send = [&](std::size_t position, std::initializer_list<std::string_view> of) {
    return sends.after == 0 ? std::format("{}-{}", position, cause_digest(of))
                            : std::format("{}.{}", call.id.number, sends.after + position);
  };
  for (std::size_t position = 0; const text::JsonText& job : sends.jobs) {
    const std::string name = name_of_send(++position, {job.view()});
    children.push_back({.key = std::format("{}/submit/{}", name_of(call.phase), name),
                        .definition = submit_child(call, job.view())});
  }
  for (std::size_t position = 0; Publish & message : sends.messages) {
    if (message.name.empty()) {
      message.name = "sent/" + name_of_send(++position, {message.type, message.correlation,
                                                         message.id, message.body.view()});
    }
    messages.push_back(std::move(message));
  }
}

void name_last_sends(Outcome& outcome, const CallRequest& call, SendsSeen seen) {
  const bool may_repeat =
      outcome.kind == OutcomeKind::suspended || (seen.has_begun_at_checkpoint && seen.count == 0);
  if (!may_repeat || call.handles_letters || call.flow_job) return;
  add_named(take_sends(outcome, seen.count), call, outcome.spawns, outcome.messages);
}

}  // namespace stepd::engine
