#include <mysql.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <deque>

#include "plugins/databases/connection.hpp"
#include "plugins/databases/keywords.hpp"
#include "plugins/databases/mariadb_errors.hpp"
#include "plugins/databases/mariadb_library.hpp"
#include "plugins/databases/mariadb_url.hpp"
#include "plugins/databases/offset_times.hpp"

namespace databases {
namespace {

using boost::json::value;

/// Whether a JSON number is a DECIMAL literal that both MariaDB and MySQL hold exactly.
[[nodiscard]] bool fits_decimal(std::string_view number) {
  if (number.find_first_of("eE") != number.npos) return false;
  if (number.starts_with('-')) number.remove_prefix(1);
  const std::size_t point = number.find('.');
  if (point == number.npos) return number.size() <= 65;
  return number.size() - 1 <= 65 && number.size() - point - 1 <= 30;
}

/// The double with the float's shortest decimal form: 514.14 rather than 514.1400146484375.
[[nodiscard]] double widened(float number) {
  std::array<char, 32> text{};
  const auto written =
      std::to_chars(text.data(), text.data() + text.size(), number, std::chars_format::scientific);
  double wide = number;
  std::from_chars(text.data(), written.ptr, wide);
  return wide;
}

/// Such a statement cannot commit, or change the current database or role, even in a trigger.
[[nodiscard]] bool is_plain_dml(const std::string& sql) {
  constexpr std::array<std::string_view, 6> verbs{"SELECT", "INSERT",  "UPDATE",
                                                  "DELETE", "REPLACE", "WITH"};
  return std::ranges::count(verbs, leading_keywords(stepd::SqlDialect::mariadb, sql)[0]) != 0;
}

[[nodiscard]] ServerKind kind_of(MYSQL* connection) {
  // mariadb_connection reads the server's version, which is null after a failed connect.
  const bool is_mysql =
      mysql_get_server_info(connection) != nullptr && mariadb_connection(connection) == 0;
  return is_mysql ? ServerKind::mysql : ServerKind::mariadb;
}

[[nodiscard]] SqlError last_error(MYSQL* connection) {
  return mariadb_error(kind_of(connection), mysql_errno(connection), mysql_sqlstate(connection),
                       mysql_error(connection));
}

/// A parameter, or a column's value, where the library reads and writes it.
struct Place {
  std::int64_t number = 0;
  double fraction = 0;
  float single = 0;
  std::string text{};
  unsigned long length = 0;
  my_bool is_null = 0;
};

class Statement {
 public:
  Statement(MYSQL* connection, const std::string& sql)
      : connection_{connection}, statement_{mysql_stmt_init(connection)} {
    if (!statement_) throw std::bad_alloc{};
    check(mysql_stmt_prepare(statement_.get(), sql.data(), sql.size()));
  }
  ~Statement() {
    // To close it would read the rest first, however long that is.
    if (is_reading_) mariadb_cancel(connection_);
  }
  Statement(const Statement&) = delete;
  Statement& operator=(const Statement&) = delete;

  template <class Parameter>
  void execute(const std::vector<Parameter>& parameters) {
    const auto wanted = mysql_stmt_param_count(statement_.get());
    if (parameters.size() != wanted) {
      throw SqlError{Trouble::refused, "it has " + std::to_string(wanted) + " parameters, and " +
                                           std::to_string(parameters.size()) + " are given"};
    }
    for (const Parameter& parameter : parameters) bind(parameter);
    if (wanted != 0) check(mysql_stmt_bind_param(statement_.get(), bound_.data()));
    check(mysql_stmt_execute(statement_.get()));
  }

  /// Reads every result. A CALL has several, and the procedure's error can follow its rows.
  Answer answer(RowSink* sink) {
    Answer answer;
    answer.sink = sink;
    read_result(answer);
    while (mysql_stmt_more_results(statement_.get()) != 0) {
      check(mysql_stmt_next_result(statement_.get()));
      read_result(answer);
    }
    if (duplicate_column_) throw SqlError{*duplicate_column_};
    return answer;
  }

