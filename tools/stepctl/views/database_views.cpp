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

}  // namespace

std::string tenants_text(const json::object& holder, const std::string& of_none) {
  std::string text;
  for (const json::value& tenant : list_at(holder, "tenants")) {
    if (tenant.is_string()) text += (text.empty() ? "" : ", ") + std::string(tenant.get_string());
  }
  return text.empty() ? of_none : text;
}

ExitCode view_databases(const Session& session, const Answered& answered) {
  Table table({"DATABASE", "DRIVER", "TENANTS"});
  std::string names;
  for (const json::value& entry : list_at(answered.document, "databases")) {
    if (!entry.is_object()) continue;
    const json::object& database = entry.get_object();
    const bool loaded = true_at(database, "loaded");
    names += escaped(text_at(database, "name")) + "\n";
    table.add({{text_at(database, "name")},
               {text_at(database, "driver") + (loaded ? "" : " (not loaded)"),
                loaded ? Tone::plain : Tone::bad},
               {tenants_text(database, "each has its own")}});
  }
  return print_configured(session, "database", table, names);
}

ExitCode view_brokers(const Session& session, const Answered& answered) {
  Table table({"BROKER", "DRIVER", "TENANTS", "RECEIVES FROM"});
  std::string names;
  for (const json::value& entry : list_at(answered.document, "brokers")) {
    if (!entry.is_object()) continue;
    const json::object& broker = entry.get_object();
    const bool loaded = true_at(broker, "loaded");
    std::string sources;
    for (const json::value& source : list_at(broker, "sources")) {
      if (source.is_string())
        sources.append(sources.empty() ? "" : ", ").append(source.get_string().subview());
    }
    names += escaped(text_at(broker, "name")) + "\n";
    table.add({{text_at(broker, "name")},
               {text_at(broker, "driver") + (loaded ? "" : " (not loaded)"),
                loaded ? Tone::plain : Tone::bad},
               {tenants_text(broker, "")},
               {sources}});
  }
  return print_configured(session, "broker", table, names);
}

ExitCode view_source_rewound(const Session& session, const Answered& answered) {
  const std::int64_t count = number_at(answered.document, "records");
  const std::string records =
      counted(count, "record") + " of " + printable(text_at(answered.document, "source"));
  if (session.output.quiet()) {
    session.output.print(std::to_string(count) + "\n");
  } else if (true_at(answered.document, "carried_out")) {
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
  for (const json::value& entry : list_at(answered.document, "connections")) {
    if (!entry.is_object()) continue;
    const json::object& connection = entry.get_object();
    names += escaped(text_at(connection, "name")) + "\n";
    table.add({{text_at(connection, "name")},
               {text_at(connection, "url")},
               {text_at(connection, "login")},
               {tenants_text(connection, "")},
               {text_at(connection, "calls")},
               {text_at(connection, "failed")}});
  }
  return print_configured(session, "connection", table, names);
}

ExitCode view_database_test(const Session& session, const Answered& answered) {
  const json::object& test = answered.document;
  const std::string name = text_at(test, "name");
  const std::string problem = text_at(test, "problem");
  if (problem.empty()) {
    session.output.print(printable(name + " is ready: " + text_at(test, "server")) + "\n");
    return ExitCode::done;
  }
  session.output.note(printable(name + " is not ready for transactions: " + problem) + "\n");
  return ExitCode::refused;
}

ExitCode view_database_tidied(const Session& session, const Answered& answered) {
  const std::int64_t removed = number_at(answered.document, "removed");
  session.output.print("removed " + counted(removed, "row") + " from " +
                       text_at(answered.document, "name") + "\n");
  return ExitCode::done;
}

ExitCode view_database_table(const Session& session, const Answered& answered) {
  const std::string sql = text_at(answered.document, "sql");
  if (sql.empty()) return view_database_test(session, answered);
  session.output.print(sql);
  return ExitCode::done;
}

}  // namespace stepd::stepctl
