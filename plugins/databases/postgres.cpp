#include <libpq-fe.h>
#include <poll.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <climits>
#include <cstdlib>
#include <optional>
#include <set>
#include <utility>

#include "plugins/databases/connection.hpp"
#include "plugins/databases/offset_times.hpp"
#include "plugins/databases/postgres_array.hpp"

namespace databases {
namespace {

using boost::json::value;
using Clock = std::chrono::steady_clock;

struct Free {
  void operator()(PGresult* result) const { PQclear(result); }
  void operator()(PGconn* connection) const { PQfinish(connection); }
  void operator()(PGcancel* request) const { PQfreeCancel(request); }
  void operator()(PGnotify* notice) const { PQfreemem(notice); }
};
using Result = std::unique_ptr<PGresult, Free>;

/// The codes: PostgreSQL's documentation, appendix A.
[[nodiscard]] Trouble trouble_of(std::string_view state) {
  const auto is_one_of = [&](std::initializer_list<std::string_view> starts) {
    for (const std::string_view start : starts) {
      if (state.starts_with(start)) return true;
    }
    return false;
  };
  if (state == "23505") return Trouble::duplicate;
  if (state == "42P01") return Trouble::no_table;
  if (is_one_of({"25006", "42501"})) return Trouble::read_only;
  if (is_one_of({"40002", "55P02", "55P04"})) return Trouble::refused;
  if (is_one_of({"55P03", "40"})) return Trouble::locked;
  if (is_one_of({"08", "25P03", "25P04", "57P"})) return Trouble::lost;
  if (is_one_of({"09", "0A", "0B", "0F", "0L", "0P", "0Z", "20", "21", "22",
                 "23", "24", "25", "26", "27", "2B", "2D", "2F", "34", "38",
                 "39", "3B", "3D", "3F", "42", "44", "54", "P0"})) {
    return Trouble::refused;
  }
  return Trouble::failed;
}

[[nodiscard]] std::string first_line(const char* message) {
  const std::string_view text{message == nullptr ? "" : message};
  return std::string{text.substr(0, text.find('\n'))};
}

[[nodiscard]] SqlError error_of(const PGresult* result) {
  const char* state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
  const char* message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
  // Without a code it is libpq itself that has lost the server.
  if (state == nullptr) return {Trouble::lost, first_line(PQresultErrorMessage(result))};
  // The server reports a wrong number of parameters as 08P01. A connection pooler uses the same
  // code for its own temporary errors, but names no source function.
  const std::string function = first_line(PQresultErrorField(result, PG_DIAG_SOURCE_FUNCTION));
  Trouble trouble = trouble_of(state);
  if (std::string_view{state} == "08P01" && !function.empty()) trouble = Trouble::refused;
  // Wraparound protection stops all writes until a VACUUM, with the code of an exceeded limit.
  if (function == "GetNewTransactionId" || function == "GetNewMultiXactId") {
    trouble = Trouble::failed;
  }
  return {trouble, first_line(message) + " (" + state + ")"};
}

void read_columns(const PGresult* result, const Answer& answer) {
  std::vector<std::string_view> names;
  names.reserve(static_cast<std::size_t>(PQnfields(result)));
  for (int column = 0; column < PQnfields(result); ++column) {
    names.emplace_back(PQfname(result, column));
  }
  if (const auto error = duplicate_column_error(names)) throw SqlError{*error};
  answer.set_columns(names);
}

template <class Number>
[[nodiscard]] value number_in(std::string_view text) {
  Number number{};
  const auto read = std::from_chars(text.data(), text.data() + text.size(), number);
  return read.ec == std::errc{} ? value(number) : value(text);
}

/// The types' numbers: src/include/catalog/pg_type.dat.
[[nodiscard]] value cell_of(const PGresult* row, int column) {
  if (PQgetisnull(row, 0, column) != 0) return nullptr;
  const std::string_view text{PQgetvalue(row, 0, column),
                              static_cast<std::size_t>(PQgetlength(row, 0, column))};
  constexpr Oid boolean = 16, int8 = 20, int2 = 21, int4 = 23, float4 = 700, float8 = 701;
  switch (PQftype(row, column)) {
    case boolean:
      return text == "t";
    case int8:
    case int2:
    case int4:
      return number_in<std::int64_t>(text);
    case float4:
    case float8: {
      const value number = number_in<double>(text);
      return number.is_double() ? databases::cell_of(number.get_double()) : number;
    }
    default:
      return value(text);
  }
}

/// A cancelled wait for the synchronous standby ends in a warning and a successful COMMIT.
void note_local_commit(void* is_local, const PGresult* notice) {
  if (first_line(PQresultErrorField(notice, PG_DIAG_SOURCE_FUNCTION)) == "SyncRepWaitForLSN") {
    *static_cast<bool*>(is_local) = true;
  }
}

/// Finds `timestamp` (1114) or `time` (1083) in the type $1, through any nesting of arrays,
/// domains, composites, ranges and multiranges. The job may have changed the search path. Servers
/// before version 14 lack the column `rngmultitypid`, so it is read through JSON.
constexpr const char* find_local_time_sql = R"(
WITH RECURSIVE part(id) AS (
  SELECT $1::pg_catalog.oid
  UNION
  SELECT pg_catalog.unnest(ARRAY[t.typelem, t.typbasetype]
    || ARRAY(SELECT atttypid FROM pg_catalog.pg_attribute WHERE attrelid = t.typrelid)
    || ARRAY(SELECT rngsubtype FROM pg_catalog.pg_range AS r WHERE t.typtype IN ('r', 'm')
             AND t.oid IN (rngtypid, (pg_catalog.to_json(r) ->> 'rngmultitypid')::pg_catalog.oid)))
  FROM part JOIN pg_catalog.pg_type AS t ON t.oid = part.id)
SELECT id FROM part WHERE id IN (1114, 1083) LIMIT 1)";

/// libpq has no SQLSTATE for a failed connect, so 53300 is recognized by its English texts.
[[nodiscard]] bool is_too_many_connections(std::string_view message) {
  constexpr std::array texts{"too many connections for ", "too many clients already",
                             "remaining connection slots are reserved"};
  return std::ranges::any_of(texts, [&](auto text) { return message.find(text) != message.npos; });
}

class PostgresConnection final : public Connection {
 public:
  PostgresConnection(const Address& address, const Patience& patience) : patience_{patience} {
    const auto password = password_of(address);
    const auto seconds = std::chrono::ceil<std::chrono::seconds>(patience.connect).count();
    const std::string timeout = std::to_string(seconds);
    // What stands before the address can be said otherwise in it, what comes after it cannot; null
    // says nothing. The time-out is for each of its hosts.
    const std::array<const char*, 6> keys{"connect_timeout", "fallback_application_name", "dbname",
                                          "client_encoding", "password"};
    const std::array<const char*, 6> values{timeout.c_str(), "stepd", address.url.c_str(), "UTF8",
                                            password ? password->c_str() : nullptr};
    connection_.reset(PQconnectdbParams(keys.data(), values.data(), 1));
    if (PQstatus(connection_.get()) != CONNECTION_OK) {
      if (is_too_many_connections(message())) throw TooManyConnections{first_line(message())};
      throw SqlError{Trouble::unreachable, first_line(message())};
    }
    PQsetNoticeReceiver(connection_.get(), note_local_commit, &is_commit_local_);
  }

