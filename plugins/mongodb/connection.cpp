#include "plugins/mongodb/connection.hpp"

#include <mongoc/mongoc.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <string>
#include <string_view>

#include "plugins/mongodb/bson.hpp"
#include "plugins/mongodb/errors.hpp"

namespace mongodb {
namespace {

using databases::Address;
using databases::Answer;
using databases::Patience;
using databases::SqlError;
using databases::Trouble;

template <class Handle, auto destroy>
using Owned = std::unique_ptr<Handle, Destroy<destroy>>;
using Uri = Owned<mongoc_uri_t, &mongoc_uri_destroy>;

[[nodiscard]] std::int32_t milliseconds_of(std::chrono::milliseconds time) {
  return static_cast<std::int32_t>(time.count());
}

/// Quotes nothing of the URL, which may hold a password.
[[noreturn]] void refuse_url(const std::string& fact) {
  throw SqlError{Trouble::unreachable,
                 "its url " + fact +
                     ": write it as mongodb://user@host:port/database?option=value, with special "
                     "characters percent-encoded (@ as %40, / as %2F)"};
}

[[nodiscard]] bool is_known_option(const std::string& option) {
  const char* const name = option.c_str();
  if (mongoc_uri_option_is_bool(name) || mongoc_uri_option_is_int32(name) ||
      mongoc_uri_option_is_int64(name) || mongoc_uri_option_is_utf8(name)) {
    return true;
  }
  constexpr auto others = std::to_array<const char*>(
      {MONGOC_URI_AUTHMECHANISM, MONGOC_URI_AUTHMECHANISMPROPERTIES, MONGOC_URI_AUTHSOURCE,
       MONGOC_URI_COMPRESSORS, MONGOC_URI_GSSAPISERVICENAME, MONGOC_URI_READCONCERNLEVEL,
       MONGOC_URI_READPREFERENCE, MONGOC_URI_READPREFERENCETAGS, MONGOC_URI_W,
       // These tune other drivers that may share the URL, and are safe to ignore.
       "maxConnecting", "maxIdleTimeMS", "maxLifeTimeMS", "minPoolSize", "serverMonitoringMode",
       "timeoutMS", "slaveOk", "uuidRepresentation", "waitQueueMultiple", "wtimeout"});
  return std::ranges::any_of(
      others, [name](const char* other) { return bson_strcasecmp(name, other) == 0; });
}

/// libmongoc ignores an unknown option, so `tsl=true` would connect without TLS.
void require_known_options(std::string_view url) {
  for (std::size_t at = url.find('?'); at != url.npos; at = url.find('&', at + 1)) {
    const std::string_view rest = url.substr(at + 1);
    const std::string name{rest.substr(0, rest.find_first_of("=&"))};
    if (name.empty() || is_known_option(name)) continue;
    throw SqlError{Trouble::unreachable,
                   "its url has the unknown option " + name + ": correct or remove it"};
  }
}

[[nodiscard]] Uri parsed_url(const std::string& url) {
  // A password with / or ? would otherwise be taken for a host, and appear in error messages.
  const std::size_t hosts_end = url.find_first_of("/?", url.find("://") + 3);
  if (url.find('@', hosts_end) != url.npos) refuse_url("is not valid");
  Uri uri{mongoc_uri_new_with_error(url.c_str(), nullptr)};
  if (!uri) refuse_url("is not valid");
  if (mongoc_uri_get_database(uri.get()) == nullptr) refuse_url("names no database");
  require_known_options(url);
  return uri;
}

[[nodiscard]] Uri uri_of(const Address& address, const Patience& patience) {
  Uri uri = parsed_url(address.url);
  const auto password = databases::password_of(address);
  if (password && !mongoc_uri_set_password(uri.get(), password->c_str())) {
    throw SqlError{Trouble::unreachable, "its password is not valid UTF-8"};
  }
  const std::int32_t connect = milliseconds_of(patience.connect);
  mongoc_uri_set_option_as_int32(uri.get(), MONGOC_URI_CONNECTTIMEOUTMS, connect);
  mongoc_uri_set_option_as_int32(uri.get(), MONGOC_URI_SERVERSELECTIONTIMEOUTMS, connect);
  // The server's own time-out comes first.
  mongoc_uri_set_option_as_int32(uri.get(), MONGOC_URI_SOCKETTIMEOUTMS,
                                 milliseconds_of(patience.answer) + 1'000);
  return uri;
}

/// libmongoc initializes a reply in each call that is given one.
struct Reply {
  Reply() = default;
  Reply(const Reply&) = delete;
  Reply& operator=(const Reply&) = delete;
  ~Reply() { bson_destroy(&document); }

  bson_t document = BSON_INITIALIZER;
};

void add_row(Answer& answer, const bson_iter_t& document) {
  bson_iter_t field;
  if (!BSON_ITER_HOLDS_DOCUMENT(&document) || !bson_iter_recurse(&document, &field)) return;
  answer.begin_row();
  while (bson_iter_next(&field)) answer.add(bson_iter_key(&field), json_of(field));
}

[[nodiscard]] Answer answer_in(const bson_t& reply) {
  Answer answer;
  answer.changed = number_at(reply, "n") + number_at(reply, "lastErrorObject.n");
  if (const auto modified = field_at(reply, "value")) add_row(answer, modified->position);
  const auto batch = field_at(reply, "cursor.firstBatch");
  bson_iter_t document;
  if (!batch || !bson_iter_recurse(&batch->position, &document)) return answer;
  answer.require_room(reply.len);
  while (bson_iter_next(&document)) add_row(answer, document);
  if (number_at(reply, "cursor.id") == 0) return answer;
  throw SqlError{Trouble::refused, "its result does not fit in one reply: ask for less"};
}

/// The command with a time limit, and with a first batch that holds all of an allowed result.
[[nodiscard]] Bson completed(const Bson& given, const Patience& patience) {
  Bson command{bson_new()};
  bson_copy_to_excluding_noinit(given.get(), command.get(), "batchSize", "cursor", "singleBatch",
                                nullptr);
  const std::string batch = "{\"batchSize\":" + std::to_string(Answer::rows_max + 1) + "}";
  if (bson_has_field(given.get(), "find")) bson_concat(command.get(), bson_of(batch).get());
  if (bson_has_field(given.get(), "aggregate")) {
    bson_append_document(command.get(), "cursor", -1, bson_of(batch).get());
  }
  if (!bson_has_field(given.get(), "maxTimeMS")) {
    bson_append_int32(command.get(), "maxTimeMS", -1, milliseconds_of(patience.answer));
  }
  return command;
}

class MongoConnection final : public databases::Connection {
 public:
  MongoConnection(const Address& address, const Patience& patience) : patience_{patience} {
    const Uri uri = uri_of(address, patience);
    database_ = mongoc_uri_get_database(uri.get());
    bson_error_t error{};
    client_.reset(mongoc_client_new_from_uri_with_error(uri.get(), &error));
    if (!client_) throw SqlError{Trouble::unreachable, error.message};
    mongoc_client_set_error_api(client_.get(), MONGOC_ERROR_API_VERSION_2);
    require_transactions();
    Reply build;
    greet(R"({"buildInfo":1})", build);
    version_ = string_at(build.document, "version");
    start_session();
  }

  void begin() override {
    const Owned<mongoc_read_concern_t, &mongoc_read_concern_destroy> reads{
        mongoc_read_concern_new()};
    mongoc_read_concern_set_level(reads.get(), MONGOC_READ_CONCERN_LEVEL_SNAPSHOT);
    const Owned<mongoc_write_concern_t, &mongoc_write_concern_destroy> writes{
        mongoc_write_concern_new()};
    mongoc_write_concern_set_wmajority(writes.get(), milliseconds_of(patience_.answer));
    const Owned<mongoc_read_prefs_t, &mongoc_read_prefs_destroy> primary{
        mongoc_read_prefs_new(MONGOC_READ_PRIMARY)};
    const Owned<mongoc_transaction_opt_t, &mongoc_transaction_opts_destroy> options{
        mongoc_transaction_opts_new()};
    mongoc_transaction_opts_set_read_concern(options.get(), reads.get());
    mongoc_transaction_opts_set_write_concern(options.get(), writes.get());
    mongoc_transaction_opts_set_read_prefs(options.get(), primary.get());
    bson_error_t error{};
    check(Reply{}, mongoc_client_session_start_transaction(session_.get(), options.get(), &error),
          error);
  }
  void begin_reading() override {}

  void commit() override {
    Reply reply;
    bson_error_t error{};
    const bool is_done =
        mongoc_client_session_commit_transaction(session_.get(), &reply.document, &error);
    try {
      check(reply, is_done, error);
    } catch (const SqlError& failure) {
      // A failed commit may still take effect, so it is never a refusal.
      const bool is_permanent =
          failure.trouble() == Trouble::refused || failure.trouble() == Trouble::duplicate;
      throw SqlError{is_permanent ? Trouble::failed : failure.trouble(), failure.what()};
    }
  }
  void roll_back() noexcept override {
    if (in_transaction()) mongoc_client_session_abort_transaction(session_.get(), nullptr);
  }
  [[nodiscard]] bool in_transaction() const override {
    return mongoc_client_session_in_transaction(session_.get());
  }

  Answer run(const std::string& text, const std::vector<boost::json::value>&) override {
    const Bson command = completed(bson_of(text), patience_);
    Reply reply;
    bson_error_t error{};
    const bool is_done =
        mongoc_client_command_with_opts(client_.get(), database_.c_str(), command.get(), nullptr,
                                        in_session_.get(), &reply.document, &error);
    check(reply, is_done, error);
    return answer_in(reply.document);
  }

  void reset() override {}
  [[nodiscard]] bool is_usable() const override { return !is_broken_; }
  [[nodiscard]] bool is_read_only() const override { return was_denied_; }
  [[nodiscard]] std::string server() const override { return "MongoDB " + version_; }

 private:
  void greet(std::string_view command, Reply& reply) {
    bson_error_t error{};
    if (mongoc_client_command_simple(client_.get(), "admin", bson_of(command).get(), nullptr,
                                     &reply.document, &error)) {
      return;
    }
    throw SqlError{Trouble::unreachable, error.message};
  }

  void require_transactions() {
    Reply hello;
    greet(R"({"hello":1})", hello);
    if (field_at(hello.document, "setName") || string_at(hello.document, "msg") == "isdbgrid")
      return;
    throw SqlError{Trouble::no_transactions,
                   field_at(hello.document, "isreplicaset")
                       ? "its replica set is not initiated: run rs.initiate() there"
                       : "it is a standalone MongoDB server: run it as a replica set (one member "
                         "is enough)"};
  }

  void start_session() {
    const Owned<mongoc_session_opt_t, &mongoc_session_opts_destroy> options{
        mongoc_session_opts_new()};
    // With it, libmongoc would add a read concern to commands that have their own.
    mongoc_session_opts_set_causal_consistency(options.get(), false);
    bson_error_t error{};
    session_.reset(mongoc_client_start_session(client_.get(), options.get(), &error));
    if (session_ && mongoc_client_session_append(session_.get(), in_session_.get(), &error)) return;
    throw SqlError{Trouble::unreachable, error.message};
  }

  void check(const Reply& reply, bool is_done, const bson_error_t& error) {
    const auto failure = error_in(reply.document, is_done ? nullptr : &error, in_transaction());
    if (!failure) return;
    const Trouble trouble = failure->trouble();
    is_broken_ = is_broken_ || trouble == Trouble::lost || trouble == Trouble::unreachable ||
                 mongoc_client_session_get_dirty(session_.get());
    was_denied_ = was_denied_ || trouble == Trouble::read_only;
    throw SqlError{*failure};
  }

  Patience patience_;
  std::string database_;
  std::string version_;
  Owned<mongoc_client_t, &mongoc_client_destroy> client_;
  Owned<mongoc_client_session_t, &mongoc_client_session_destroy> session_;
  Bson in_session_{bson_new()};  // the options that run a command in `session_`
  bool is_broken_ = false;
  bool was_denied_ = false;  // a write
};

[[nodiscard]] std::unique_ptr<databases::Connection> connect(const Address& address,
                                                             const Patience& patience) {
  return std::make_unique<MongoConnection>(address, patience);
}

}  // namespace

const databases::Driver driver{.plugin = "mongodb", .keeps_connections = true, .open = &connect};

void start_library() {
  mongoc_init();
  mongoc_log_set_handler(nullptr, nullptr);
  // libmongoc keeps counters in this shared memory, which a killed process would leave behind.
  shm_unlink(("/mongoc-" + std::to_string(getpid())).c_str());
}

}  // namespace mongodb