 private:
  void read_result(Answer& answer) {
    if (mysql_stmt_field_count(statement_.get()) == 0) {
      answer.changed = static_cast<std::int64_t>(mysql_stmt_affected_rows(statement_.get()));
      return;
    }
    const std::unique_ptr<MYSQL_RES, Free> columns{mysql_stmt_result_metadata(statement_.get())};
    const MYSQL_FIELD* fields = mysql_fetch_fields(columns.get());
    bound_.clear();
    places_.clear();
    std::vector<std::string_view> names;
    for (unsigned int at = 0; at < mysql_num_fields(columns.get()); ++at) {
      bind(fields[at]);
      names.emplace_back(fields[at].name);
    }
    if (!duplicate_column_) duplicate_column_ = duplicate_column_error(names);
    answer.set_columns(names);
    check(mysql_stmt_bind_result(statement_.get(), bound_.data()));
    while (true) {
      const int fetched = mysql_stmt_fetch(statement_.get());
      is_reading_ = fetched != MYSQL_NO_DATA && fetched != 1;
      if (fetched == MYSQL_NO_DATA) return;
      if (fetched == 1) throw_error();
      answer.begin_row();
      for (unsigned int at = 0; at < bound_.size(); ++at) answer.add(names[at], cell(at, answer));
    }
  }

  struct Free {
    void operator()(MYSQL_STMT* statement) const { mysql_stmt_close(statement); }
    void operator()(MYSQL_RES* result) const { mysql_free_result(result); }
  };

  [[noreturn]] void throw_error() {
    // The library records an error that arrives between the rows only on the connection.
    if (mysql_stmt_errno(statement_.get()) == 0) throw last_error(connection_);
    throw mariadb_error(kind_of(connection_), mysql_stmt_errno(statement_.get()),
                        mysql_stmt_sqlstate(statement_.get()), mysql_stmt_error(statement_.get()));
  }
  template <class Result>
  void check(Result result) {
    if (result != 0) throw_error();
  }

  void bind(const stepd::JsonText& parameter) {
    const value scalar = scalar_of(parameter);
    if (scalar.is_number() && !scalar.is_int64() && fits_decimal(parameter.text())) {
      bind(value(parameter.text()));
      bound_.back().buffer_type = MYSQL_TYPE_NEWDECIMAL;
      return;
    }
    if (scalar.is_double()) require_exact_double(parameter);
    bind(scalar);
  }

  void bind(const value& parameter) {
    Place& place = places_.emplace_back();
    MYSQL_BIND& bound = bound_.emplace_back();
    bound.buffer = &place.number;
    bound.buffer_type = MYSQL_TYPE_LONGLONG;
    if (parameter.is_null()) {
      bound.buffer_type = MYSQL_TYPE_NULL;
    } else if (const bool* truth = parameter.if_bool()) {
      place.number = *truth ? 1 : 0;
    } else if (const std::int64_t* number = parameter.if_int64()) {
      place.number = *number;
    } else if (const double* fraction = parameter.if_double()) {
      place.fraction = *fraction;
      bound.buffer_type = MYSQL_TYPE_DOUBLE;
      bound.buffer = &place.fraction;
    } else {
      place.text = text_of(parameter);
      place.length = place.text.size();
      bound.buffer_type = MYSQL_TYPE_STRING;
      bound.buffer = place.text.data();
      bound.buffer_length = place.length;
      bound.length = &place.length;
    }
  }

  void bind(const MYSQL_FIELD& field) {
    Place& place = places_.emplace_back();
    MYSQL_BIND& bound = bound_.emplace_back();
    bound.is_null = &place.is_null;
    bound.length = &place.length;
    switch (field.type) {
      case MYSQL_TYPE_TINY:
      case MYSQL_TYPE_SHORT:
      case MYSQL_TYPE_INT24:
      case MYSQL_TYPE_LONG:
      case MYSQL_TYPE_LONGLONG:
      case MYSQL_TYPE_YEAR:
        bound.buffer_type = MYSQL_TYPE_LONGLONG;
        bound.buffer = &place.number;
        bound.is_unsigned = (field.flags & UNSIGNED_FLAG) != 0;
        break;
      case MYSQL_TYPE_FLOAT:
        bound.buffer_type = MYSQL_TYPE_FLOAT;
        bound.buffer = &place.single;
        break;
      case MYSQL_TYPE_DOUBLE:
        bound.buffer_type = MYSQL_TYPE_DOUBLE;
        bound.buffer = &place.fraction;
        break;
      default:
        // Without a buffer the length alone comes, and the text is fetched by it.
        bound.buffer_type = MYSQL_TYPE_STRING;
    }
  }

