#include "host/daemon/downgrade/stripped_definitions.hpp"

#include <string>
#include <utility>

#include "host/text/without_fields.hpp"

namespace stepd::daemon {

std::vector<engine::StoredDefinition> stripped_definitions(storage::Reader& reader) {
  using enum engine::DefinitionKind;
  const auto is_defaults = [](std::string_view name) { return text::stands_for(name, "defaults"); };
  std::vector<engine::StoredDefinition> stripped;
  for (const auto kind : {workflow, subscription, schedule}) {
    for (engine::StoredDefinition& row : reader.definitions_of_kind(kind)) {
      if (row.damaged) continue;
      const std::string_view document = row.content.view();
      const std::string_view job = kind == workflow ? document : text::child(document, "job");
      if (!job.starts_with('{') || text::child(job, "defaults").empty()) continue;
      std::string content(document);
      content.replace(static_cast<std::size_t>(job.data() - document.data()), job.size(),
                      text::without_fields(job, is_defaults));
      row.content = text::JsonText(std::move(content));
      stripped.push_back(std::move(row));
    }
  }
  return stripped;
}

}  // namespace stepd::daemon
