#include "host/core/schedule/schedule.hpp"

#include <algorithm>
#include <array>
#include <span>
#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "base/text/spelling.hpp"
#include "base/time/span.hpp"

namespace stepd::schedule {
namespace {

using namespace std::chrono_literals;

constexpr std::array<std::string_view, 13> schedule_fields{
    "kind",    "name",     "description",     "cron",   "every", "zone", "start", "end",
    "overlap", "catch_up", "catch_up_window", "jitter", "job"};
// In the order of the enumerators.
constexpr std::array<std::string_view, 5> overlap_names{"queue_all", "queue_one", "skip", "cancel",
                                                        "allow"};
constexpr std::array<std::string_view, 3> catch_up_names{"latest", "all", "none"};

class ScheduleReader {
 public:
  ParsedSchedule read(std::string_view document) && {
    text::JsonCursor cursor(document);
    cursor.open();
    while (cursor.more() && parsed_.problems.size() < text::problems_max) {
      field_ = text::unquoted(cursor.key());
      take(cursor.take());
    }
    check_whole(document);
    return std::move(parsed_);
  }

 private:
  void take(std::string_view json) {
    if (std::ranges::count(schedule_fields, field_) == 0) {
      const std::string near =
          text::suggestion(field_ == "timezone" ? "zone" : field_, schedule_fields);
      refuse("unknown_member",
             "is not a field of a schedule" +
                 (near.empty() ? "; its fields are " + text::listed(schedule_fields) : near));
    } else if (field_ == "job") {
      if (!json.starts_with('{')) {
        refuse("wrong_type", R"(must be an object: a job, such as {"workflow": "report"})");
      }
      parsed_.schedule.job = text::JsonText(std::string(json));
    } else if (json.starts_with('"')) {
      take_text(text::unquoted(json));
    } else if (field_ == "overlap" || field_ == "catch_up") {
      take_text(std::string(json));  // refuses it, and lists the choices
    } else {
      const bool is_duration =
          field_ == "every" || field_ == "catch_up_window" || field_ == "jitter";
      refuse("wrong_type", is_duration ? R"(must be a duration with a unit, such as "90s" or "1h")"
                                       : "must be a string");
    }
  }

  void take_text(const std::string& value) {
    Schedule& schedule = parsed_.schedule;
    Timetable& timetable = schedule.timetable;
    if (field_ == "cron") {
      auto cron = Cron::parse(value);
      if (auto* message = std::get_if<std::string>(&cron)) return refuse("bad_cron", *message);
      timetable.cron = std::get<Cron>(cron);
    } else if (field_ == "every") {
      timetable.every = whole_seconds(value);
    } else if (field_ == "zone") {
      timetable.zone = zone(value);
    } else if (field_ == "start") {
      timetable.start = time(value);
    } else if (field_ == "end") {
      timetable.end = time(value);
    } else if (field_ == "overlap") {
      schedule.overlap = static_cast<engine::Overlap>(choice(value, overlap_names));
    } else if (field_ == "catch_up") {
      schedule.catch_up = static_cast<CatchUp>(choice(value, catch_up_names));
    } else if (field_ == "catch_up_window") {
      schedule.catch_up_window = whole_seconds(value);
    } else if (field_ == "jitter") {
      schedule.jitter = whole_seconds(value);
    }
  }

  std::chrono::seconds whole_seconds(const std::string& value) {
    const auto span = text::parse_span(value);
    if (span && *span >= 1s && *span % 1s == 0s) {
      return std::chrono::floor<std::chrono::seconds>(*span);
    }
    refuse("out_of_range",
           R"(must be a duration in whole seconds from 1s to 100 years, such as "90s" or "1h")");
    return 1s;
  }

  Zone zone(const std::string& name) {
    if (auto found = Zone::named(name)) return *std::move(found);
    const char* const fact = Zone::is_name(name)
                                 ? "is not in the daemon's time zone database (package tzdata)"
                                 : "is not the name of a time zone (case matters, and paths and "
                                   "offsets are not accepted)";
    refuse("unknown_zone", (name.size() > 100 ? "" : "is " + text::in_quotes(name) + ", which ") +
                               fact + R"(: use an IANA name, such as "Europe/Berlin" or "UTC")");
    return {};
  }

  std::optional<TimePoint> time(const std::string& value) {
    const auto found = parse_time(value);
    if (!found) refuse("bad_time", time_fault(value));
    return found;
  }

  std::size_t choice(const std::string& value, std::span<const std::string_view> names) {
    const auto found = std::ranges::find(names, value);
    if (found != names.end()) return static_cast<std::size_t>(found - names.begin());
    refuse("wrong_value", "must be one of " + text::listed(names) + text::suggestion(value, names));
    return 0;
  }

  void check_whole(std::string_view document) {
    const bool has_cron = !text::child(document, "cron").empty();
    const bool has_every = !text::child(document, "every").empty();
    auto& problems = parsed_.problems;
    if (has_cron && has_every) {
      problems.push_back({"not_allowed", "/every", "cannot be combined with cron: remove one"});
    } else if (!has_cron && !has_every) {
      problems.push_back({"missing_member", "/cron",
                          R"(is required, such as "30 2 * * *"; or use every, such as "10m")"});
    }
    if (parsed_.schedule.job.empty()) {
      problems.push_back({"missing_member", "/job", "is required: the job to run at each firing"});
    }
    const Timetable& timetable = parsed_.schedule.timetable;
    if (problems.empty() && timetable.start && !timetable.first_from(*timetable.start)) {
      problems.push_back({"out_of_range", "/end",
                          "leaves no firing after start: choose a later end, or leave it out"});
    }
  }

  void refuse(std::string_view code, std::string message) {
    parsed_.problems.push_back(
        {std::string(code), text::pointer_to("", field_), std::move(message)});
  }

  ParsedSchedule parsed_;
  std::string field_;  // that is being read
};

}  // namespace

ParsedSchedule parse_schedule(std::string_view document) { return ScheduleReader().read(document); }

}  // namespace stepd::schedule