  [[nodiscard]] value cell(unsigned int column, const Answer& answer) {
    Place& place = places_[column];
    if (place.is_null != 0) return nullptr;
    MYSQL_BIND& bound = bound_[column];
    if (bound.buffer_type == MYSQL_TYPE_FLOAT) return cell_of(widened(place.single));
    if (bound.buffer_type == MYSQL_TYPE_DOUBLE) return cell_of(place.fraction);
    if (bound.buffer_type == MYSQL_TYPE_LONGLONG) {
      if (bound.is_unsigned != 0) return static_cast<std::uint64_t>(place.number);
      return place.number;
    }
    answer.require_room(place.length);
    place.text.resize(place.length);
    MYSQL_BIND whole{};
    whole.buffer_type = MYSQL_TYPE_STRING;
    whole.buffer = place.text.data();
    whole.buffer_length = place.length;
    if (place.length != 0) check(mysql_stmt_fetch_column(statement_.get(), &whole, column, 0));
    return value(place.text);
  }

  MYSQL* connection_;
  std::unique_ptr<MYSQL_STMT, Free> statement_;
  bool is_reading_ = false;
  std::optional<SqlError> duplicate_column_;  // thrown last, so that the connection stays usable
  std::deque<Place> places_;                  // `bound_` points into them
  std::vector<MYSQL_BIND> bound_;
};

class MariadbConnection final : public Connection {
 public:
  MariadbConnection(const Address& address, const Patience& patience) : patience_{patience} {
    start_mariadb_library();
    connection_.reset(mysql_init(nullptr));
    if (!connection_) throw std::bad_alloc{};
    use_plugins_beside_library(connection_.get());
    const MariadbUrl url = MariadbUrl::from(address.url);
    const auto password = password_of(address);
    set(MYSQL_OPT_CONNECT_TIMEOUT, seconds(patience.connect));
    // The server's own time-out comes first.
    set(MYSQL_OPT_READ_TIMEOUT, seconds(patience.answer) + 1);
    set(MYSQL_OPT_WRITE_TIMEOUT, seconds(patience.answer) + 1);
    set(MYSQL_OPT_LOCAL_INFILE, 0U);
    mysql_options(connection_.get(), MYSQL_SET_CHARSET_NAME, "utf8mb4");
    if (!url.ssl_ca.empty()) {
      mysql_options(connection_.get(), MYSQL_OPT_SSL_CA, url.ssl_ca.c_str());
      const my_bool yes = 1;
      mysql_options(connection_.get(), MYSQL_OPT_SSL_ENFORCE, &yes);
      mysql_options(connection_.get(), MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &yes);
    }
    const auto said = [](const std::string& text) { return text.empty() ? nullptr : text.c_str(); };
    const std::string& secret = password ? *password : url.password;
    const MYSQL* connected = mysql_real_connect(
        connection_.get(), url.socket.empty() ? said(url.host) : nullptr, said(url.user),
        secret.c_str(), url.database.c_str(), url.port, said(url.socket), CLIENT_FOUND_ROWS);
    if (connected == nullptr) {
      const unsigned int code = mysql_errno(connection_.get());
      if (code == 1040 || code == 1203 || code == 1226) throw TooManyConnections{error().what()};
      throw SqlError{Trouble::unreachable, error().what()};
    }
    database_ = url.database;
    set_up();
  }

  void begin() override { run_alone("START TRANSACTION READ WRITE"); }
  void begin_read_only() override { run_alone("START TRANSACTION READ ONLY"); }
  void commit() override { run_alone("COMMIT"); }
  void roll_back() noexcept override {
    if (is_usable() && in_transaction()) {
      is_broken_ = mysql_query(connection_.get(), "ROLLBACK") != 0;
    }
  }
  [[nodiscard]] bool in_transaction() const override {
    unsigned int status = 0;
    mariadb_get_infov(connection_.get(), MARIADB_CONNECTION_SERVER_STATUS, &status);
    return (status & SERVER_STATUS_IN_TRANS) != 0;
  }

  Answer run(const std::string& sql, const std::vector<value>& parameters) override {
    return run_prepared(sql, parameters);
  }

  Answer run_job_statement(const std::string& sql, const std::vector<stepd::JsonText>& parameters,
                           RowSink* sink) override {
    if (!has_savepoint_ && !is_plain_dml(sql)) {
      if (restore_role_.empty()) restore_role_ = statement_for_current_role();
      // A procedure can commit and start another transaction. Only the savepoint reveals that.
      run_alone("SAVEPOINT stepd_step");
      has_savepoint_ = true;
    }
    // The probe resets ROW_COUNT(), which the next statement may read, so it comes first.
    const auto [sent, ignores_offset] = with_readable_times(sql, parameters);
    Answer answer = run_prepared(sql, sent, sink);
    // The library does not count the warnings that arise while it streams a result's rows.
    const bool may_have_warned =
        mysql_warning_count(connection_.get()) != 0 || mysql_field_count(connection_.get()) != 0;
    if (may_have_warned) refuse_ignored_offsets(offset_times_in(sql, sent));
    if (ignores_offset) {
      answer.warning = "the server ignores the Z of a time parameter; write +00:00 for UTC";
    }
    return answer;
  }
  [[nodiscard]] bool finish_job_statements() override {
    if (!has_savepoint_) return true;
    restore_database_and_role();
    if (release_savepoint()) return true;
    if (error().trouble() != Trouble::refused) throw_noted(error());
    return false;
  }
  [[nodiscard]] bool discard_job_statements() override {
    const bool is_same_transaction = !has_savepoint_ || release_savepoint();
    is_broken_ = mysql_query(connection_.get(), "ROLLBACK") != 0;
    return is_same_transaction && (is_broken_ || has_rolled_back_all());
  }

