#include "host/features/definitions/stored_rows.hpp"

#include <vector>

namespace stepd::http {

std::optional<engine::StoredDefinition> StoredRows::find(const engine::DefinitionKey& key) {
  constexpr std::size_t single_reads_max = 8;
  Kind& kind = kinds_[{key.tenant, key.kind}];
  if (kind.reads++ == single_reads_max) read_all(key, kind);
  if (kind.names && !kind.names->contains(key.name)) return std::nullopt;
  const auto latest = kind.latest.find(key.name);
  const bool is_known = latest != kind.latest.end() &&
                        (key.version == 0 || key.version == latest->second.key.version);
  return is_known ? latest->second : reader_.definition(key);
}

void StoredRows::read_all(const engine::DefinitionKey& like, Kind& kind) {
  constexpr std::size_t bytes_max = std::size_t{8} << 20U;
  std::set<std::string>& all = kind.names.emplace();
  for (const engine::StoredDefinition& row : reader_.definitions(like.tenant, like.kind)) {
    all.insert(row.key.name);
  }
  const std::vector<std::string> names(all.begin(), all.end());
  std::size_t bytes = 0;
  const auto read = [&](std::size_t at) {
    auto row = reader_.definition({like.tenant, like.kind, names[at], 0});
    if (!row) return;
    bytes += row->content.view().size();
    kind.latest.emplace(names[at], *std::move(row));
  };
  reader_.read_each(names.size(), read, [&] { return bytes >= bytes_max; });
}

}  // namespace stepd::http
