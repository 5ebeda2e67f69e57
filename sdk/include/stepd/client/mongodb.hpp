#pragma once

#include <mongoc/mongoc.h>

#include <boost/json.hpp>
#include <cstdint>
#include <memory>
#include <stepd/client/database.hpp>
#include <stepd/client/errors.hpp>
#include <stepd/client/job.hpp>
#include <string>
#include <string_view>
#include <utility>

/// For applications that use MongoDB through libmongoc. Link that library too.
namespace stepd::client {
namespace detail {

/// The outcome of one call of libmongoc, which initializes `document`.
struct MongoReply {
  MongoReply() { bson_init(&document); }
  MongoReply(const MongoReply&) = delete;
  MongoReply& operator=(const MongoReply&) = delete;
  ~MongoReply() { bson_destroy(&document); }

  [[nodiscard]] bool has(const char* path) const {
    bson_iter_t field;
    return find(path, field);
  }
  /// 0 if there is no number or boolean at this dotted path.
  [[nodiscard]] std::int64_t number(const char* path) const {
    bson_iter_t field;
    return find(path, field) ? bson_iter_as_int64(&field) : 0;
  }
  [[nodiscard]] std::string text(const char* path) const {
    bson_iter_t field;
    return find(path, field) && BSON_ITER_HOLDS_UTF8(&field) ? bson_iter_utf8(&field, nullptr) : "";
  }
  /// The length of the array.
  [[nodiscard]] std::int64_t count(const char* path) const {
    bson_iter_t field;
    bson_iter_t element;
    if (!find(path, field) || !bson_iter_recurse(&field, &element)) return 0;
    std::int64_t elements = 0;
    while (bson_iter_next(&element)) ++elements;
    return elements;
  }

  bson_t document;
  bson_error_t error{};

 private:
  bool find(const char* path, bson_iter_t& field) const {
    bson_iter_t top;
    return bson_iter_init(&top, &document) && bson_iter_find_descendant(&top, path, &field);
  }
};

template <class Handle>
using MongoOwned = std::unique_ptr<Handle, void (*)(Handle*)>;
/// g++ warns about the alignment attribute of `bson_t` as a template argument.
using OwnedBson = MongoOwned<_bson_t>;

}  // namespace detail

/// A MongoDB session, which stays the caller's. Only operations that are given the session belong
/// to its transaction.
class MongoDb final : public Database {
 public:
  /// `database` is MongoDB's name for the database, and `name` is what stepd's configuration calls
  /// it.
  MongoDb(mongoc_client_session_t* session, std::string database, std::string name)
      : session_(session), database_(std::move(database)), name_(std::move(name)) {}
  /// Uses the database that the URL of the session's client names.
  MongoDb(mongoc_client_session_t* session, std::string name)
      : MongoDb(session, database_in_url(session), std::move(name)) {}

  [[nodiscard]] const std::string& name() const override { return name_; }
  [[nodiscard]] bool is_bundled() const override { return true; }
  [[nodiscard]] bool in_transaction() const override {
    return mongoc_client_session_in_transaction(session_);
  }
  /// Whether what is written now is committed at once.
  [[nodiscard]] bool commits_each() const { return !in_transaction(); }
  /// The transaction reads a snapshot on the primary, and commits with majority write concern.
  void begin() const override;
  /// Runs a database command, written in Extended JSON, in the session. Returns its count `n`, or
  /// the number of documents in its first batch.
  std::int64_t run(const std::string& command) const override {
    detail::MongoReply reply;
    execute(command, reply);
    return reply.number("n") + reply.number("lastErrorObject.n") + reply.count("cursor.firstBatch");
  }
  std::int64_t insert(const OnceRow& row) const override;
  std::int64_t set_output(const std::string& execute_key, const std::string& json) const override;
  std::int64_t decide_row(const RowDecision& decision) const override;
  std::int64_t insert_job(const OutboxJob& job) const override {
    static_cast<void>(outbox_job(job));  // checks the limits, which are those of SQL
    return insert_into_outbox({job.id, job.tenant, "job", {}, {}, job.job});
  }
  std::int64_t insert_message(const OutboxMessage& message) const override {
    static_cast<void>(outbox_message(message));
    return insert_into_outbox(
        {message.id, message.tenant, "message", message.type, message.correlation, message.body});
  }
  [[nodiscard]] bool commit() const override {
    detail::MongoReply reply;
    if (mongoc_client_session_commit_transaction(session_, &reply.document, &reply.error)) {
      return true;
    }
    // Any other error leaves open whether the transaction is committed.
    if (mongoc_error_has_label(&reply.document, "TransientTransactionError")) throw_failure(reply);
    return false;
  }
  void roll_back() const noexcept override {
    if (in_transaction()) mongoc_client_session_abort_transaction(session_, nullptr);
  }

