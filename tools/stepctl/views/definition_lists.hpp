#pragma once

#include <string>

#include "tools/stepctl/views/views.hpp"

/// What the views of queues, limits and schedules share.
namespace stepd::stepctl {

/// "queue", "limit" or "schedule": the first word of the command.
[[nodiscard]] std::string kind_asked(const Answered& answered);

/// Prints a page of the list, whose rows begin with their names; with --quiet only the names.
[[nodiscard]] ExitCode print_definitions(const Session& session, const Answered& answered,
                                         Table table, std::vector<std::vector<Cell>> rows,
                                         const std::optional<std::string>& next);

/// With --quiet, `show` prints only the definition, which `apply` reads.
[[nodiscard]] ExitCode print_definition(const Session& session, const Answered& answered);

/// Prints the facts about one definition without cutting long lines.
void print_facts(const Session& session, const Table& facts);

/// As `refuse`, but an error about the period names the flag instead of the field.
[[nodiscard]] ExitCode refuse_backfill(const Session& session, const Answer& answer);

[[nodiscard]] ExitCode view_limit_tried(const Session& session, const Answered& answered);

/// Appends a part to a list that is separated by commas; an empty part is left out.
void append_part(std::string& list, const std::string& part);

}  // namespace stepd::stepctl