  /// The time-outs end with the transaction, so that a pool of connections in between (pgbouncer)
  /// hands them to nobody else. What is committed is to outlive the server. Results have ISO dates
  /// and every digit of a float, whatever the server's defaults are.
  void begin() override {
    run_alone("BEGIN; SET LOCAL lock_timeout = " + std::to_string(patience_.lock.count()) +
              "; SET LOCAL statement_timeout = " + std::to_string(patience_.answer.count()) +
              "; SET LOCAL DateStyle = ISO; SET LOCAL extra_float_digits = 3"
              "; SET LOCAL client_min_messages = warning"
              "; SELECT set_config('synchronous_commit', 'on', true)"
              " WHERE current_setting('synchronous_commit') = 'off'");
  }
  void begin_read_only() override {
    begin();
    run_alone("SET TRANSACTION READ ONLY");
  }
  void cancel_on(int stop) override { stop_ = stop; }
  void commit() override {
    is_commit_local_ = false;
    const std::string did = run_alone("COMMIT");
    if (is_commit_local_) {
      throw SqlError{Trouble::failed,
                     "the commit was cancelled before the synchronous standby had it"};
    }
    // After an error the server rolls back instead, and says so only here.
    if (did == "COMMIT") return;
    throw SqlError{Trouble::failed, "the transaction was rolled back instead of committed"};
  }
  void roll_back() noexcept override {
    try {
      if (is_usable() && in_transaction()) run_alone("ROLLBACK");
    } catch (const SqlError&) {
      is_broken_ = true;
    }
  }
  [[nodiscard]] bool in_transaction() const override {
    return PQtransactionStatus(connection_.get()) != PQTRANS_IDLE;
  }

