#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "model/definition.hpp"

/// These functions look up what a resumed job has taken over (J16). Null means nothing.
namespace stepd::engine {

[[nodiscard]] inline bool is_resumed(const JobDefinition& job) {
  return job.origin && job.origin->resumption && job.origin->kind == Origin::Kind::rerun;
}

[[nodiscard]] inline const ContinuedStep* continued_step(const JobDefinition& job, StepIndex step) {
  if (!job.origin || !job.origin->resumption) return nullptr;
  const auto& steps = job.origin->resumption->steps;
  const auto found = std::ranges::find(steps, step, &ContinuedStep::step);
  return found == steps.end() ? nullptr : &*found;
}

[[nodiscard]] inline const KeptIteration* kept_iteration(const ContinuedStep* step,
                                                         std::uint32_t index) {
  if (step == nullptr) return nullptr;
  const auto found = std::ranges::lower_bound(step->iterations, index, {}, &KeptIteration::index);
  return found == step->iterations.end() || found->index != index ? nullptr : &*found;
}

[[nodiscard]] inline const ContinuedBody* continued_body(const ContinuedStep* step,
                                                         const std::string& key) {
  if (step == nullptr) return nullptr;
  const auto found = std::ranges::lower_bound(step->bodies, key, {}, &ContinuedBody::key);
  return found == step->bodies.end() || found->key != key ? nullptr : &*found;
}

/// The iteration has no child in this job, because a resume has kept it.
[[nodiscard]] inline bool is_kept_iteration(const ContinuedStep* step, std::uint32_t index) {
  return step != nullptr && (index < step->first_index || kept_iteration(step, index) != nullptr);
}

/// Returns the step's `CallRequest::key_root`. A transaction is always keyed by its job, because a
/// discarded one stays fenced and its next try needs another key (A14).
[[nodiscard]] inline std::string_view key_root_of_step(const JobDefinition& job, StepIndex step) {
  if (job.transaction && transaction_of(job) == step) return {};
  const ContinuedStep* continued = continued_step(job, step);
  return continued != nullptr && !continued->key_root.empty() ? continued->key_root : job.key_root;
}

[[nodiscard]] std::string encode_origin(const Origin& origin);
/// Throws UnreadableRecord.
[[nodiscard]] Origin decode_origin(std::string_view bytes);

}  // namespace stepd::engine
