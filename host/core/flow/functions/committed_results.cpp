#include "host/core/flow/functions/committed_results.hpp"

#include <vector>

#include "host/core/flow/functions/function_record.hpp"

namespace stepd::flow {

CommittedResults CommittedResults::from(std::string_view stored) {
  const std::vector<std::uint32_t> numbers = stored_numbers(stored);
  if (numbers.empty()) return {};
  return {.count = numbers.front(), .exceptions = {numbers.begin() + 1, numbers.end()}};
}

std::string CommittedResults::stored() const {
  if (count == 0) return {};
  std::vector<std::uint32_t> numbers{count};
  numbers.insert(numbers.end(), exceptions.begin(), exceptions.end());
  return json_of_numbers(numbers);
}

CommittedResults committed_results(storage::Reader& reader, storage::StepOfJob step) {
  const auto checkpoint = stored_checkpoint(reader, step, engine::Phase::execute);
  return checkpoint ? CommittedResults::from(checkpoint->committed) : CommittedResults{};
}

bool is_committed(storage::Reader& reader, const engine::JobState& body) {
  const std::optional<engine::ParentLink>& link = body.definition->parent;
  const std::optional<engine::Enclosure>& enclosure = body.definition->enclosure;
  if (!link || !enclosure || enclosure->outermost != link->job) return false;
  const CommittedResults committed = committed_results(reader, {link->job, link->step});
  if (committed.count == 0) return false;
  const auto child = reader.child(link->job, {.step = link->step, .key = link->key});
  return child && committed.covers(*child);
}

}  // namespace stepd::flow