  Answer run(const std::string& sql, const std::vector<value>& parameters) override {
    return run_into(sql, parameters, nullptr);
  }
  Answer run_into(const std::string& sql, const std::vector<value>& parameters, RowSink* sink) {
    std::vector<std::optional<std::string>> texts;
    for (const value& one : parameters) {
      texts.push_back(one.is_null() ? std::nullopt : std::optional{text_of(one)});
      // libpq would cut the text at the zero byte.
      const auto& text = texts.back();
      if (!text || text->find('\0') == std::string::npos) continue;
      throw SqlError{Trouble::refused,
                     "the parameter $" + std::to_string(texts.size()) +
                         " contains a zero byte, which PostgreSQL does not allow in text: remove "
                         "it, or pass a bytea in hexadecimal"};
    }
    std::vector<const char*> pointers;
    for (const auto& text : texts) pointers.push_back(text ? text->c_str() : nullptr);
    sent(PQsendQueryParams(connection_.get(), sql.c_str(), static_cast<int>(pointers.size()),
                           nullptr, pointers.data(), nullptr, nullptr, 0));
    // A large answer never lies in memory as a whole.
    PQsetSingleRowMode(connection_.get());
    Answer answer;
    answer.sink = sink;
    bool is_first = true;
    each_result([&](const PGresult* result) {
      if (std::exchange(is_first, false)) read_columns(result, answer);
      if (PQresultStatus(result) == PGRES_SINGLE_TUPLE) return read_row(result, answer);
      if (PQresultStatus(result) == PGRES_EMPTY_QUERY) {
        throw SqlError{Trouble::refused, "this is no statement"};
      }
      const bool reads =
          std::string_view{PQcmdStatus(const_cast<PGresult*>(result))}.starts_with("SELECT");
      const char* changed = PQcmdTuples(const_cast<PGresult*>(result));
      answer.changed = reads ? 0 : std::strtoll(changed, nullptr, 10);
    });
    return answer;
  }

