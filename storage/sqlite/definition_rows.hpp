#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "model/stored_definition.hpp"
#include "storage/sqlite/database.hpp"

namespace stepd::storage::sqlite {

/// The table of definitions on one connection; see `Reader` and `LetterRows`.
class DefinitionRows {
 public:
  explicit DefinitionRows(Database& database);

  [[nodiscard]] std::uint64_t revision();
  [[nodiscard]] std::vector<engine::StoredDefinition> all(const std::string& tenant,
                                                          engine::DefinitionKind kind);
  [[nodiscard]] std::vector<engine::StoredDefinition> of_kind(engine::DefinitionKind kind);
  [[nodiscard]] std::vector<engine::ScheduleTrouble> troubles();
  [[nodiscard]] std::optional<engine::StoredDefinition> find(const engine::DefinitionKey& key);
  void write(const engine::StoredDefinition& definition, std::uint64_t revision);
  [[nodiscard]] std::vector<engine::StoredDefinition> due(engine::TimePoint until,
                                                          std::size_t limit);
  void write(const engine::DefinitionKey& schedule, const engine::ScheduleProgress& progress);

 private:
  Statement revision_;
  Statement troubles_;
  Statement all_;
  Statement of_kind_;
  Statement exact_;
  Statement latest_;
  Statement write_;
  Statement due_;
  Statement write_progress_;
};

}  // namespace stepd::storage::sqlite
