#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "storage/store.hpp"

namespace stepd::http {

/// Reads the definitions that one deployment compares with. A deployment that asks for many reads
/// them all at once (N20); its commit is refused if one has been edited since. One thread.
class StoredRows {
 public:
  explicit StoredRows(storage::Reader& reader) : reader_(reader) {}

  /// It answers as `Reader::definition` does.
  [[nodiscard]] std::optional<engine::StoredDefinition> find(const engine::DefinitionKey& key);

 private:
  struct Kind {
    std::size_t reads = 0;
    std::optional<std::set<std::string>> names{};  // These exist, or have existed.
    std::map<std::string, engine::StoredDefinition> latest{};
  };

  void read_all(const engine::DefinitionKey& like, Kind& kind);

  storage::Reader& reader_;
  std::map<std::pair<std::string, engine::DefinitionKind>, Kind> kinds_;  // by tenant
};

}  // namespace stepd::http
