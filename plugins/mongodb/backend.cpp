#include "plugins/mongodb/backend.hpp"

#include <algorithm>
#include <array>
#include <stepd/json_writer.hpp>
#include <stepd/outcome.hpp>
#include <utility>

#include "plugins/mongodb/bson.hpp"
#include "plugins/mongodb/extended_json.hpp"

namespace mongodb {
namespace {

using boost::json::array;
using boost::json::object;
using boost::json::value;
using databases::Address;
using databases::Answer;
using databases::Connection;
using databases::Inspection;
using databases::OutboxRow;
using databases::Session;
using databases::SqlError;
using databases::Standing;
using databases::text_in;
using databases::Trouble;

constexpr std::int64_t version = 1;

/// An object with one field. Nested braces would leave open whether they mean an array.
[[nodiscard]] object field(std::string_view name, value content) {
  object made;
  made.emplace(name, std::move(content));
  return made;
}

template <class... Values>
[[nodiscard]] array list(Values&&... values) {
  array made;
  (made.emplace_back(std::forward<Values>(values)), ...);
  return made;
}

Answer run(Connection& connection, const object& command) {
  return connection.run(stepd::json_text(command));
}

/// For a write outside a transaction.
[[nodiscard]] object with_majority(object command) {
  command["writeConcern"] = field("w", "majority");
  return command;
}

[[nodiscard]] object insert_command(const stepd::OnceRow& row) {
  object document{{"_id", row.execute_key},  {"state", row.state},
                  {"output", nullptr},       {"job", row.job},
                  {"call_number", row.call}, {"at_unix_ms", row.at_unix_ms}};
  return {{"insert", "stepd_once"}, {"documents", list(std::move(document))}};
}

[[nodiscard]] object update_command(const object& filter, const object& change, bool upsert) {
  return {{"update", "stepd_once"},
          {"updates", list(object{{"q", filter}, {"u", change}, {"upsert", upsert}})}};
}

/// Sets a field of a barrier that is `done`, and returns whether there is one.
bool set_on_done(Session& session, const std::string& key, const object& fields) {
  const object filter{{"_id", key}, {"state", "done"}};
  return run(*session, update_command(filter, field("$set", fields), false)).changed == 1;
}

/// Empty if there is none.
[[nodiscard]] object name_document(Connection& connection) {
  Answer found = run(connection, {{"find", "stepd_once"}, {"filter", field("_id", "database")}});
  return found.rows.empty() ? object{} : std::move(found.rows.front());
}

[[nodiscard]] Standing standing_of(const object& name, const Address& address) {
  if (name.empty()) return Standing::missing;
  if (text_in(name, "name") != address.name) return Standing::other_name;
  const value* const stored = name.if_contains("version");
  const bool is_known =
      stored != nullptr && stored->is_number() && stored->to_number<double>() == double{version};
  return is_known ? Standing::ready : Standing::other_version;
}

[[nodiscard]] bool is_ours(Session& session) {
  return standing_of(name_document(*session), session.address()) == Standing::ready;
}

[[nodiscard]] bool has_outbox_flag(Connection& connection) {
  return text_in(name_document(connection), "outbox") == "true";
}

void require_outbox_flag(Connection& connection) {
  if (has_outbox_flag(connection)) return;
  throw SqlError{Trouble::no_table, "stepd_outbox is not set up"};
}

/// A JSON Schema for the ids that can become message ids.
[[nodiscard]] object id_schema() {
  return {{"bsonType", list("string", "objectId")},
          {"pattern", "^[!-~]{1," + std::to_string(databases::outbox_id_max) + "}\\z"}};
}

[[nodiscard]] object outbox_validator() {
  const object optional_text = field("bsonType", list("string", "null"));
  const object properties{{"_id", id_schema()},
                          {"number", field("bsonType", "timestamp")},
                          {"tenant", optional_text},
                          {"kind", field("bsonType", "string")},
                          {"type", optional_text},
                          {"correlation", optional_text},
                          {"content", object{{"bsonType", "string"},
                                             {"maxLength", stepd::detail::outbox_content_max}}}};
  return field("$jsonSchema",
               object{{"required", list("number", "kind", "content")}, {"properties", properties}});
}

/// Reads outbox documents in order. What a majority does not have could still be rolled back.
[[nodiscard]] Answer read_outbox(Connection& connection, const object& filter,
                                 const object& projection) {
  return run(connection, {{"find", "stepd_outbox"},
                          {"filter", filter},
                          {"projection", projection},
                          {"sort", field("number", 1)},
                          {"limit", databases::outbox_rows_max},
                          {"readConcern", field("level", "majority")}});
}

/// An expression for the field if it has this type and the condition holds, and otherwise for null.
[[nodiscard]] object if_type(std::string_view name, std::string_view type, const value& condition) {
  const std::string path = "$" + std::string{name};
  const object has_type = field("$eq", list(field("$type", value(path)), type));
  return field("$cond", list(field("$and", list(has_type, condition)), path, nullptr));
}

/// RowName::number holds the bits of the BSON timestamp, or 0, and RowName::id the `_id` as JSON.
[[nodiscard]] OutboxRow outbox_row_of(const object& document) {
  OutboxRow row = databases::outbox_row_in(document);
  const value& id = document.at("_id");
  row.name.id = stepd::json_text(id);
  row.label = row.message_id = databases::text_of(id.is_object() ? id.at("$oid") : id);
  if (const value& number = document.at("number"); number.is_object()) {
    const value& stamp = number.at("$timestamp");
    row.name.number = static_cast<std::int64_t>(stamp.at("t").to_number<std::uint64_t>() << 32U |
                                                stamp.at("i").to_number<std::uint64_t>());
  }
  return row;
}

[[nodiscard]] object filter_of(const databases::RowName& name) {
  object filter = field("_id", stepd::JsonText{name.id.value_or("null")}.value());
  if (name.number == 0) return filter;
  const auto bits = static_cast<std::uint64_t>(name.number);
  filter["number"] = field("$timestamp", object{{"t", bits >> 32U}, {"i", bits & 0xffff'ffffU}});
  return filter;
}

void check_command(const std::string& text) {
  constexpr std::array<std::string_view, 6> allowed{"insert",        "update", "delete",
                                                    "findAndModify", "find",   "aggregate"};
  constexpr std::array<std::string_view, 6> reserved{
      "lsid", "txnNumber", "autocommit", "startTransaction", "readConcern", "writeConcern"};
  const value parsed = stepd::JsonText{text}.value();
  const object* const command = parsed.if_object();
  if (command == nullptr || command->empty() ||
      std::ranges::count(allowed, std::string_view{command->begin()->key()}) == 0) {
    throw SqlError{Trouble::refused,
                   "a command must be an object whose first field is insert, update, delete, "
                   "findAndModify, find or aggregate"};
  }
  for (const auto& member : *command) {
    const std::string_view name = member.key();
    if (!name.starts_with('$') && std::ranges::count(reserved, name) == 0) continue;
    throw SqlError{Trouble::refused,
                   "the field " + std::string{name} + " is reserved for stepd: remove it"};
  }
  require_exact_values(text);
  static_cast<void>(bson_of(text));
}

class MongoBackend final : public databases::Backend {
 public:
  std::string definition(const Address& address) const override {
    const auto line = [](const object& command) {
      return "db.runCommand(" + stepd::json_text(with_majority(command)) + ");\n";
    };
    const object name = field("_id", "database");
    const object first =
        field("$setOnInsert", object{{"name", address.name}, {"version", version}});
    const std::string script = line(update_command(name, first, true));
    const object index{{"name", "stepd_order"}, {"key", object{{"tenant", 1}, {"number", 1}}}};
    return script + line({{"createIndexes", "stepd_outbox"}, {"indexes", list(index)}}) +
           line({{"collMod", "stepd_outbox"}, {"validator", outbox_validator()}}) +
           line(update_command(name, field("$set", field("outbox", true)), false));
  }

  void check_statement(const std::string& statement, const std::string& where) const override {
    try {
      check_command(statement);
    } catch (const SqlError& error) {
      throw stepd::Refused{"statement_refused", where + error.what()};
    }
  }

  bool insert(Session& session, const stepd::OnceRow& row) const override {
    return is_ours(session) && run(*session, insert_command(row)).changed == 1;
  }

  void set_output(Session& session, const std::string& key,
                  const std::string& json) const override {
    set_on_done(session, key, field("output", value(json)));
  }

  bool undo(Session& session, const std::string& key) const override {
    return set_on_done(session, key, field("state", "undone"));
  }

  /// Outside a transaction, the insert waits for an open one that has the same key. Inside one, it
  /// would fail at once.
  bool write_void(databases::Pool& pool, const Address& address,
                  const stepd::OnceRow& row) override {
    Session session = pool.session(address);
    if (!is_ours(session)) return false;
    object command = with_majority(insert_command(row));
    command["maxTimeMS"] = pool.patience().lock.count();
    try {
      return run(*session, command).changed == 1;
    } catch (const SqlError& error) {
      if (error.trouble() == Trouble::duplicate) return false;
      throw;
    }
  }

  /// A linearizable read waits for a majority much longer than a write does.
  [[nodiscard]] bool reads_first() const override { return false; }

  std::optional<databases::StoredRow> find(Session& session,
                                           const std::string& key) const override {
    const Answer found = run(*session, {{"find", "stepd_once"},
                                        {"filter", field("_id", value(key))},
                                        {"readConcern", field("level", "linearizable")}});
    if (found.rows.empty()) return std::nullopt;
    databases::StoredRow row{text_in(found.rows.front(), "state")};
    std::string output = text_in(found.rows.front(), "output");
    if (!output.empty()) row.output = std::move(output);
    return row;
  }

  Inspection inspect(Session& session) const override {
    const object name = name_document(*session);
    return {standing_of(name, session.address()), text_in(name, "name"),
            R"(db.stepd_once.updateOne({_id: "database"}, {$set: {name: )" +
                stepd::json_text(session.address().name) + "}})"};
  }

  std::optional<std::string> end_of_batch(Session& session,
                                          const std::string& after) const override {
    if (name_document(*session).empty()) throw SqlError{Trouble::no_table, "stepd_once is missing"};
    const Answer found = run(*session, {{"find", "stepd_once"},
                                        {"filter", field("_id", field("$gt", value(after)))},
                                        {"projection", field("_id", 1)},
                                        {"sort", field("_id", 1)},
                                        {"skip", databases::TidyBatch::rows_max - 1},
                                        {"limit", 1}});
    if (found.rows.empty()) return std::nullopt;
    return text_in(found.rows.front(), "_id");
  }

  std::int64_t delete_batch(Session& session, const databases::TidyBatch& batch) const override {
    object keys{{"$gt", batch.after},
                {"$regex", field("$regularExpression",
                                 object{{"pattern", "/transaction/execute$"}, {"options", ""}})}};
    if (batch.last) keys["$lte"] = *batch.last;
    const object filter{{"_id", keys}, {"at_unix_ms", field("$lt", batch.before_unix_ms)}};
    const array deletes = list(object{{"q", filter}, {"limit", 0}});
    return run(*session, with_majority({{"delete", "stepd_once"}, {"deletes", deletes}})).changed;
  }

  std::vector<OutboxRow> first_rows(Connection& connection, const Address& address,
                                    const std::string& tenant) const override {
    require_outbox_flag(connection);
    const object size = field("$bsonSize", "$$ROOT");
    const array tenants = tenant == address.first_tenant ? list(tenant, nullptr) : list(tenant);
    const object filter{{"tenant", field("$in", tenants)},
                        {"$jsonSchema", field("properties", field("_id", id_schema()))}};
    Answer sizes = read_outbox(connection, filter, field("size", size));
    sizes.rows.resize(databases::rows_that_fit(sizes));
    if (sizes.rows.empty()) return {};

    array ids;
    for (const object& document : sizes.rows) ids.push_back(document.at("_id"));
    const object fits = field("$lte", list(size, databases::outbox_row_bytes_max));
    object projection = field("number", if_type("number", "timestamp", true));
    for (const std::string_view name : databases::outbox_texts) {
      projection[name] = if_type(name, "string", fits);
    }
    const Answer found = read_outbox(connection, field("_id", field("$in", ids)), projection);
    std::vector<OutboxRow> rows;
    rows.reserve(found.rows.size());
    for (const object& document : found.rows) rows.push_back(outbox_row_of(document));
    return rows;
  }

  void remove_rows(Session& session, const std::vector<databases::RowName>& rows) const override {
    if (rows.empty()) return;
    array deletes;
    for (const auto& row : rows) deletes.emplace_back(object{{"q", filter_of(row)}, {"limit", 1}});
    run(*session, with_majority({{"delete", "stepd_outbox"}, {"deletes", deletes}}));
  }

  bool has_outbox(Session& session) const override { return has_outbox_flag(*session); }

  void require_outbox(Session& session) const override {
    require_outbox_flag(*session);
    remove_rows(session, {databases::RowName{}});  // matches no document that would be fetched
  }
};

}  // namespace

std::unique_ptr<databases::Backend> new_backend() { return std::make_unique<MongoBackend>(); }

}  // namespace mongodb