  Answer run_job_statement(const std::string& sql, const std::vector<stepd::JsonText>& parameters,
                           RowSink* sink) override {
    std::vector<value> scalars;
    for (const stepd::JsonText& parameter : parameters) {
      scalars.push_back(scalar_of(parameter));
      if (scalars.back().is_double()) scalars.back() = value(parameter.text());
    }
    const std::vector<Oid> types = parameter_types(sql, parameters);
    for (std::size_t at = 0; at < types.size(); ++at) {
      if (const auto array = as_array(parameters[at], types[at])) scalars[at] = value(*array);
    }
    std::string warning = offset_warning(parameters, types);
    Answer answer = run_into(sql, scalars, sink);
    answer.warning = std::move(warning);
    return answer;
  }
  std::int64_t copy_in(const std::string& sql,
                       const std::function<void(std::string&)>& fill) override {
    sent(PQsendQueryParams(connection_.get(), sql.c_str(), 0, nullptr, nullptr, nullptr, nullptr,
                           0));
    is_broken_ = true;  // This holds until the last result is read.
    const Result first = next_result();
    if (PQresultStatus(first.get()) == PGRES_FATAL_ERROR) throw error_of(first.get());
    if (PQresultStatus(first.get()) != PGRES_COPY_IN) {
      throw SqlError{Trouble::refused, "a statement with a file must be COPY ... FROM STDIN"};
    }
    PQsetnonblocking(connection_.get(), 1);
    std::string data;
    for (fill(data); !data.empty(); data.clear(), fill(data)) {
      flush_copy(PQputCopyData(connection_.get(), data.data(), static_cast<int>(data.size())));
    }
    flush_copy(PQputCopyEnd(connection_.get(), nullptr));
    PQsetnonblocking(connection_.get(), 0);
    const Result last = next_result();
    each_result([](const PGresult*) {});
    if (PQresultStatus(last.get()) == PGRES_COMMAND_OK) {
      return std::strtoll(PQcmdTuples(last.get()), nullptr, 10);
    }
    const char* context = PQresultErrorField(last.get(), PG_DIAG_CONTEXT);
    throw CopyError{error_of(last.get()), context == nullptr ? "" : context};
  }
  /// Deferred triggers run first, while the job's role and search path still apply.
  [[nodiscard]] bool finish_job_statements() override {
    run_alone(
        "SET CONSTRAINTS ALL IMMEDIATE; SET LOCAL SESSION AUTHORIZATION DEFAULT; "
        "SET LOCAL role TO DEFAULT; SET LOCAL search_path TO DEFAULT; "
        "SET LOCAL client_min_messages = warning");
    return true;
  }

  void wait_for_notice(std::chrono::milliseconds span, int stop) override {
    const auto until = Clock::now() + span;
    while (!has_notice() && can_read(until, stop) == Readable::server) {
      if (PQconsumeInput(connection_.get()) != 0) continue;
      is_broken_ = true;
      throw SqlError{Trouble::lost, first_line(message())};
    }
  }

  void reset() override {
    stop_ = -1;
    run_alone("DISCARD ALL");
  }
  [[nodiscard]] bool is_usable() const override {
    return !is_broken_ && PQstatus(connection_.get()) == CONNECTION_OK;
  }
  /// The reported settings (PostgreSQL 14 and later) also cover a connection that only reads.
  [[nodiscard]] bool is_read_only() const override {
    const auto is_on = [this](const char* setting) {
      const char* reported = PQparameterStatus(connection_.get(), setting);
      return reported != nullptr && std::string_view{reported} == "on";
    };
    return was_denied_ || is_on("in_hot_standby") || is_on("default_transaction_read_only");
  }
  [[nodiscard]] std::string server() const override {
    const char* version = PQparameterStatus(connection_.get(), "server_version");
    const std::string_view text{version == nullptr ? "" : version};
    return "PostgreSQL " + std::string{text.substr(0, text.find(' '))};
  }

 private:
  [[nodiscard]] static bool is_list(const stepd::JsonText& parameter) {
    return parameter.text().starts_with('[');
  }

  /// Asks the server for the parameters' types, but only if one is a list or has an offset to lose.
  /// That is safe behind a pooler, because the statement is unnamed and the transaction is open. It
  /// must happen before the statement runs, which may change what its names refer to.
  [[nodiscard]] std::vector<Oid> parameter_types(const std::string& sql,
                                                 const std::vector<stepd::JsonText>& parameters) {
    if (std::ranges::none_of(parameters, is_list) &&
        std::ranges::none_of(parameters, has_nonzero_offset)) {
      return {};
    }
    sent(PQsendPrepare(connection_.get(), "", sql.c_str(), 0, nullptr));
    each_result([](const PGresult*) {});
    sent(PQsendDescribePrepared(connection_.get(), ""));
    std::vector<Oid> types;
    each_result([&](const PGresult* described) {
      const int count = std::min(PQnparams(described), static_cast<int>(parameters.size()));
      for (int at = 0; at < count; ++at) types.push_back(PQparamtype(described, at));
    });
    return types;
  }