 private:
  static constexpr std::int64_t illegal_operation = 20;
  static constexpr std::int64_t write_conflict = 112;
  static constexpr std::int64_t duplicate = 11000;

  [[nodiscard]] static std::string database_in_url(mongoc_client_session_t* session) {
    const char* const database =
        mongoc_uri_get_database(mongoc_client_get_uri(mongoc_client_session_get_client(session)));
    if (database != nullptr) return database;
    fail("no_database",
         "the MongoDB URL names no database: add one, or use MongoDb(session, database, name)");
  }
  [[noreturn]] static void fail(std::string code, std::string detail) {
    throw DatabaseFailed(Refusal::own(std::move(code), std::move(detail)));
  }
  [[noreturn]] static void throw_failure(const detail::MongoReply& reply);
  [[nodiscard]] static boost::json::value text_or_null(std::string_view text) {
    return text.empty() ? boost::json::value() : boost::json::value(text);
  }

  void execute(const std::string& command, detail::MongoReply& reply) const;
  void read_name_document(detail::MongoReply& reply) const;
  void require_majority() const;
  std::int64_t insert_into(const char* collection, const boost::json::object& document) const {
    return run(R"({"insert":")" + std::string(collection) + R"(","documents":[)" +
               detail::text_of(document) + "]}");
  }
  std::int64_t insert_into_outbox(const stepd::detail::OutboxRow& row) const;

