#include "host/core/runtime/expiry_pace.hpp"

#include <algorithm>

namespace stepd::runtime {

namespace {

// Of the committer's time while there is other work.
constexpr int share = 3;

}  // namespace

void ExpiryPace::recorded(std::size_t items) {
  if (more_) recorded_ += items;
}

bool ExpiryPace::is_due(engine::SteadyPoint now) const {
  return now >= due_ || recorded_ >= settings_.removed_max;
}

/// A job that has come and settled was two items at least, so this is more than has come.
std::size_t ExpiryPace::limit() const { return std::max(settings_.removed_max, recorded_); }

void ExpiryPace::removed(const Removal& removal) {
  more_ = removal.count != 0;
  recorded_ = 0;
  due_ = removal.over;
  if (!more_) {
    due_ += settings_.interval;
  } else if (!removal.is_alone) {
    due_ += (removal.over - removal.began) * (share - 1);
  }
}

void ExpiryPace::wait_until(engine::SteadyPoint time) {
  recorded_ = 0;
  due_ = std::max(due_, time);
}

}  // namespace stepd::runtime