  /// A list becomes an array where the statement expects one, and stays JSON elsewhere.
  [[nodiscard]] std::optional<std::string> as_array(const stepd::JsonText& parameter, Oid type) {
    constexpr Oid json = 114;
    constexpr Oid jsonb = 3802;
    if (!is_list(parameter) || type == json || type == jsonb) return std::nullopt;
    const Answer named =
        run("SELECT pg_catalog.format_type($1, NULL) AS name", std::vector<value>(1, value(type)));
    return postgres_array(parameter, text_in(named.rows.at(0), "name"));
  }

  /// Throws SqlError if an offset would certainly be lost.
  [[nodiscard]] std::string offset_warning(const std::vector<stepd::JsonText>& parameters,
                                           const std::vector<Oid>& all_types) {
    std::set<Oid> types;
    for (std::size_t at = 0; at < all_types.size(); ++at) {
      if (has_nonzero_offset(parameters[at])) types.insert(all_types[at]);
    }
    constexpr Oid timestamp = 1114;
    constexpr Oid time_of_day = 1083;
    if (types.contains(timestamp)) {
      throw SqlError{Trouble::refused,
                     "the server ignores the offset of a timestamp parameter: cast it with "
                     "::timestamptz for the instant, or ::text::timestamp for the local time"};
    }
    if (types.contains(time_of_day)) {
      throw SqlError{Trouble::refused,
                     "the server ignores the offset of a time parameter: cast it with ::timetz "
                     "to keep the offset, or ::text::time for the local time"};
    }
    if (std::ranges::none_of(types, [this](Oid type) { return may_contain_local_time(type); }))
      return {};
    return "a parameter may have lost an offset, because the server ignores the offset of a "
           "timestamp or time inside an array, range, domain or composite; use timestamptz for "
           "the instant, or cast the parameter with ::text first for the local time";
  }

  /// A role that may not read the catalogue must still be able to run its statement.
  [[nodiscard]] bool may_contain_local_time(Oid type) {
    // Types below this number are those of pg_type.dat, which are the same on every server.
    constexpr Oid first_generated = 10000;
    if (type < first_generated) {
      // These are timestamp[], time[], tsrange, tsrange[], tsmultirange and tsmultirange[].
      return type == 1115 || type == 1183 || type == 3908 || type == 3909 || type == 4533 ||
             type == 6152;
    }
    const bool was_denied = was_denied_;
    run_alone("SAVEPOINT stepd_types");
    try {
      const bool contains =
          !run(find_local_time_sql, std::vector<value>(1, value(type))).rows.empty();
      run_alone("RELEASE stepd_types");
      return contains;
    } catch (const SqlError& error) {
      if (error.trouble() != Trouble::read_only && error.trouble() != Trouble::refused) throw;
      run_alone("ROLLBACK TO stepd_types; RELEASE stepd_types");
      was_denied_ = was_denied;
      return true;
    }
  }

  static void read_row(const PGresult* row, Answer& answer) {
    answer.begin_row();
    for (int column = 0; column < PQnfields(row); ++column) {
      answer.add(PQfname(row, column), cell_of(row, column));
    }
  }

  [[nodiscard]] const char* message() const { return PQerrorMessage(connection_.get()); }

  enum class Readable : std::uint8_t { nothing, server, stop };
  /// What says something before the time is up; `stop` may be -1.
  [[nodiscard]] Readable can_read(Clock::time_point until, int stop = -1) const {
    std::array<pollfd, 2> ends{{{PQsocket(connection_.get()), POLLIN, 0}, {stop, POLLIN, 0}}};
    while (true) {
      const auto left = std::chrono::ceil<std::chrono::milliseconds>(until - Clock::now()).count();
      const int ready = left <= 0 ? 0 : ::poll(ends.data(), ends.size(), static_cast<int>(left));
      if (ready < 0 && errno == EINTR) continue;
      if (ready <= 0) return Readable::nothing;
      return ends[1].revents != 0 ? Readable::stop : Readable::server;
    }
  }
  [[nodiscard]] bool has_notice() {
    const std::unique_ptr<PGnotify, Free> notice{PQnotifies(connection_.get())};
    return notice != nullptr;
  }

