#pragma once

#include <cstdint>
#include <vector>

#include "model/call_request.hpp"
#include "model/outcome.hpp"

/// A checkpoint commits the jobs and messages that its call has sent before it (W3). Their names
/// make a repeat of that commit harmless.
namespace stepd::engine {

/// The jobs of `call.submit`, and the messages, that one checkpoint commits.
///
/// The code before a call's first checkpoint may run in every attempt. So the names in the first
/// batch are made of position and content, and those in later ones of position and call.
struct PendingSends {
  std::uint32_t after = 0;  // The call's earlier batches have so many jobs and messages.
  std::vector<text::JsonText> jobs{};
  std::vector<Publish> messages{};

  [[nodiscard]] std::uint32_t end() const {
    return after + static_cast<std::uint32_t>(jobs.size() + messages.size());
  }
};

/// Removes the submits and the unnamed messages from the outcome, and returns them.
[[nodiscard]] PendingSends take_sends(Outcome& outcome, std::uint32_t after);

/// Appends the children and messages of the batch, and names those that have no name.
void add_named(PendingSends sends, const CallRequest& call, std::vector<Spawn>& children,
               std::vector<Publish>& messages);

/// What the host has seen of a call's checkpoints.
struct SendsSeen {
  std::uint32_t count = 0;  // Its checkpoints have had so many jobs and messages.
  bool has_begun_at_checkpoint = false;
};

/// Names the sends of an outcome as the call's last batch, if another call may repeat them.
void name_last_sends(Outcome& outcome, const CallRequest& call, SendsSeen seen);

}  // namespace stepd::engine
