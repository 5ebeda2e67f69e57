#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "model/record.hpp"

/// What a list of jobs asks of a store, and what it gets.
namespace stepd::storage {

struct JobFilter {
  std::string tenant;                  // empty: all
  std::vector<engine::JobWord> words;  // empty: all
  std::string name;                    // empty: all
  std::string key;                     // empty: all
  std::optional<bool> attention;
  std::optional<bool> child;  // whether a step has started it
  std::string not_made_by;    // a request id: leave out the reruns and undos it has made
  /// Whether it runs a body or undoes one (F7). An imported job is not a body.
  std::optional<bool> body{};
  /// Whether it is `compensated` and undoes a job that is still stored (B3).
  std::optional<bool> successful_undo{};
};

/// A line of a list. A head that says `queued` while the journal goes on past its first row reads
/// as `running`: the head is not rewritten for every step. `attention` is also set if a body needs
/// it (B2).
struct JobLine {
  engine::JobId id;
  std::string tenant;
  std::string name;
  std::string key;
  engine::JobHead head;
  bool is_body = false;
  friend bool operator==(const JobLine&, const JobLine&) = default;
};

/// A list by tags or by a range of ids, with a bound on the work for one page (R2).
struct JobSearch {
  JobFilter filter{};
  std::vector<std::string> tags{};  // "name=value"; a job has all of them
  engine::JobId from{};             // the lowest id
  std::optional<engine::JobId> before{};
  std::size_t limit = 0;
  std::size_t examined_max = 0;  // above 0
};
struct FoundJobs {
  std::vector<JobLine> lines{};  // newest first
  std::size_t examined = 0;
  /// If the search has stopped at `examined_max`, the next one starts before this id.
  std::optional<engine::JobId> looked_to{};
};

}  // namespace stepd::storage