  void sent(int result) {
    if (result == 1) return;
    throw SqlError{is_usable() ? Trouble::refused : Trouble::lost, first_line(message())};
  }

  /// Sends what libpq has queued. It also reads, because a server that cannot send its notices
  /// stops taking data.
  void flush_copy(int queued) {
    int result = queued == 1 ? PQflush(connection_.get()) : -1;
    while (result == 1) {
      pollfd server{PQsocket(connection_.get()), POLLIN | POLLOUT, 0};
      const auto wait = std::min<std::int64_t>(patience_.answer.count() + 1'000, INT_MAX);
      if (::poll(&server, 1, static_cast<int>(wait)) == 0) {
        throw SqlError{Trouble::lost, "the server has stopped taking the file"};
      }
      result = PQconsumeInput(connection_.get()) == 0 ? -1 : PQflush(connection_.get());
    }
    if (result != 0) throw SqlError{Trouble::lost, first_line(message())};
  }

  /// Each statement's last result has its status. A server that says nothing has lost the
  /// connection, though it may have done what it was asked.
  template <class Visit>
  void each_result(Visit visit) {
    is_broken_ = true;  // until everything is read
    Result error;
    while (Result result = next_result()) {
      switch (PQresultStatus(result.get())) {
        case PGRES_SINGLE_TUPLE:
        case PGRES_TUPLES_OK:
        case PGRES_COMMAND_OK:
        case PGRES_EMPTY_QUERY:
          visit(result.get());
          break;
        case PGRES_FATAL_ERROR:
          error = std::move(result);
          break;
        default:
          throw SqlError{Trouble::refused,
                         "COPY FROM STDIN needs a file beside sql; instead of COPY TO "
                         "STDOUT, give a query a file"};
      }
    }
    is_broken_ = false;
    if (!error) return;
    const SqlError failure = error_of(error.get());
    was_denied_ = was_denied_ || failure.trouble() == Trouble::read_only;
    throw SqlError{failure};
  }
  [[nodiscard]] Result next_result() {
    // The server's own time-out comes first.
    const auto until = Clock::now() + patience_.answer + std::chrono::seconds{1};
    while (PQisBusy(connection_.get()) != 0) {
      const Readable readable = can_read(until, stop_);
      if (readable == Readable::stop) cancel_statement();
      if (readable != Readable::server) {
        throw SqlError{Trouble::lost, "the server has stopped answering"};
      }
      if (PQconsumeInput(connection_.get()) == 0) {
        throw SqlError{Trouble::lost, first_line(message())};
      }
    }
    return Result{PQgetResult(connection_.get())};
  }

  /// The server does not notice a closed connection while a statement runs.
  [[noreturn]] void cancel_statement() const {
    const std::unique_ptr<PGcancel, Free> request{PQgetCancel(connection_.get())};
    std::array<char, 256> error{};
    PQcancel(request.get(), error.data(), static_cast<int>(error.size()));
    throw SqlError{Trouble::lost, "the statement was cancelled"};
  }

  /// What the last of the statements did: "COMMIT".
  std::string run_alone(const std::string& sql) {
    sent(PQsendQuery(connection_.get(), sql.c_str()));
    std::string did;
    each_result([&](const PGresult* result) { did = PQcmdStatus(const_cast<PGresult*>(result)); });
    return did;
  }

  std::unique_ptr<PGconn, Free> connection_;
  Patience patience_;
  int stop_ = -1;
  bool is_broken_ = false;
  bool is_commit_local_ = false;
  bool was_denied_ = false;  // a write
};

[[nodiscard]] std::unique_ptr<Connection> open(const Address& address, const Patience& patience) {
  // Without one libpq would turn to the server of its surroundings.
  if (!address.url.starts_with("postgresql://") && !address.url.starts_with("postgres://")) {
    throw SqlError{Trouble::unreachable,
                   "it has no address: name one in the configuration (url), as in "
                   "postgresql://user@host/database"};
  }
  return std::make_unique<PostgresConnection>(address, patience);
}

}  // namespace

const Driver postgres{"postgres", stepd::SqlDialect::postgres, true, &open, true};

}  // namespace databases
