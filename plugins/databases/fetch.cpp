#include "plugins/databases/fetch.hpp"

#include <algorithm>
#include <array>
#include <stepd/messages.hpp>
#include <stepd/outbox.hpp>
#include <string_view>
#include <type_traits>

#include "base/encoding/base64.hpp"
#include "base/encoding/hexadecimal.hpp"
#include "plugins/databases/answers.hpp"
#include "plugins/databases/outbox_claim.hpp"
#include "plugins/databases/outbox_rows.hpp"
#include "plugins/databases/refused_job.hpp"

namespace databases {
namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;

/// Those of a call hold its thread.
constexpr int listening_max = 2;

/// After a call that has found something, or has waited for a notice itself.
constexpr milliseconds pause_min = 50ms;
constexpr milliseconds pause_max = 5s;

/// What a call leaves for the next one.
struct Fetched {
  std::vector<RowName> rows;  // are published
  std::int64_t pause_ms = 0;  // before the next call
};
BOOST_DESCRIBE_STRUCT(Fetched, (), (rows, pause_ms))

constexpr std::array<std::string_view, 4> job_types{"sqlite.job", "postgres.job", "mariadb.job",
                                                    "mongodb.job"};

/// A job that an application has written, or a row that nobody can make use of. Each plugin has a
/// type of messages for them, and `type` is its index in `job_types`.
template <std::size_t type>
struct Written {
  std::string database;
  std::optional<stepd::JsonText> job;
  std::optional<std::string> problem;
  std::optional<std::string> content;  // of such a row, in base64
  BOOST_DESCRIBE_CLASS(Written, (), (database, job, problem, content), (), ())
};

template <std::size_t type>
constexpr std::string_view stepd_message_type(std::type_identity<Written<type>>) {
  return job_types.at(type);
}

[[nodiscard]] std::string json_in(const OutboxRow& row) {
  const std::size_t first = row.content.find_first_not_of(" \t\r\n");
  if (first != std::string::npos && row.content[first] == '{') return row.content;
  return stepd::once_output(row.content).value_or("");
}

/// Writes bytes beyond ASCII as \xNN. A refusal quotes the row, which need not be UTF-8.
[[nodiscard]] std::string in_ascii(std::string_view text) {
  std::string ascii;
  for (const char letter : text) {
    const auto byte = static_cast<unsigned char>(letter);
    if (byte < 0x80U) {
      ascii += letter;
    } else {
      ascii.append("\\x").append(stepd::text::hexadecimal({&byte, 1}));
    }
  }
  return ascii;
}

/// Publishes the rows of one database.
class Publisher {
 public:
  Publisher(stepd::Context& context, const Driver& driver, const std::string& database)
      : context_{context}, job_type_{std::string{driver.plugin} + ".job"}, database_{database} {}

  /// What cannot be published is told of in a message that nobody can handle: so it is among the
  /// dead letters, and holds up no other row.
  void publish(const OutboxRow& row) {
    std::string problem;
    try {
      const stepd::JsonText json{json_in(row)};
      if (row.kind == "message") return publish(row, row.type, json);
      if (row.kind == "job") {
        return publish(row, job_type_, Written<any>{.database = database_, .job = json});
      }
      problem = "its kind is neither job nor message";
    } catch (const stepd::BadValue&) {
      problem = "its content is no JSON, or more than a row may have";
    } catch (const stepd::Failed& refused) {
      problem = in_ascii(refused.message);
    }
    const bool is_base64 = stepd::once_output(row.content).has_value();
    publish({.label = row.label, .message_id = row.message_id}, job_type_,
            Written<any>{.database = database_,
                         .problem = "the row " + row.label +
                                    " of the table stepd_outbox in the database " + database_ +
                                    " says nothing that could be done: " + problem,
                         .content = is_base64 ? row.content : stepd::text::base64(row.content)});
  }

 private:
  static constexpr std::size_t any = 0;  // they differ in their types alone

  template <class Body>
  void publish(const OutboxRow& row, const std::string& type, const Body& body) {
    context_.publish_as(type, body,
                        {.name = row.label, .correlation = row.correlation, .id = row.message_id});
  }

  stepd::Context& context_;
  std::string job_type_;
  std::string database_;
};

class ListeningPlace {
 public:
  explicit ListeningPlace(std::atomic<int>& taken) : taken_{taken}, number_{++taken} {}
  ~ListeningPlace() { --taken_; }
  ListeningPlace(const ListeningPlace&) = delete;
  ListeningPlace& operator=(const ListeningPlace&) = delete;
  [[nodiscard]] bool is_free() const { return number_ <= listening_max; }

 private:
  std::atomic<int>& taken_;
  int number_;
};

/// One call of the step.
class FetchCall {
 public:
  FetchCall(Databases& databases, stepd::Context& context, Address address,
            std::string installation)
      : databases_{databases},
        context_{context},
        address_{std::move(address)},
        installation_{std::move(installation)},
        tenant_{context.facts().tenant()} {}

