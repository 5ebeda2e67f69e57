#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "model/entry.hpp"

/// The catalogue of notices, and their form in the journal and the tag index (O4).
namespace stepd::engine {

/// The names are stored, and the numbers are not.
enum class NoticeCode : std::uint8_t {
  compensated_in_doubt,
  abandoned_in_doubt,
  repeated_in_doubt,
  continued_in_doubt,
  loser_in_doubt,
  abandon_too_late,
  event_overtaken,
  event_kept,
  events_returned,
  setting_ignored,
  step_type_missing,
  deferred_changed,
  deferred_replaced,
  deferred_again,
  wait_restarted,
  arguments_accepted,
  events_unused,
  cancelled_by_return,
  event_set_aside,
  submits_dropped,  // Only the jobs of 1.4 have it.
  near_limit,
  value_dropped,
};

/// A row of the catalogue.
struct NoticeKind {
  NoticeCode code{};
  std::string_view name{};
  std::string_view text{};  // `{}` stands for the notice's subject.
};

inline constexpr std::string_view notice_tag = "stepd:notice";
/// This value of the tag selects all codes that end with it.
inline constexpr std::string_view any_doubt = "in_doubt";
/// A body with a notice has the id of its outermost job in this tag.
inline constexpr std::string_view notice_below_tag = "stepd:notice_below";

[[nodiscard]] std::span<const NoticeKind> notice_kinds();
[[nodiscard]] std::string_view name_of(NoticeCode code);
[[nodiscard]] std::optional<NoticeCode> parse_notice_code(std::string_view name);
[[nodiscard]] std::string message_of(const Notice& notice);

/// Returns whether the notice would be a repeat. A step has each code once, but up to 20 losers,
/// and all changes and events that an operator has accepted or set aside.
[[nodiscard]] bool has_notice(std::span<const Notice> notices, const Notice& notice);

}  // namespace stepd::engine
