#include "host/features/definitions/admission_figures.hpp"

#include <algorithm>
#include <functional>
#include <utility>

#include "storage/semaphore_rules.hpp"

namespace stepd::http {
namespace {

constexpr std::size_t counted_breakers_max = 10'000;

using FiguresByName = std::map<std::string, SemaphoreFigures>;

FiguresByName busiest_semaphores(FiguresByName all) {
  if (all.size() <= figure_names_max) return all;
  std::vector<std::pair<std::string, SemaphoreFigures>> ranked(all.begin(), all.end());
  std::ranges::stable_sort(ranked, std::greater{}, [](const auto& each) {
    return std::pair(each.second.breakers_open, each.second.waiting + each.second.running);
  });
  const auto first_other = ranked.begin() + static_cast<std::ptrdiff_t>(figure_names_max);
  FiguresByName listed(ranked.begin(), first_other);
  SemaphoreFigures& others = listed[other_names];
  for (auto each = first_other; each != ranked.end(); ++each) {
    others.waiting += each->second.waiting;
    others.running += each->second.running;
    others.breakers_open += each->second.breakers_open;
    others.waiting_since = std::min(others.waiting_since, each->second.waiting_since);
  }
  return listed;
}

/// Returns since when the first waiter has waited, unless it waits for a quiet period (Q10).
std::optional<engine::TimePoint> longest_wait(storage::Reader& reader,
                                              const storage::Semaphore& overall,
                                              engine::TimePoint now) {
  if (overall.counts.waiting == 0) return std::nullopt;
  const engine::SemaphorePolicy policy = storage::policy_in_force(reader, overall.name.owner);
  if (storage::quiet_until(overall, policy.overall) > now) return std::nullopt;
  const std::vector<engine::Permit> first = reader.waiters(overall.name, 1);
  return first.empty() ? std::nullopt : std::optional(first.front().since);
}

}  // namespace

FiguresByName semaphore_figures(storage::Reader& reader, engine::DefinitionKind kind,
                                engine::TimePoint now) {
  FiguresByName all;
  const std::vector<engine::StoredDefinition> definitions = reader.definitions_of_kind(kind);
  reader.read_each(definitions.size(), [&](std::size_t at) {
    const engine::DefinitionKey& key = definitions[at].key;
    const auto overall = reader.semaphore({.owner = {key.tenant, kind, key.name}});
    const auto since =
        overall && !definitions[at].paused ? longest_wait(reader, *overall, now) : std::nullopt;
    SemaphoreFigures& figures = all[key.name];
    if (!overall) return;
    figures.waiting += overall->counts.waiting + overall->counts.waiting_for_keys;
    figures.running += overall->counts.running();
    if (since) figures.waiting_since = std::min(figures.waiting_since, *since);
  });
  if (kind == engine::DefinitionKind::limit) {
    for (const storage::Semaphore& open : reader.open_breakers(counted_breakers_max)) {
      ++all[open.name.owner.name].breakers_open;
    }
  }
  return busiest_semaphores(std::move(all));
}

std::size_t count_open_breakers(storage::Reader& reader) {
  return reader.open_breakers(counted_breakers_max).size();
}

ScheduleFigures schedule_figures(storage::Reader& reader) {
  ScheduleFigures figures;
  for (engine::ScheduleTrouble& trouble : reader.schedule_troubles()) {
    // The first names are listed rather than the worst, so that a counter keeps its label.
    const std::string& name = trouble.schedule.name;
    const bool is_listed =
        figures.missed.size() < figure_names_max || figures.missed.contains(name);
    figures.missed[is_listed ? name : other_names] += trouble.missed;
    figures.skipped[is_listed ? name : other_names] += trouble.skipped;
    if (trouble.refused) figures.failing.push_back(std::move(trouble.schedule));
  }
  return figures;
}

}  // namespace stepd::http
