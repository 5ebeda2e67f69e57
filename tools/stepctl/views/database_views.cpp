#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

ExitCode print_configured(const Session& session, const std::string& kind, const Table& table,
                          const std::string& names) {
  if (session.output.quiet()) {
    session.output.print(names);
  } else if (names.empty()) {
    session.output.note("no " + kind + "s: name one in the configuration, [" + kind + ".NAME]\n");
  } else {
    session.output.print(table.text(session.output.out()));
  }
  return ExitCode::done;
}

Cell driver_cell(const auto& connector) {
  return connector.loaded ? Cell{connector.driver}
                          : Cell{connector.driver + " (not loaded)", Tone::bad};
}

}  // namespace

ExitCode view_databases(const Session& session, const Answered& answered) {
  Table table({"DATABASE", "DRIVER", "TENANTS"});
  std::string names;
  for (const auto& database : answered.as<api::Databases>().databases) {
    names += escaped(database.name) + "\n";
    table.add({{database.name},
               driver_cell(database),
               {database.tenants.empty() ? "each has its own" : comma_list(database.tenants)}});
  }
  return print_configured(session, "database", table, names);
}

ExitCode view_brokers(const Session& session, const Answered& answered) {
  Table table({"BROKER", "DRIVER", "TENANTS", "RECEIVES FROM"});
  std::string names;
  for (const auto& broker : answered.as<api::Brokers>().brokers) {
    names += escaped(broker.name) + "\n";
    table.add({{broker.name},
               driver_cell(broker),
               {comma_list(broker.tenants)},
               {comma_list(broker.sources)}});
  }
  return print_configured(session, "broker", table, names);
}

ExitCode view_source_rewound(const Session& session, const Answered& answered) {
  const auto rewound = answered.as<api::SourceRewound>();
  const std::int64_t count = rewound.records;
  const std::string records = counted(count, "record") + " of " + printable(rewound.source);
  if (session.output.quiet()) {
    session.output.print(std::to_string(count) + "\n");
  } else if (rewound.carried_out) {
    session.output.print("rewound: " + records + " will run again\n");
  } else {
    session.output.print(records + " would run again" +
                         (count == 0 ? "\n" : "; to rewind, add --execute\n"));
  }
  return ExitCode::done;
}

ExitCode view_connections(const Session& session, const Answered& answered) {
  Table table({"CONNECTION", "URL", "LOGIN", "TENANTS", "CALLS", "FAILED"});
  std::string names;
  for (const auto& connection : answered.as<api::NamedConnections>().connections) {
    names += escaped(connection.name) + "\n";
    table.add({{connection.name},
               {connection.url},
               {connection.login.value_or("")},
               {comma_list(connection.tenants)},
               {connection.calls ? std::to_string(*connection.calls) : ""},
               {connection.failed ? std::to_string(*connection.failed) : ""}});
  }
  return print_configured(session, "connection", table, names);
}

ExitCode view_database_test(const Session& session, const Answered& answered) {
  const auto test = answered.as<api::DatabaseTest>();
  const std::string problem = test.problem.value_or("");
  if (problem.empty()) {
    session.output.print(printable(test.name + " is ready: " + test.server.value_or("")) + "\n");
    return ExitCode::done;
  }
  session.output.note(printable(test.name + " is not ready for transactions: " + problem) + "\n");
  return ExitCode::refused;
}

ExitCode view_database_tidied(const Session& session, const Answered& answered) {
  const auto tidied = answered.as<api::DatabaseTidied>();
  session.output.print("removed " + counted(tidied.removed, "row") + " from " + tidied.name + "\n");
  return ExitCode::done;
}

ExitCode view_database_table(const Session& session, const Answered& answered) {
  const std::string sql = answered.as<api::DatabaseTest>().sql.value_or("");
  if (sql.empty()) return view_database_test(session, answered);
  session.output.print(sql);
  return ExitCode::done;
}

}  // namespace stepd::stepctl