  [[noreturn]] void run() {
    const Fetched before = context_.checkpoint<Fetched>().value_or(Fetched{});
    Fetched fetched{.pause_ms = pause_min.count()};
    std::vector<OutboxRow> rows = remove_and_look(before.rows);
    if (rows.empty()) {
      auto noticed = look_after_notice();
      if (!noticed) fetched.pause_ms = longer_than(before.pause_ms);
      rows = std::move(noticed).value_or(std::vector<OutboxRow>{});
    }
    if (!rows.empty() && !address_.outbox) require_claim();
    Publisher publisher{context_, databases_.pool.driver(), address_.name};
    for (const OutboxRow& row : rows) {
      publisher.publish(row);
      fetched.rows.push_back(row.name);
    }
    context_.checkpoint_with_answer(fetched);
    context_.suspend_for(milliseconds{fetched.pause_ms});
  }

 private:
  [[nodiscard]] static std::int64_t longer_than(std::int64_t pause_ms) {
    return std::clamp(pause_ms * 2, pause_min.count(), pause_max.count());
  }

  void require_claim() const {
    Session session = databases_.pool.session(address_);
    if (has_claimed(*databases_.backend, session, installation_)) return;
    throw Complaint{"outbox_taken", "this stepd has lost its claim on the outbox of the database " +
                                        address_.name +
                                        ", as when another one states outbox = true"};
  }

  [[nodiscard]] std::vector<OutboxRow> remove_and_look(const std::vector<RowName>& published) {
    Session session = databases_.pool.session(address_);
    databases_.backend->remove_rows(session, published);
    session.begin_reading();
    auto rows = look(*session);
    session->roll_back();
    return rows;
  }

  /// Nothing: this database notifies nobody, or enough calls wait for theirs.
  [[nodiscard]] std::optional<std::vector<OutboxRow>> look_after_notice() {
    const Driver& driver = databases_.pool.driver();
    const ListeningPlace place{databases_.listening};
    if (!driver.notifies || !place.is_free()) return std::nullopt;
    const auto connection = driver.open(address_, databases_.pool.patience());
    connection->run("LISTEN stepd_outbox");
    // What was written before that has notified nobody.
    auto rows = look(*connection);
    if (!rows.empty()) return rows;
    connection->wait_for_notice(databases_.pool.patience().notice, context_.stop_fd());
    context_.throw_if_stop_requested();
    return look(*connection);
  }

  [[nodiscard]] std::vector<OutboxRow> look(Connection& connection) const {
    return databases_.backend->first_rows(connection, address_, tenant_);
  }

  Databases& databases_;
  stepd::Context& context_;
  Address address_;
  std::string installation_;
  std::string tenant_;
};

template <std::size_t type>
void describe_start(stepd::Plugin& plugin, const std::string& name) {
  const auto start = [name](stepd::Context& context, const Written<type>& written) {
    if (written.problem) throw stepd::Refused{"bad_row", *written.problem};
    if (!written.job) throw stepd::Refused{"no_job", "the message holds no job to start"};
    start_or_park(context, name, *written.job);
  };
  plugin.consumer<Written<type>>(name + ".start", start)
      .title("Start a job that an application has written into its outbox");
}

}  // namespace

void Fetch::execute(stepd::Context& context, const Fetching& asked) {
  const std::int64_t now = context.now().time_since_epoch().count();
  if (asked.until_unix_ms && now >= *asked.until_unix_ms) return;
  try {
    const Address address = address_of(databases_->settings, context, asked.database);
    if (!address.outbox && !(address.may_claim && asked.installation)) throw no_outbox(address);
    FetchCall{*databases_, context, address, asked.installation.value_or("")}.run();
  } catch (const SqlError& error) {
    const Complaint complaint = outbox_complaint(error, asked.database);
    throw stepd::Retry{complaint.code, complaint.message};
  } catch (const Complaint& complaint) {
    throw stepd::Refused{complaint.code, complaint.message};
  }
}

void describe_outbox(stepd::Plugin& plugin, const SharedDatabases& databases) {
  const Driver& driver = databases->pool.driver();
  const std::string prefix{driver.plugin};
  plugin.step<Fetch>(prefix + ".fetch", databases)
      .title("Publish what applications have written into an outbox")
      .description("stepd starts one each day for each outbox that it reads.")
      .retry({.initial = 1s, .max = 10s})
      .timeout(2min);
  describe_mend(plugin, prefix);
  describe_claim(plugin, databases);
  constexpr std::array starts{&describe_start<0>, &describe_start<1>, &describe_start<2>,
                              &describe_start<3>};
  const auto type = std::ranges::find(job_types, prefix + ".job") - job_types.begin();
  starts.at(static_cast<std::size_t>(type))(plugin, prefix);
}

}  // namespace databases
