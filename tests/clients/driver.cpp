/// The C++ application of the shared scenarios; see applications.py.

#include <boost/algorithm/string.hpp>
#include <boost/core/demangle.hpp>
#include <chrono>
#include <functional>
#include <iostream>
#include <memory>
#include <stepd/client/client.hpp>
#include <stepd/client/mariadb.hpp>
#include <stepd/client/mongodb.hpp>
#include <stepd/client/outbox.hpp>
#include <stepd/client/postgres.hpp>
#include <stepd/client/sqlite.hpp>
#include <stepd/client/typed.hpp>
#include <stepd/testing/daemon.hpp>
#include <string>
#include <type_traits>
#include <vector>

struct Greeting {
  std::string name;
  boost::json::value times;
};
BOOST_DESCRIBE_STRUCT(Greeting, (), (name, times))
struct Greeted {
  std::string text;
};
BOOST_DESCRIBE_STRUCT(Greeted, (), (text))

namespace {

namespace json = boost::json;
namespace client = stepd::client;
using client::detail::text_at;

/// The application's own failure.
struct Declined : client::Error {
  Declined() : Error({}) {}
};

/// The client returns an empty optional where the others throw.
struct WaitTimeout : client::Error {
  using Error::Error;
};

void pause_at(std::string_view point, const json::object& command) {
  if (text_at(command, "pause") != point) return;
  std::cout << R"({"paused": true})" << '\n' << std::flush;
  std::string line;
  std::getline(std::cin, line);
}

std::chrono::milliseconds timeout_of(const json::object& command) {
  return std::chrono::milliseconds(
      command.contains("timeout_ms") ? command.at("timeout_ms").as_int64() : 60'000);
}

/// Makes the calls that `made` of applications.py stands for.
json::value with_references(json::value value) {
  if (json::array* items = value.if_array()) {
    for (json::value& item : *items) item = with_references(std::move(item));
  }
  if (!value.is_object()) return value;
  for (auto& field : value.get_object()) {
    field.value() = with_references(std::move(field.value()));
    if (!field.key().ends_with("()")) continue;
    const json::array& given = field.value().as_array();
    if (field.key() == "literal()") return client::literal(given[0]);
    const std::string_view first = given[0].as_string();
    if (field.key() == "secret()") return client::secret(first);
    if (field.key() == "cel()") return client::cel(first);
    if (field.key() == "text()") return client::text(first);
    return given.size() == 1 ? client::ref(first) : client::ref(first, given[1]);
  }
  return value;
}

client::Job job_of(const json::object& command) {
  client::Job job(with_references(command.at("job")).as_object());
  if (const json::value* source = command.if_contains("idempotency")) {
    job.idempotency(source->as_string());
  }
  return job;
}

std::vector<std::string> parts_of(const std::string& url) {
  std::vector<std::string> parts;
  boost::split(parts, url, boost::is_any_of(":/@?"), boost::token_compress_on);
  return parts;
}

/// The application's connection.
class Shop {
 public:
  Shop() = default;
  Shop(const Shop&) = delete;
  Shop& operator=(const Shop&) = delete;
  virtual ~Shop() = default;
  [[nodiscard]] virtual std::unique_ptr<client::Database> named(const std::string& name) = 0;
  virtual void insert(const std::string& cart) = 0;
  virtual void write_row(client::PreparedJob& job, const json::value& output) = 0;
  [[nodiscard]] virtual client::Outbox outbox() = 0;
};

template <class Handle, class Database, auto close>
class ShopOn final : public Shop {
 public:
  explicit ShopOn(Handle* handle) : handle_(handle, close) {}

  std::unique_ptr<client::Database> named(const std::string& name) override {
    return std::make_unique<Database>(handle_.get(), name);
  }
  void insert(const std::string& cart) override {
    named("shop")->run(std::is_same_v<Database, client::MongoDb>
                           ? R"({"insert": "orders", "documents": [{"cart": ")" + cart + R"("}]})"
                           : "INSERT INTO orders VALUES ('" + cart + "')");
  }
  void write_row(client::PreparedJob& job, const json::value& output) override {
    job.write_row(handle_.get(), output);
  }
  client::Outbox outbox() override { return client::Outbox(handle_.get()); }

 private:
  std::unique_ptr<Handle, decltype(close)> handle_;
};

using MongoSession = mongoc_client_session_t;

void close_mongodb(MongoSession* session) {
  mongoc_client_t* const owner = mongoc_client_session_get_client(session);
  mongoc_client_session_destroy(session);
  mongoc_client_destroy(owner);
}

std::unique_ptr<Shop> open_shop(const std::string& driver, const std::string& url) {
  if (driver == "mongodb") {
    return std::make_unique<ShopOn<MongoSession, client::MongoDb, &close_mongodb>>(
        mongoc_client_start_session(mongoc_client_new(url.c_str()), nullptr, nullptr));
  }
  if (driver == "postgres") {
    return std::make_unique<ShopOn<PGconn, client::Postgres, &PQfinish>>(PQconnectdb(url.c_str()));
  }
  if (driver == "sqlite") {
    sqlite3* handle = nullptr;
    sqlite3_open(url.c_str(), &handle);
    sqlite3_busy_timeout(handle, 60'000);
    return std::make_unique<ShopOn<sqlite3, client::Sqlite, &sqlite3_close>>(handle);
  }
  const std::vector<std::string> parts = parts_of(url);  // mysql://USER:PASSWORD@HOST:PORT/NAME
  MYSQL* const handle = mysql_init(nullptr);
  if (mysql_real_connect(handle, parts.at(3).c_str(), parts.at(1).c_str(), parts.at(2).c_str(),
                         parts.at(5).c_str(), static_cast<unsigned int>(std::stoi(parts.at(4))),
                         nullptr, 0) == nullptr) {
    throw std::runtime_error(mysql_error(handle));
  }
  return std::make_unique<ShopOn<MYSQL, client::MariaDb, &mysql_close>>(handle);
}

constexpr client::Task<Greeting, Greeted> greet{"demo.greet"};

client::JobFilter filter_of(const json::object& command) {
  const json::object& given = command.at("filter").as_object();
  const auto optional_at = [&](std::string_view name) {
    return given.contains(name) ? std::optional(given.at(name).as_bool()) : std::nullopt;
  };
  client::JobFilter filter{.name = text_at(given, "name"),
                           .notice = text_at(given, "notice"),
                           .prefix = text_at(given, "prefix"),
                           .attention = optional_at("attention"),
                           .has_rerun = optional_at("has_rerun"),
                           .body = optional_at("body")};
  if (const json::value* tags = given.if_contains("tags")) {
    for (const auto& tag : tags->as_object()) filter.tags[tag.key()] = tag.value().as_string();
  }
  if (given.contains("state")) {
    filter.state = json::value_to<decltype(filter.state)>(given.at("state"));
  }
  for (const auto& [name, time] : {std::pair{"since", &filter.since}, {"until", &filter.until}}) {
    const auto value_in = [&command, name = name](std::string_view field) {
      return command.contains(field) ? command.at(field).as_object().if_contains(name) : nullptr;
    };
    if (const json::value* text = value_in("times")) {
      *time = stepd::Conversion<std::chrono::system_clock::time_point>::from_json(
          json::value_to<std::string>(*text));
    }
    if (const json::value* days = value_in("days_ago")) *time = std::chrono::days(days->as_int64());
  }
  return filter;
}

/// Starts a private daemon, greets through it, and returns the text and the daemon's address.
json::value with_private_daemon(const json::object& command) {
  stepd::testing::Daemon daemon(
      {.plugins = {text_at(command, "plugin")}, .config = text_at(command, "config")});
  const std::string job = daemon.client().start(greet, {"Ada", 1}).id;
  pause_at("started", command);
  return json::array{greet.output_of(daemon.client().wait(job)).text, daemon.server()};
}

class Application {
 public:
  json::value perform(const json::object& command) {
    const std::string name = text_at(command, "do");
    const std::string id = text_at(command, "id");
    if (name == "run") return wait(client_->submit(job_of(command)).id, command);
    if (name == "wait") return wait(id, command);
    if (name == "job") return client_->job(id).json();
    if (name == "tags") return client_->job(id).tags();
    if (name == "follow") return follow(id, command);
    if (name == "act") return json::value(act(text_at(command, "verb"), id).job);
    if (name == "simple") return simple(command);
    if (name == "manual") return manual(command);
    if (name == "send") return send(command);
    if (name == "reply") return reply(id, command);
    if (name == "search") return search(command);
    if (name == "start") return start(command);
    if (name == "chunks") return chunks(id, command);
    if (name == "daemon") return with_private_daemon(command);
    if (name == "request") {
      return client_->request(text_at(command, "method"), text_at(command, "path"),
                              command.at("body"));
    }
    if (name == "instance") {
      return client_->instance(text_at(command, "function"), text_at(command, "instance"));
    }
    if (name == "submit") {
      const client::Submitted made = client_->submit(job_of(command));
      return json::object{{"id", made.id}, {"existing", made.existing}};
    }
    if (name == "event") {
      const auto sent =
          client_->send_event(text_at(command, "key"), command.at("data"), {.id = id});
      return json::object{{"repeated", sent.repeated}};
    }
    if (name == "publish") {
      const auto sent =
          client_->publish(text_at(command, "type"), command.at("body").as_object(), {.id = id});
      return json::object{{"repeated", sent.repeated}};
    }
    if (name == "connect") connect(command);
    if (name == "open") shop_ = open_shop(text_at(command, "driver"), text_at(command, "url"));
    if (name == "delete") client_->remove(id);
    if (name == "schedule") schedule(command);
    if (name == "schedule_job") {
      client_->schedule(text_at(command, "name"), "0 0 1 1 *", job_of(command));
    }
    if (name == "unschedule") client_->unschedule(text_at(command, "name"));
    if (name == "outbox") outbox(command);
    if (name == "nested") in_transaction(command, [&] { simple(command); });
    return nullptr;
  }

 private:
  void connect(const json::object& command) {
    client_ = std::make_unique<client::Client>(
        text_at(command, "server"), client::Settings{.tenant = text_at(command, "tenant"),
                                                     .token_file = text_at(command, "token_file"),
                                                     .timeout = timeout_of(command),
                                                     .ca_file = text_at(command, "ca_file")});
    if (command.contains("defaults")) client_->defaults(text_at(command, "defaults"));
  }

  json::value wait(const std::string& id, const json::object& command) {
    const auto settled = client_->wait_for(id, timeout_of(command));
    if (!settled) throw WaitTimeout(client::Refusal::own("wait_timeout", "", id));
    return settled->json();
  }

  json::value search(const json::object& command) {
    json::array found;
    for (const client::JobLine& job : client_->search(filter_of(command))) {
      found.emplace_back(job.id);
    }
    return found;
  }

  json::value start(const json::object& command) {
    const Greeting greeting{text_at(command, "name"), command.at("times")};
    const auto run = [&](const auto& target) {
      const client::JobRecord job =
          client_->wait(client_->start(target, greeting, text_at(command, "key")).id);
      return json::array{job.id(), target.output_of(job).text};
    };
    const std::string type = text_at(command, "type");
    return command.contains("workflow") ? run(client::Workflow<Greeting, Greeted>(type))
                                        : run(client::Task<Greeting, Greeted>(type));
  }

  void schedule(const json::object& command) {
    const client::Job job = greet.job({"Eve", 1}).tag("who", "Eve").tag("number", 7);
    const std::string name = text_at(command, "name");
    if (command.contains("cron")) {
      client_->schedule(name, text_at(command, "cron"), job, {{"zone", "Asia/Tokyo"}});
    } else {
      client_->schedule(name, std::chrono::hours(3), job);
    }
  }

  json::value chunks(const std::string& id, const json::object& command) {
    json::array seen;
    const auto listener = [&](const client::StreamUpdate& update) {
      if (update.kind != "chunk") return;
      seen.push_back(json::array{update.content.at("data"), update.cursor});
    };
    client_->follow_chunks(id, listener, text_at(command, "after"));
    return seen;
  }

  json::value send(const json::object& command) {
    const auto sent =
        client_->send(text_at(command, "function"), text_at(command, "instance"),
                      text_at(command, "key"), command.at("data"), {.id = text_at(command, "id")});
    return json::object{{"id", sent.id}, {"job", sent.job}, {"repeated", sent.repeated}};
  }

  json::value reply(const std::string& id, const json::object& command) {
    const auto value = client_->reply(id, timeout_of(command));
    if (!value) throw WaitTimeout(client::Refusal::own("wait_timeout", ""));
    return *value;
  }

  json::value follow(const std::string& id, const json::object& command) {
    json::array rows;
    const client::JobRecord settled = client_->follow(id, [&](const client::JobNews& news) {
      if (news.kind != "journal") return;
      rows.push_back(news.content.at("row"));
      if (rows.size() == 1) pause_at("row", command);
    });
    return json::object{{"rows", rows}, {"state", settled.state()}};
  }

  client::VerbAnswer act(const std::string& verb, const std::string& id) {
    const client::Request request{.reason = "test"};
    if (verb == "cancel") return client_->cancel(id, request);
    if (verb == "pause") return client_->pause(id, request);
    if (verb == "resume") return client_->resume(id, request);
    if (verb == "retry") return client_->retry(id, {}, request);
    if (verb == "skip") return client_->skip(id, "it", request);
    if (verb == "abandon") return client_->abandon(id, "it", request);
    if (verb == "resolve") return client_->resolve(id, "it", client::Truth::done, request);
    if (verb == "priority") return client_->set_priority(id, 7, request);
    if (verb == "delay") return client_->reschedule(id, std::chrono::hours(2), request);
    if (verb == "run_at")
      return client_->reschedule(id, std::chrono::system_clock::from_time_t(1'000'000'000),
                                 request);
    if (verb == "rerun_again") return client_->rerun_again(id, request);
    if (verb == "rerun_failed") return client_->rerun_failed(id, request, true);
    return verb == "rerun" ? client_->rerun(id, {}, request) : client_->undo(id, request);
  }

  json::value insert_order(const json::object& command) {
    pause_at("row", command);
    shop_->insert(text_at(command, "cart"));
    pause_at("order", command);
    if (text_at(command, "then").starts_with("commit")) {
      commit();
      pause_at("own commit", command);
    }
    if (text_at(command, "then").ends_with("fail")) throw Declined();
    return command.at("output");
  }

  void commit() {
    if (!shop_->named("shop")->commit()) throw std::runtime_error("the reply to COMMIT was lost");
  }

  void in_transaction(const json::object& command, const std::function<void()>& write) {
    const auto database = shop_->named("shop");
    if (!command.contains("begin")) database->begin();
    try {
      write();
    } catch (const client::Error&) {
      database->roll_back();
      throw;
    }
    pause_at("written", command);
    if (command.contains("lost")) {
      database->roll_back();
    } else {
      commit();
    }
    pause_at("committed", command);
  }

  json::value simple(const json::object& command) {
    const client::Transacted done =
        client_->transaction(*shop_->named(text_at(command, "name")), job_of(command),
                             [&] { return insert_order(command); });
    return json::object{
        {"job", done.job}, {"repeated", done.repeated}, {"confirmed", done.confirmed}};
  }

  json::value manual(const json::object& command) {
    client::PreparedJob start = client_->prepare(text_at(command, "name"), job_of(command));
    if (start.committed()) return json::object{{"job", start.id()}, {"repeated", true}};
    pause_at("prepared", command);
    in_transaction(command, [&] {
      const bool row_first = command.contains("row_first");
      shop_->write_row(start, row_first ? json::value() : command.at("output"));
      const json::value output = insert_order(command);
      if (row_first) start.write_output(*shop_->named("shop"), output);
    });
    return json::object{{"job", start.id()}, {"repeated", false}, {"confirmed", start.submit()}};
  }

  void outbox(const json::object& command) {
    in_transaction(command, [&] {
      const client::Outbox outbox = shop_->outbox();
      outbox.submit(job_of(command));
      outbox.publish("shop.ordered", command.at("output").as_object(), text_at(command, "cart"));
      insert_order(command);
    });
  }

  std::unique_ptr<client::Client> client_;
  std::unique_ptr<Shop> shop_;
};

json::object reply_to(const client::Error& error) {
  std::string type = boost::core::demangle(typeid(error).name());
  type.erase(0, type.rfind(':') + 1);
  const auto* const unsure = dynamic_cast<const client::Unsure*>(&error);
  return {{"error", type},
          {"message", error.what()},
          {"code", error.code()},
          {"job", error.job()},
          {"key", unsure == nullptr ? std::string() : unsure->key()}};
}

}  // namespace

int main() try {
  mongoc_init();
  mongoc_log_set_handler(nullptr, nullptr);  // it would write to standard output
  Application application;
  for (std::string line; std::getline(std::cin, line);) {
    json::object reply;
    try {
      json::value result =
          application.perform(json::parse(line, {}, {.max_depth = 2000}).as_object());
      reply["result"] = std::move(result);
    } catch (const client::Error& error) {
      reply = reply_to(error);
    }
    std::cout << reply << '\n' << std::flush;
  }
  return 0;
} catch (const std::exception& error) {
  std::cerr << "client_driver: " << error.what() << '\n';
  return 1;
}
