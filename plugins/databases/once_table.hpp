#pragma once

#include <optional>
#include <stepd/context.hpp>
#include <stepd/once.hpp>
#include <string>

#include "plugins/databases/backend.hpp"

namespace databases {

/// The row of the step that this call belongs to.
[[nodiscard]] stepd::OnceRow row_of(const stepd::Context& context, std::string_view state);

/// The table `stepd_once` of one database, as a step uses it: see <stepd/once.hpp>. Throws
/// SqlError, and stepd::Retry for a table that is not this database's.
class OnceTable {
 public:
  struct Row {
    std::string state;
    std::optional<stepd::JsonText> output;
  };

  OnceTable(const Backend& backend, Session& session, const stepd::Context& context)
      : backend_{backend}, session_{session}, context_{context} {}

  /// Begins a transaction and inserts a row under the step's key for execute. False, and no
  /// transaction: there is one.
  [[nodiscard]] bool insert(std::string_view state);
  /// The row under that key, as a transaction of its own sees it.
  [[nodiscard]] Row existing();
  /// Reads the committed row, if there is one. No transaction may be open.
  [[nodiscard]] std::optional<Row> find();
  /// The next two are for the transaction that is open.
  void set_output(const std::string& json);
  /// False: there is nothing to undo, or no more.
  [[nodiscard]] bool undo();

 private:
  [[noreturn]] void throw_not_ours();

  const Backend& backend_;
  Session& session_;
  const stepd::Context& context_;
};

/// For people: what is wrong with it, and what helps. Not for one that is ready.
[[nodiscard]] std::string problem_of(const Inspection& inspection, const std::string& database);
/// An enumerator's name.
[[nodiscard]] std::string word_of(Standing standing);

}  // namespace databases
