#pragma once

#include <cstddef>
#include <utility>
#include <vector>

#include "host/core/engine/engine.hpp"

namespace stepd::engine {

/// Collects the next `Turn`. Everything is carried out in the order in which it was added.
struct TurnOutput {
  /// Records the posting, and answers its sender with what the store says of it.
  void post(ReplyToken reply, Posting posting) {
    postings.push_back(std::move(posting));
    effects.push_back({.action = AnswerEvent{reply, postings.size() - 1, {}}});
  }
  /// This answer depends on no record.
  void answer(ReplyToken reply, Verdict verdict) {
    effects.push_back({.action = AnswerVerb{reply, std::move(verdict)}});
  }
  void add_effects(CommitEffect::On on, std::size_t item, std::vector<EffectAction> actions) {
    for (EffectAction& action : actions) effects.push_back({on, item, std::move(action)});
  }

  BatchId batch = 1;  // The next turn that has a record or an effect gets this number.
  std::vector<NewJob> submits{};
  std::vector<Change> changes{};
  std::vector<Posting> postings{};
  std::vector<CommitEffect> effects{};
  std::vector<StoreRequest> requests{};
};

}  // namespace stepd::engine
