#pragma once

#include <cstdint>
#include <optional>
#include <stepd/context.hpp>
#include <stepd/once.hpp>
#include <string>

#include "plugins/databases/pool.hpp"

namespace databases {

/// Whether the table `stepd_once` of a database can be used.
enum class Standing : std::uint8_t { ready, missing, other_name, other_version };

struct Inspection {
  Standing standing = Standing::missing;
  std::string names{};  // that the table gives its database
};

/// The text that inserts the row of a step, for its call to execute.
[[nodiscard]] std::string row_insert(const stepd::Context& context, std::string_view state,
                                     const std::string& database);

/// Without its key the table would take `void` beside `done`. For the transaction that has written
/// a row; throws SqlError.
void require_key(Session& session);

/// The table `stepd_once` of one database, as a step uses it: see <stepd/once.hpp>. Throws
/// SqlError, and stepd::Retry for a table that is not this database's.
class OnceTable {
 public:
  struct Row {
    std::string state;
    std::optional<stepd::JsonText> output;
  };

  OnceTable(Session& session, const stepd::Context& context)
      : session_{session}, context_{context} {}

  /// Begins a transaction and inserts a row under the step's key for execute. False, and no
  /// transaction: there is one.
  [[nodiscard]] bool insert(std::string_view state);
  /// The row under that key, as a transaction of its own sees it.
  [[nodiscard]] Row existing();
  /// The next two are for the transaction that is open.
  void set_output(const std::string& json);
  /// False: there is nothing to undo, or no more.
  [[nodiscard]] bool undo();

  [[nodiscard]] Inspection inspect();

 private:
  [[noreturn]] void throw_not_ours();

  Session& session_;
  const stepd::Context& context_;
};

/// For people: what is wrong with it, and what helps. Not for one that is ready.
[[nodiscard]] std::string problem_of(const Inspection& inspection, const std::string& database);
/// An enumerator's name.
[[nodiscard]] std::string word_of(Standing standing);

}  // namespace databases