  mongoc_client_session_t* session_;
  std::string database_;
  std::string name_;
};

/// What stands for a `mongoc_client_session_t*` in `write_row`.
template <>
struct DatabaseOf<mongoc_client_session_t*> {
  using type = MongoDb;  ///< on the database that the client's URL names
};

inline void MongoDb::begin() const {
  const detail::MongoOwned<mongoc_read_concern_t> reads(mongoc_read_concern_new(),
                                                        &mongoc_read_concern_destroy);
  mongoc_read_concern_set_level(reads.get(), MONGOC_READ_CONCERN_LEVEL_SNAPSHOT);
  const detail::MongoOwned<mongoc_write_concern_t> writes(mongoc_write_concern_new(),
                                                          &mongoc_write_concern_destroy);
  mongoc_write_concern_set_wmajority(writes.get(), 30'000);
  const detail::MongoOwned<mongoc_read_prefs_t> primary(mongoc_read_prefs_new(MONGOC_READ_PRIMARY),
                                                        &mongoc_read_prefs_destroy);
  const detail::MongoOwned<mongoc_transaction_opt_t> options(mongoc_transaction_opts_new(),
                                                             &mongoc_transaction_opts_destroy);
  mongoc_transaction_opts_set_read_concern(options.get(), reads.get());
  mongoc_transaction_opts_set_write_concern(options.get(), writes.get());
  mongoc_transaction_opts_set_read_prefs(options.get(), primary.get());
  detail::MongoReply reply;
  if (!mongoc_client_session_start_transaction(session_, options.get(), &reply.error)) {
    throw_failure(reply);
  }
}

inline std::int64_t MongoDb::insert(const OnceRow& row) const {
  detail::MongoReply found;
  read_name_document(found);
  require_majority();
  if (!found.has("cursor.firstBatch.0")) {
    fail("table_missing", "the MongoDB database " + database_ + " has no collection stepd_once");
  }
  if (found.text("cursor.firstBatch.0.name") != name_ ||
      found.number("cursor.firstBatch.0.version") != 1) {
    return 0;
  }
  const std::string key = row.part.empty() ? row.execute_key : row.execute_key + " " + row.part;
  return insert_into("stepd_once", {{"_id", key},
                                    {"state", row.state},
                                    {"output", text_or_null(row.output)},
                                    {"job", row.job},
                                    {"call_number", row.call},
                                    {"at_unix_ms", row.at_unix_ms}});
}

inline std::int64_t MongoDb::set_output(const std::string& execute_key,
                                        const std::string& json) const {
  if (!in_transaction()) return 0;
  const std::string filter = detail::text_of({{"_id", execute_key}, {"state", "done"}});
  if (json.empty()) return run(R"({"find":"stepd_once","filter":)" + filter + "}");
  return run(R"({"update":"stepd_once","updates":[{"q":)" + filter + R"(,"u":{"$set":{"output":)" +
             detail::text_of(boost::json::value(json)) + "}}}]}");
}

inline std::int64_t MongoDb::decide_row(const RowDecision& decision) const {
  if (!in_transaction()) return 0;
  const std::string filter = detail::text_of(
      {{"_id", decision.execute_key}, {"state", "undone"}, {"output", decision.pending_output}});
  const std::string fields =
      detail::text_of({{"state", decision.state}, {"output", text_or_null(decision.output)}});
  return run(R"({"update":"stepd_once","updates":[{"q":)" + filter + R"(,"u":{"$set":)" + fields +
             "}}]}");
}

inline std::int64_t MongoDb::insert_into_outbox(const stepd::detail::OutboxRow& row) const {
  detail::MongoReply found;
  read_name_document(found);
  if (found.number("cursor.firstBatch.0.outbox") == 0) {
    fail("table_missing", "the MongoDB database " + database_ +
                              " has no collection stepd_outbox: run the output of stepctl "
                              "database table there");
  }
  // The server replaces an empty timestamp with an ascending one.
  return insert_into("stepd_outbox",
                     {{"_id", row.id},
                      {"number", boost::json::parse(R"({"$timestamp":{"t":0,"i":0}})")},
                      {"tenant", text_or_null(row.tenant)},
                      {"kind", row.kind},
                      {"type", text_or_null(row.type)},
                      {"correlation", text_or_null(row.correlation)},
                      {"content", row.json}});
}

/// MongoDB would create a missing collection, so this read precedes each of stepd's inserts.
inline void MongoDb::read_name_document(detail::MongoReply& reply) const {
  if (!in_transaction()) {
    fail("no_transaction",
         "the session has no open transaction, and the document would be committed alone: start "
         "one");
  }
  execute(R"({"find":"stepd_once","filter":{"_id":"database"}})", reply);
}

inline void MongoDb::require_majority() const {
  const detail::MongoOwned<mongoc_transaction_opt_t> options(
      mongoc_session_opts_get_transaction_opts(session_), &mongoc_transaction_opts_destroy);
  const auto* const concern = mongoc_transaction_opts_get_write_concern(options.get());
  if (concern == nullptr || mongoc_write_concern_get_wmajority(concern) ||
      mongoc_write_concern_get_w(concern) == MONGOC_WRITE_CONCERN_W_DEFAULT) {
    return;
  }
  fail("not_majority",
       "the transaction's write concern is not majority, so a failover could lose it after its job "
       "has run: start it with w = majority");
}

inline void MongoDb::execute(const std::string& command, detail::MongoReply& reply) const {
  const detail::OwnedBson parsed(
      bson_new_from_json(reinterpret_cast<const std::uint8_t*>(command.data()),
                         static_cast<ssize_t>(command.size()), &reply.error),
      &bson_destroy);
  const detail::OwnedBson options(bson_new(), &bson_destroy);
  bson_t* const aligned_options = options.get();  // clang warns about the type without alignment.
  const bool is_done =
      parsed && mongoc_client_session_append(session_, aligned_options, &reply.error) &&
      mongoc_client_command_with_opts(mongoc_client_session_get_client(session_), database_.c_str(),
                                      parsed.get(), nullptr, options.get(), &reply.document,
                                      &reply.error);
  if (!is_done || reply.has("writeErrors") || reply.has("writeConcernError")) throw_failure(reply);
}

inline void MongoDb::throw_failure(const detail::MongoReply& reply) {
  const std::string prefix = reply.has("writeConcernError") ? "writeConcernError."
                             : reply.has("writeErrors")     ? "writeErrors.0."
                                                            : "";
  const std::int64_t code = reply.number((prefix + "code").c_str());
  const std::string said =
      code == 0 ? reply.error.message : reply.text((prefix + "errmsg").c_str());
  if (code == illegal_operation && said.find("replica set") != std::string::npos) {
    fail("no_transactions",
         "this MongoDB is a standalone server, which has no transactions: run it as a replica set "
         "(one member is enough)");
  }
  const Refusal refusal =
      Refusal::own(code == 0 ? "mongodb" : std::to_string(code), "MongoDB: " + said);
  // A check-back that is newer than the transaction's snapshot appears as a write conflict.
  if (code == duplicate || code == write_conflict) throw RowTaken(refusal);
  throw DatabaseFailed(refusal);
}

}  // namespace stepd::client
