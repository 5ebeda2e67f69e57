#include "host/features/definitions/unsettled_jobs.hpp"

#include <cstdint>
#include <utility>

namespace stepd::http {

std::string UnsettledJobs::count_text() const {
  if (ids.empty() && !is_complete) return "(too old to count)";
  return (is_complete ? "(" : "(at least ") + std::to_string(ids.size()) + ")";
}

UnsettledJobs find_unsettled(storage::Reader& reader, const std::string& tenant,
                             std::vector<std::string> tags, const std::string& name) {
  const std::optional<engine::JobId> oldest = reader.oldest_unsettled();
  if (!oldest) return {};
  storage::JobSearch search{.filter = {},
                            .tags = std::move(tags),
                            .from = *oldest,
                            .limit = 1000,
                            .examined_max = 200'000};
  search.filter.tenant = tenant;
  search.filter.name = name;
  for (std::uint8_t word = 0; !engine::is_settled(engine::JobWord{word}); ++word) {
    search.filter.words.push_back(engine::JobWord{word});
  }
  const storage::FoundJobs found = reader.search(search);
  UnsettledJobs jobs{.is_complete = !found.looked_to && found.lines.size() < search.limit};
  for (const storage::JobLine& line : found.lines) jobs.ids.push_back(line.id);
  return jobs;
}

}  // namespace stepd::http
