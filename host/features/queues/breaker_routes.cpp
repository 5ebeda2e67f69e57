#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/http/text.hpp"
#include "host/features/definitions/definition_verbs.hpp"
#include "host/features/json_body.hpp"
#include "host/features/posting.hpp"
#include "host/features/routes.hpp"

namespace stepd::http {
namespace {

using storage::Semaphore;

constexpr std::size_t breakers_read_max = 10'000;

/// A call of a key passes the overall breaker too, so that one is always included.
std::vector<Semaphore> open_breakers_of(storage::Reader& reader,
                                        const storage::SemaphoreName& name) {
  std::vector<Semaphore> open;
  if (!name.key) open = reader.open_breakers(breakers_read_max);
  std::erase_if(open, [&name](const Semaphore& each) {
    return each.name.owner != name.owner || !each.name.key;
  });
  const auto add = [&](const storage::SemaphoreName& one) {
    auto found = reader.semaphore(one);
    if (found && found->open) open.push_back(*std::move(found));
  };
  add({name.owner});
  if (name.key) add(name);
  return open;
}

}  // namespace

api::BreakersTried try_limit(const Scope& scope, const api::TryLimitRequest& request) {
  const std::string actor = checked_name(scope, "actor", request.body.actor);
  const engine::StoredDefinition row =
      find_definition(scope, request, engine::DefinitionKind::limit);
  const std::string& limit = row.key.name;
  if (row.paused) {
    refuse(409, "not_possible",
           "the limit " + limit + " is paused, so it admits no trial call: resume it first");
  }
  const storage::SemaphoreName name{{{}, engine::DefinitionKind::limit, limit}, request.body.key};
  storage::Reader& reader = scope.host.reader();
  const std::optional<Semaphore> named = reader.semaphore(name);
  if (name.key && !named) {
    refuse(404, "no_such_key",
           "the limit " + limit + " has neither calls nor a breaker for the key " +
               in_quotes(*name.key) + ": give one of its keys, or none to try all its breakers");
  }
  const storage::PermitCounts counts = named.value_or(Semaphore{}).counts;
  const std::vector<Semaphore> open = open_breakers_of(reader, name);
  std::vector<engine::BreakerName> pausing;
  for (const Semaphore& each : open) {
    if (each.trial == 0) pausing.push_back({limit, each.name.key});
  }
  if (!pausing.empty()) {
    refuse_unrecorded(scope.host, scope.host.try_breakers(pausing));
    scope.settings.note("limit tried name=" + limit + " breakers=" +
                        std::to_string(pausing.size()) + " actor=" + in_quotes(actor));
  }
  return {.name = limit,
          .breakers = pausing.size(),
          .under_way = open.size() - pausing.size(),
          .waiting = counts.waiting + counts.waiting_for_keys};
}

}  // namespace stepd::http
