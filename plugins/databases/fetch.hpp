#pragma once

#include <utility>

#include "plugins/databases/steps.hpp"

namespace databases {

struct Fetching {
  std::string database;
  std::optional<std::int64_t> until_unix_ms;  // another job goes on from there
  /// Where the configuration does not state an outbox, it is read while this one has claimed it.
  std::optional<std::string> installation{};
};
BOOST_DESCRIBE_STRUCT(Fetching, (), (database, until_unix_ms, installation))

/// Publishes what the application has written into its table stepd_outbox, until its time is over.
/// The rows of a call are on record together with their messages; the next one removes them. A row
/// that comes again, as after a crash or a restore, is the same message.
class Fetch : public stepd::Step<Fetching> {
 public:
  explicit Fetch(SharedDatabases databases) : databases_{std::move(databases)} {}
  void execute(stepd::Context& context, const Fetching& asked);

 private:
  SharedDatabases databases_;
};

/// X.fetch, and X.start and X.mend for the jobs that it has found.
void describe_outbox(stepd::Plugin& plugin, const SharedDatabases& databases);

}  // namespace databases
