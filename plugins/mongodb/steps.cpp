#include "plugins/mongodb/steps.hpp"

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "plugins/databases/steps.hpp"
#include "plugins/mongodb/backend.hpp"
#include "plugins/mongodb/connection.hpp"

namespace mongodb {
namespace {

using namespace std::chrono_literals;
using databases::SqlResults;

struct Commands {
  std::string database;
  std::vector<stepd::JsonText> commands;
  std::optional<std::vector<stepd::JsonText>> undo;  // nothing: it stays done
};
BOOST_DESCRIBE_STRUCT(Commands, (), (database, commands, undo))

[[nodiscard]] std::vector<databases::SqlStatement> statements_of(
    const std::vector<stepd::JsonText>& commands) {
  std::vector<databases::SqlStatement> statements;
  statements.reserve(commands.size());
  for (const stepd::JsonText& command : commands) statements.emplace_back().sql = command.text();
  return statements;
}

[[nodiscard]] databases::SqlWork work_of(const Commands& given) {
  databases::SqlWork work{given.database, statements_of(given.commands), std::nullopt};
  if (given.undo) work.undo = statements_of(*given.undo);
  return work;
}

/// The SQL step, with commands as its statements.
class RunCommands : public stepd::SagaStep<Commands, SqlResults> {
 public:
  explicit RunCommands(databases::SharedDatabases shared) : step_{std::move(shared), "commands"} {}

  SqlResults execute(stepd::Context& context, const Commands& given) {
    return step_.execute(context, work_of(given));
  }
  void compensate(stepd::Context& context, const Commands& given,
                  const std::optional<SqlResults>& results) {
    step_.compensate(context, work_of(given), results);
  }

 private:
  databases::RunSql step_;
};

}  // namespace

void describe(stepd::Plugin& plugin) {
  start_library();
  const auto shared = std::make_shared<databases::Databases>(driver, new_backend());
  databases::describe_shared_steps(plugin, shared);
  plugin.saga<RunCommands>("mongodb.run", shared)
      .title("Run MongoDB commands once, in one transaction")
      .description("The commands in undo compensate it. Without them, its changes remain.")
      .retry({.attempts_max = 60, .initial = 500ms, .max = 1min})
      .timeout(5min)
      .compensate_timeout(5min)
      .sends_requests({.timeout = shared->pool.patience().answer, .has_barrier = true});
}

}  // namespace mongodb
