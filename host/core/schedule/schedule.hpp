#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "base/json/json_text.hpp"
#include "base/json/problem.hpp"
#include "host/core/schedule/timetable.hpp"
#include "model/admission.hpp"

namespace stepd::schedule {

/// Which instants fire after downtime (S1).
enum class CatchUp : std::uint8_t { latest, all, none };

/// A `kind: schedule` document (K2).
struct Schedule {
  Timetable timetable{};
  engine::Overlap overlap = engine::Overlap::skip;
  CatchUp catch_up = CatchUp::latest;
  std::optional<engine::Duration> catch_up_window{};
  engine::Duration jitter{};  // A firing's job starts less than this after its instant (K6).
  text::JsonText job{};       // as written
};

struct ParsedSchedule {
  Schedule schedule{};
  std::vector<text::Problem> problems{};  // if there are any, the schedule must not be used
};

/// `document` is a valid JSON object. Its job is checked by `job_of`, apart from its form.
[[nodiscard]] ParsedSchedule parse_schedule(std::string_view document);

}  // namespace stepd::schedule