  void reset() override {
    if (mysql_reset_connection(connection_.get()) != 0) throw error();
    set_up();
    if (!restore_role_.empty()) restore_database_and_role();
    restore_role_.clear();
    has_savepoint_ = false;
  }
  [[nodiscard]] bool is_usable() const override { return !is_broken_; }
  [[nodiscard]] bool is_read_only() const override { return was_denied_; }
  [[nodiscard]] std::string server() const override {
    const std::string_view version{mysql_get_server_info(connection_.get())};
    return (is_mariadb() ? "MariaDB " : "MySQL ") +
           std::string{version.substr(0, version.find('-'))};
  }

 private:
  struct Close {
    void operator()(MYSQL* connection) const { mysql_close(connection); }
  };

  [[nodiscard]] static unsigned int seconds(std::chrono::milliseconds time) {
    return static_cast<unsigned int>(std::chrono::ceil<std::chrono::seconds>(time).count());
  }
  void set(mysql_option option, unsigned int number) {
    mysql_options(connection_.get(), option, &number);
  }
  [[nodiscard]] bool is_mariadb() const { return mariadb_connection(connection_.get()) != 0; }

  [[nodiscard]] SqlError error() const { return last_error(connection_.get()); }
  void run_alone(const std::string& sql) {
    if (mysql_real_query(connection_.get(), sql.data(), sql.size()) != 0) throw_noted(error());
  }
  template <class Parameter>
  Answer run_prepared(const std::string& sql, const std::vector<Parameter>& parameters,
                      RowSink* sink = nullptr) {
    try {
      Statement statement{connection_.get(), sql};
      statement.execute(parameters);
      return statement.answer(sink);
    } catch (const SqlError& failure) {
      throw_noted(failure);
    }
  }
  [[noreturn]] void throw_noted(const SqlError& failure) {
    is_broken_ = is_broken_ || failure.trouble() == Trouble::lost;
    was_denied_ = was_denied_ || failure.trouble() == Trouble::read_only;
    throw SqlError{failure};
  }

