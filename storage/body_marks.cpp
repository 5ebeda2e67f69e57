#include "storage/body_marks.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "storage/exchange.hpp"

/// A cancel, a pause or a skip writes one mark, whatever the size of the tree below it. A body
/// reads the marks above it when it is loaded, and hosts tell the bodies in their memory. Work that
/// sleeping bodies have to do spreads one level at a time: a step wakes its own bodies, and each of
/// them then marks its steps.
namespace stepd::storage {
namespace {

using engine::Ancestor;
using engine::BodyMarks;

constexpr std::array marks_by_bit{
    &BodyMarks::is_nested, &BodyMarks::passes_on, &BodyMarks::paused,  &BodyMarks::turned_back,
    &BodyMarks::skipped,   &BodyMarks::left,      &BodyMarks::is_idle, &BodyMarks::has_one_open,
    &BodyMarks::cleans_up, &BodyMarks::is_forced};

bool begins_to_skip(const BodyMarks& before, const BodyMarks& after) {
  return (after.skipped && !before.skipped) || (after.left && !before.left) ||
         (after.is_forced && !before.is_forced);
}

bool is_paused(const Ancestor& step) { return step.marks.paused; }

}  // namespace

std::int64_t bits_of(const BodyMarks& marks) {
  std::uint64_t bits = 0;
  for (std::size_t bit = 0; bit < marks_by_bit.size(); ++bit) {
    if (marks.*marks_by_bit.at(bit)) bits |= std::uint64_t{1} << bit;
  }
  return static_cast<std::int64_t>(bits);
}

BodyMarks marks_in(std::int64_t bits) {
  BodyMarks marks;
  for (std::size_t bit = 0; bit < marks_by_bit.size(); ++bit) {
    marks.*marks_by_bit.at(bit) = ((static_cast<std::uint64_t>(bits) >> bit) & 1U) != 0;
  }
  return marks;
}

/// `turn_back` wakes the bodies for a rollback.
void Exchange::mark(JobId parent, Brood& brood, const BodyMarks& marks, TimePoint now) {
  const BodyMarks before = std::exchange(brood.marks, marks);
  if (marks.cleans_up) brood.turned_back = false;  // The bodies that it was for have settled.
  if (brood.counts.all_settled()) return;
  const bool wakes = begins_to_skip(before, marks) || (before.paused && !marks.paused);
  const bool stops = (marks.paused && !before.paused) || (marks.turned_back && !before.turned_back);
  if (wakes || stops) marked_.push_back({parent, brood.counts.step, marks});
  if (!wakes) return;
  for (const JobId body : rows_.unsettled(parent, brood.counts.step)) send({.job = body}, now);
}

/// The body has just replaced its due time, so it is woken again if it has missed a mark (E9).
/// If it stays paused, the steps between it and the pause are marked too: the resume then finds its
/// way down to it, although those jobs may have slept through the pause.
void Exchange::check_marks(JobId body, std::vector<Ancestor> known, TimePoint now) {
  const BodyMarks of_parent = known.front().marks;
  const bool was_paused = std::ranges::any_of(known, is_paused);
  if (!was_paused) known.resize(1);
  for (Ancestor& above : known) above.marks = brood_of(above.job, above.step).marks;
  const auto pause = std::ranges::find_if(known, is_paused);
  for (auto between = known.begin(); pause != known.end() && between != pause; ++between) {
    Brood brood = brood_of(between->job, between->step);
    brood.marks.paused = true;
    keep_brood(between->job, brood);
  }
  const bool is_resumed = was_paused && pause == known.end();
  if (is_resumed || begins_to_skip(of_parent, known.front().marks)) {
    send({.job = body, .ancestors = std::move(known)}, now);
  }
}

/// A step may have been marked again since, so its row is read once more.
void Exchange::tell_of_marks(BatchResult& result) {
  if (marked_.empty()) return;
  for (Ancestor& step : marked_) step.marks = brood_of(step.job, step.step).marks;
  result.mail.push_back({.ancestors = std::move(marked_)});
}

}  // namespace stepd::storage
