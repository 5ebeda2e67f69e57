#pragma once

#include <optional>
#include <set>
#include <vector>

#include "storage/sqlite/database.hpp"
#include "storage/store.hpp"

namespace stepd::storage::sqlite {

/// Finds the jobs of a list, by the way that reads least for its filter. Where no index fits (a
/// name, the default tenant, words that many jobs have) it goes through the jobs from the newest
/// on.
class JobLines {
 public:
  explicit JobLines(Database& database);

  [[nodiscard]] std::vector<JobLine> page(const JobFilter& filter, std::optional<JobId> before,
                                          std::size_t limit);
  [[nodiscard]] FoundJobs search(const JobSearch& search);
  [[nodiscard]] std::vector<Count> counts();
  [[nodiscard]] std::optional<JobId> oldest_unsettled();

 private:
  /// No job between this one and the last candidate has all tags.
  struct Candidate {
    JobId id;  // 0: there is none
    bool has_tags = false;
    bool may_match_later = false;  // some of its tags have not been looked up
  };
  [[nodiscard]] FoundJobs scan(const JobSearch& search, std::int64_t mask, JobId before);
  [[nodiscard]] Candidate candidate(const JobSearch& search, JobId before);
  [[nodiscard]] bool are_few(const std::set<engine::JobWord>& words);

  Statement newest_;
  Statement by_tenant_;
  Statement by_key_;
  Statement by_attention_;
  Statement by_troubled_body_;
  Statement by_word_;
  Statement by_unsettled_word_;
  Statement by_unsuccessful_word_;
  Statement open_;
  Statement one_;
  Statement next_;
  Statement next_of_tenant_;
  Statement next_tagged_;
  Statement has_tag_;
  Statement counts_;
  Statement oldest_;
};

}  // namespace stepd::storage::sqlite