  /// The server takes a time whose offset it cannot read for a time in the session's zone, and only
  /// warns. That is the right instant only if the zone has the same offset.
  void refuse_ignored_offsets(const std::vector<OffsetTime>& times) {
    if (times.empty()) return;
    const std::vector<std::string> warnings = truncation_warnings();
    for (const OffsetTime& time : times) {
      if (!is_warned_of(time, warnings) || is_in_session_zone(time)) continue;
      throw SqlError{Trouble::refused,
                     "the server ignores the offset of the time " + time.text +
                         ": pass the time without it, and convert it with CONVERT_TZ(time, "
                         "offset, @@time_zone)"};
    }
  }
  /// MySQL drops the `Z` of a parameter that it compares with a column, and does not warn. For a
  /// TIMESTAMP it gets `+00:00`. Other columns have no zone, and the flag is set instead.
  [[nodiscard]] std::pair<std::vector<stepd::JsonText>, bool> with_readable_times(
      const std::string& sql, std::vector<stepd::JsonText> parameters) {
    const auto times = is_mariadb() ? std::vector<UtcParameter>{} : utc_parameters(sql, parameters);
    if (times.empty() || reads_last_counts(sql)) return {std::move(parameters), !times.empty()};
    if (type_error_of(with_literals(sql, times)).empty()) return {std::move(parameters), false};
    bool is_ignored = false;
    for (const UtcParameter& each : times) {
      if (is_in_session_zone(each.time)) continue;
      const std::string said = type_error_of(with_literals(sql, {&each, 1}));
      const bool is_instant = said.find(" TIMESTAMP") != std::string::npos;
      if (is_instant) parameters[each.index] = with_numeric_offset(each.time);
      is_ignored = is_ignored || (!is_instant && !said.empty());
    }
    return {std::move(parameters), is_ignored};
  }
  /// Preparing runs nothing. Its last error names the type that a bad literal is compared with.
  [[nodiscard]] std::string type_error_of(const std::string& sql) try {
    const Statement prepared{connection_.get(), sql};
    return {};
  } catch (const SqlError& failure) {
    if (failure.trouble() == Trouble::lost || failure.trouble() == Trouble::locked)
      throw_noted(failure);
    const std::vector<std::string> errors = truncation_warnings();
    return errors.empty() ? "" : errors.back();
  }
  struct Warning {
    std::string level;
    std::string code;
    std::string message;
  };
  [[nodiscard]] std::vector<Warning> last_warnings() {
    run_alone("SHOW WARNINGS");  // MySQL cannot prepare it.
    const std::unique_ptr<MYSQL_RES, decltype(&mysql_free_result)> rows{
        mysql_store_result(connection_.get()), &mysql_free_result};
    if (!rows) throw_noted(error());
    std::vector<Warning> warnings;
    while (char* const* row = mysql_fetch_row(rows.get()))
      warnings.push_back({row[0], row[1], row[2]});
    return warnings;
  }
  /// The last statement's warnings about cut values. One that names only a column is empty.
  [[nodiscard]] std::vector<std::string> truncation_warnings() {
    std::vector<std::string> warnings;
    for (const auto& [level, code, message] : last_warnings()) {
      if (code == "1292" || code == "1525") warnings.push_back(message);
      if (code == "1265" && level != "Note") warnings.emplace_back();
    }
    return warnings;
  }
  [[nodiscard]] bool is_in_session_zone(const OffsetTime& time) {
    const Answer offset =
        run("SELECT timestampdiff(MINUTE, convert_tz(?, @@time_zone, '+00:00'), ?) AS minutes",
            {value(time.local), value(time.local)});
    return text_in(offset.rows.at(0), "minutes") == std::to_string(time.offset_minutes);
  }

  /// ROLLBACK warns if it could not undo changes to a non-transactional table. MySQL also warns of
  /// temporary tables that were created or dropped, which end with the session.
  [[nodiscard]] bool has_rolled_back_all() try {
    const auto is_of_temporary_table = [](const Warning& each) {
      return each.code == "1751" || each.code == "1752";
    };
    return mysql_warning_count(connection_.get()) == 0 ||
           std::ranges::all_of(last_warnings(), is_of_temporary_table);
  } catch (const SqlError&) {
    return false;
  }

  [[nodiscard]] bool release_savepoint() {
    has_savepoint_ = false;
    return mysql_query(connection_.get(), "RELEASE SAVEPOINT stepd_step") == 0;
  }
  [[nodiscard]] std::string statement_for_current_role() {
    if (!is_mariadb()) return "SET ROLE DEFAULT";
    const Answer role =
        run("SELECT coalesce(concat('`', replace(current_role(), '`', '``'), '`'), 'NONE') AS name",
            {});
    return "SET ROLE " + text_of(role.rows.at(0).at("name"));
  }
  /// mysql_reset_connection restores neither.
  void restore_database_and_role() {
    run_alone(restore_role_);
    if (mysql_select_db(connection_.get(), database_.c_str()) != 0) throw_noted(error());
  }

  /// A reset returns MySQL to the server's character set, and a server may ignore the handshake's.
  void set_up() {
    const std::string lock = std::to_string(seconds(patience_.lock));
    std::string settings =
        "SET NAMES utf8mb4, SESSION autocommit = 1, innodb_lock_wait_timeout = " + lock +
        ", lock_wait_timeout = " + lock;
    // MySQL can limit only SELECT.
    settings += is_mariadb() ? ", max_statement_time = " + std::to_string(seconds(patience_.answer))
                             : ", max_execution_time = " + std::to_string(patience_.answer.count());
    run_alone(settings);
  }

  std::unique_ptr<MYSQL, Close> connection_;
  Patience patience_;
  std::string database_;
  std::string restore_role_;  // a statement; empty while a job cannot have changed the role
  bool has_savepoint_ = false;
  bool is_broken_ = false;
  bool was_denied_ = false;  // a write
};

[[nodiscard]] std::unique_ptr<Connection> open(const Address& address, const Patience& patience) {
  try {
    return std::make_unique<MariadbConnection>(address, patience);
  } catch (const std::invalid_argument& error) {
    throw SqlError{Trouble::unreachable, error.what()};
  }
}

}  // namespace

const Driver mariadb{"mariadb", stepd::SqlDialect::mariadb, true, &open};

}  // namespace databases
