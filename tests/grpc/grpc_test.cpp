#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <boost/json/value.hpp>
#include <catch2/catch.hpp>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <memory>
#include <optional>
#include <stepd/testing/rehearsal.hpp>
#include <string>
#include <thread>
#include <vector>

#include "plugins/grpc/steps.hpp"
#include "tests/support/server_program.hpp"
#include "tests/support/temporary_folder.hpp"

/// The library that looks names up for gRPC loses some bytes each time.
extern "C" const char* __lsan_default_suppressions();  // NOLINT(bugprone-reserved-identifier)
const char* __lsan_default_suppressions() { return "leak:libcares"; }  // NOLINT

using namespace std::chrono_literals;
using boost::json::value;
using stepd::support::BackgroundProgram;
using stepd::support::TemporaryFolder;
using stepd::testing::Ending;
using stepd::testing::Outcome;
using stepd::testing::Rehearsal;

namespace {

std::string text_in(const std::filesystem::path& file) {
  std::ifstream stream{file};
  return {std::istreambuf_iterator<char>{stream}, {}};
}

/// A real gRPC server (server/main.cpp) in a folder of its own.
class Shop {
 public:
  explicit Shop(std::vector<std::string> options = {}, std::string address = {})
      : address_{address.empty() ? "unix:" + (folder_ / "socket").string() : std::move(address)},
        options_{std::move(options)} {
    // Where it was built nobody else may be let in.
    std::filesystem::copy_file(STEPD_GRPC_SHOP, folder_ / "shop");
    start();
  }

  void start() {
    std::filesystem::remove(folder_ / "log");
    std::vector<std::string> command{folder_ / "shop", address_};
    command.insert(command.end(), options_.begin(), options_.end());
    server_ = std::make_unique<BackgroundProgram>(
        BackgroundProgram::Plan{.command = command, .log = folder_ / "log"});
    wait_until_it_says("port");
  }
  /// At once, as after a crash.
  void stop() { server_.reset(); }

  void wait_until_it_says(const std::string& word) const {
    stepd::support::detail::wait_for_server(
        folder_ / "log", [&] { return text_in(folder_ / "log").find(word) != std::string::npos; });
  }
  [[nodiscard]] auto times_it_said(const std::string& word) const {
    std::ifstream log{folder_ / "log"};
    return std::count(std::istream_iterator<std::string>{log}, {}, word);
  }
  [[nodiscard]] const std::string& address() const { return address_; }
  [[nodiscard]] std::string port() const {
    const auto said = text_in(folder_ / "log");
    const auto at = said.find("port ") + 5;
    return said.substr(at, said.find('\n', at) - at);
  }

 private:
  TemporaryFolder temporary_;
  std::filesystem::path folder_ = stepd::support::detail::folder_for_server(temporary_);
  const std::string address_;
  const std::vector<std::string> options_;
  std::unique_ptr<BackgroundProgram> server_;
};

/// A new self-signed certificate for localhost, PEM, and its key.
struct Certificate {
  Certificate(const std::filesystem::path& folder, const std::string& name)
      : file{folder / (name + ".pem")}, key{folder / (name + ".key")} {
    stepd::support::detail::run_to_end(
        {.command = {"/usr/bin/openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                     "ec_paramgen_curve:P-256", "-nodes", "-days", "2", "-subj", "/CN=localhost",
                     "-addext", "subjectAltName=DNS:localhost", "-out", file, "-keyout", key},
         .log = folder / "openssl.log"});
  }
  std::string file;
  std::string key;
};

/// The step as a configured plugin offers it.
class CallStep {
 public:
  explicit CallStep(const value& settings) {
    rpc::describe(plugin_, servers_);
    plugin_.init(boost::json::serialize(settings));
    rehearsal.emplace(plugin_, "grpc.call");
  }
  /// With one server, "shop".
  explicit CallStep(const Shop& shop) : CallStep{of_shop({{"address", shop.address()}})} {}
  static value of_shop(const value& server) { return {{"servers", {{"shop", server}}}}; }

  Ending execute(const value& arguments) { return rehearsal->execute(arguments); }
  Ending order(const std::string& article, boost::json::object more = {}) {
    more["server"] = "shop";
    more["method"] = "shop.Orders/Place";
    more["message"] = {{"article", article}};
    return execute(more);
  }

  std::optional<Rehearsal> rehearsal;

 private:
  rpc::SharedServers servers_ = std::make_shared<std::optional<rpc::Servers>>();
  stepd::Plugin plugin_{"grpc", "0"};
};

/// Takes connections and says nothing on them.
class MuteServer {
 public:
  explicit MuteServer(bool is_dropping) {
    sockaddr_un place{.sun_family = AF_UNIX, .sun_path = {}};
    path().copy(place.sun_path, sizeof place.sun_path - 1);
    REQUIRE(::bind(listening_, reinterpret_cast<sockaddr*>(&place), sizeof place) == 0);
    REQUIRE(::listen(listening_, 8) == 0);
    if (!is_dropping) return;
    dropping_ = std::jthread{[this](const std::stop_token& stop) {
      while (!stop.stop_requested()) ::close(::accept(listening_, nullptr, nullptr));
    }};
  }
  ~MuteServer() {
    dropping_.request_stop();
    ::shutdown(listening_, SHUT_RDWR);
    if (dropping_.joinable()) dropping_.join();
    ::close(listening_);
  }
  MuteServer(const MuteServer&) = delete;
  MuteServer& operator=(const MuteServer&) = delete;

  [[nodiscard]] value settings() const {
    return CallStep::of_shop({{"address", "unix:" + path()}});
  }

 private:
  [[nodiscard]] std::string path() const { return folder_.path() / "socket"; }

  const TemporaryFolder folder_;
  const int listening_ = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  std::jthread dropping_;
};

}  // namespace

TEST_CASE("a method is called by JSON however its messages are known") {
  struct Row {
    std::vector<std::string> options;
    std::string descriptor_file;
  };
  const Row row = GENERATE(Row{{}, ""}, Row{{"--terse"}, ""}, Row{{}, STEPD_GRPC_DESCRIPTORS});
  const Shop shop{row.options};
  CallStep step{CallStep::of_shop(
      {{"address", shop.address()}, {"descriptor_file", row.descriptor_file}, {"token", "abc"}})};

  const auto ending = step.execute(
      {{"server", "shop"},
       {"method", "shop.Orders/Place"},
       {"message", {{"article", "cup"}, {"count", 2}, {"due", "2030-01-01T00:00:00Z"}}},
       {"metadata", {{"region", "north"}}}});

  INFO(ending.sentence());
  REQUIRE(ending.outcome == Outcome::succeeded);
  const auto receipt = boost::json::parse(*ending.output);
  CHECK(receipt.at("number") == 1);
  CHECK(receipt.at("price").at("cents") == "500");
  CHECK(receipt.at("isExpress") == false);
  CHECK(receipt.at("metadata").at("region") == "north");
  CHECK(receipt.at("metadata").at("authorization") == "Bearer abc");
  CHECK(receipt.at("metadata").at("idempotency-key") == "job-1/step-1/0");
}

TEST_CASE("a server that heeds the idempotency key does the work once") {
  const Shop shop;
  CallStep step{shop};

  const auto first = step.order("cup");
  const auto second = step.order("cup");

  CHECK(first.output_as<value>().at("number") == 1);
  CHECK(second.output_as<value>().at("number") == 1);
}

TEST_CASE("a server is asked for its messages now and then and before one is refused") {
  const Shop shop{{"--terse"}};
  CallStep step{shop};

  for (int call = 0; call < 20; ++call) REQUIRE(step.order("cup").outcome == Outcome::succeeded);
  const auto asked = shop.times_it_said("reflection");
  const auto unfit = step.execute(
      {{"server", "shop"}, {"method", "shop.Orders/Place"}, {"message", {{"color", "red"}}}});

  CHECK(asked < 20);
  CHECK(unfit.code == "bad_message");
  CHECK(shop.times_it_said("reflection") > asked);
}

TEST_CASE("a status means what gRPC says of it") {
  const Shop shop;
  CallStep step{shop};
  const std::vector<Outcome> outcomes{
      Outcome::effect_unknown,  // cancelled
      Outcome::effect_unknown,  // unknown
      Outcome::refused,         // invalid_argument
      Outcome::effect_unknown,  // deadline_exceeded
      Outcome::refused,         // not_found
      Outcome::refused,         // already_exists
      Outcome::refused,         // permission_denied
      Outcome::retry,           // resource_exhausted
      Outcome::refused,         // failed_precondition
      Outcome::retry,           // aborted
      Outcome::refused,         // out_of_range
      Outcome::refused,         // unimplemented
      Outcome::effect_unknown,  // internal
      Outcome::retry,           // unavailable
      Outcome::failed,          // data_loss
      Outcome::refused,         // unauthenticated
  };

  for (std::size_t at = 0; at < outcomes.size(); ++at) {
    const auto ending = step.order("status:" + std::to_string(at + 1));
    INFO(ending.sentence());
    CHECK(ending.outcome == outcomes[at]);
    CHECK_THAT(ending.code, Catch::StartsWith("grpc_"));
    CHECK_THAT(ending.message, Catch::Contains("as it was asked for"));
  }
}

TEST_CASE("a server that says when to come again is left alone until then") {
  const Shop shop;
  CallStep step{shop};

  const auto ending = step.order("later");

  CHECK(ending.code == "grpc_resource_exhausted");
  CHECK(ending.retry_after == 2500ms);
}

TEST_CASE("what cannot be called is refused with the reason") {
  struct Row {
    value arguments;
    std::string code;
    std::string says;
  };
  const Shop shop;
  CallStep step{shop};
  const std::vector<Row> rows{
      {{{"server", "bank"}, {"method", "a.B/C"}}, "unknown_server", "[plugin.grpc.servers]"},
      {{{"server", "shop"}, {"method", "Place"}}, "bad_method", "PACKAGE.SERVICE/METHOD"},
      {{{"server", "shop"}, {"method", "shop.Bills/Place"}}, "unknown_method", "shop.Bills"},
      {{{"server", "shop"}, {"method", "shop.Orders/Lose"}}, "unknown_method", "Place, Follow"},
      {{{"server", "shop"}, {"method", "shop.Orders/Follow"}}, "unknown_method", "streams"},
      {{{"server", "shop"}, {"method", "shop.Orders/Place"}, {"message", {{"color", "red"}}}},
       "bad_message",
       "color"},
      {{{"server", "shop"}, {"method", "shop.Orders/Place"}, {"message", {{"count", "many"}}}},
       "bad_message",
       "many"},
      {{{"server", "shop"}, {"method", "shop.Orders/Place"}, {"message", 5}}, "bad_message", ""},
      {{{"server", "shop"}, {"method", "shop.Orders/Place"}, {"metadata", {{"Region", "x"}}}},
       "bad_metadata",
       "Region"},
  };

  for (const Row& row : rows) {
    const auto ending = step.execute(row.arguments);
    INFO(ending.sentence());
    CHECK(ending.outcome == Outcome::refused);
    CHECK(ending.code == row.code);
    CHECK_THAT(ending.message, Catch::Contains(row.says));
  }
}

TEST_CASE("a file that describes no methods is refused") {
  CallStep step{CallStep::of_shop({{"address", "http://a"}, {"descriptor_file", "/etc/passwd"}})};

  const auto ending = step.order("cup");

  CHECK(ending.sentence().starts_with("refused no_schema: "));
  CHECK_THAT(ending.message, Catch::Contains("protoc --include_imports"));
}

TEST_CASE("jobs name addresses only where the operator lets them") {
  const Shop shop;
  const value arguments{
      {"server", shop.address()}, {"method", "shop.Orders/Place"}, {"message", {{"count", 1}}}};

  CHECK(CallStep{boost::json::object{}}.execute(arguments).code == "unknown_server");
  CallStep step{{{"any_address", true}}};
  CHECK(step.execute(arguments).outcome == Outcome::succeeded);
  CHECK(step.execute({{"server", "localhost:1"}, {"method", "a.B/C"}}).code == "bad_address");
}

TEST_CASE("a server that dies in the middle is tried again and found when it is back") {
  Shop shop;
  CallStep step{shop};

  const auto crashed = step.order("crash");
  shop.stop();
  const auto gone = step.order("cup");
  shop.start();
  Ending back;
  for (int tries = 0; tries < 300 && back.outcome != Outcome::succeeded; ++tries) {
    back = step.order("cup");
    if (back.outcome != Outcome::succeeded) ::poll(nullptr, 0, 20);
  }

  CHECK(crashed.code == "grpc_unavailable");
  CHECK(gone.code == "grpc_unavailable");
  CHECK(back.sentence().substr(0, 9) == "succeeded");
}

TEST_CASE("a server that says nothing or drops the line holds nobody up") {
  const MuteServer silent{false};
  const MuteServer dropping{true};

  CallStep of_silent{silent.settings()};
  CallStep of_dropping{dropping.settings()};

  CHECK(of_silent.order("cup", {{"timeout", "300ms"}}).outcome != Outcome::succeeded);
  CHECK(of_dropping.order("cup", {{"timeout", "20s"}}).code == "grpc_unavailable");
}

TEST_CASE("a call that takes too long is cancelled and its effect is possible") {
  const Shop shop;
  CallStep step{shop};

  const auto ending = step.order("nothing", {{"timeout", "500ms"}});

  CHECK(ending.outcome == Outcome::effect_unknown);
  CHECK(ending.code == "grpc_deadline_exceeded");
  shop.wait_until_it_says("cancelled");
}

TEST_CASE("a server hears that the step is to stop") {
  const Shop shop;
  const rpc::Client client{{.target = shop.address()}};
  const int stop = ::eventfd(0, EFD_CLOEXEC);
  std::optional<rpc::CallFailed::Cause> cause;

  std::jthread stopping{[&] {
    shop.wait_until_it_says("waiting");
    (void)::eventfd_write(stop, 1);
  }};
  try {
    (void)client.call({.method = "shop.Orders/Place",
                       .message = R"({"article": "nothing"})",
                       .metadata = {},
                       .timeout = 20s},
                      stop);
  } catch (const rpc::CallFailed& failed) {
    cause = failed.cause();
  }
  stopping.join();
  ::close(stop);

  CHECK(cause == rpc::CallFailed::Cause::stopped);
  shop.wait_until_it_says("cancelled");
}

TEST_CASE("a message that is too large for the server is not retried") {
  const Shop shop;
  CallStep step{shop};

  const auto ending = step.order(std::string(5'000'000, 'x'));

  CHECK(ending.outcome == Outcome::failed);
  CHECK(ending.code == "grpc_resource_exhausted");
}

TEST_CASE("an answer that is too large is told to have been given") {
  const Shop shop;
  CallStep step{shop};
  if (step.rehearsal) step.rehearsal->surroundings.text_max = 1U << 20U;

  const auto for_grpc = step.order("large:5000000");
  const auto for_stepd = step.order("large:2000000");

  CHECK(for_grpc.outcome == Outcome::failed);
  CHECK_THAT(for_grpc.sentence(), Catch::Contains("bad_answer") && Catch::Contains("too large"));
  CHECK(for_stepd.outcome == Outcome::failed);
  CHECK(for_stepd.code == "answer_too_large");
}

TEST_CASE("a server proves its name and the client too where it has a certificate") {
  const TemporaryFolder temporary;
  const auto folder = stepd::support::detail::folder_for_server(temporary);
  const Certificate certificate{folder, "shop"};
  const Certificate other{folder, "other"};
  const Shop shop{{"--tls", certificate.file, certificate.key}, "127.0.0.1:0"};
  const auto trusted = folder / "trusted.pem";
  std::filesystem::copy_file(other.file, trusted);
  CallStep step{CallStep::of_shop({{"address", "https://localhost:" + shop.port()},
                                   {"ca_file", trusted.string()},
                                   {"certificate_file", certificate.file},
                                   {"key_file", certificate.key}})};
  CallStep open{CallStep::of_shop({{"address", "http://localhost:" + shop.port()}})};

  const auto stranger = step.order("cup");
  std::filesystem::remove(trusted);
  const auto without = step.order("cup");
  std::filesystem::copy_file(certificate.file, trusted);
  const auto known = step.order("cup");

  CHECK(stranger.code == "grpc_unavailable");
  CHECK_THAT(stranger.message, Catch::Contains("certificate verify failed"));
  CHECK(without.sentence().starts_with("retry unreadable_file: cannot read " + trusted.string() +
                                       ": No such file or directory"));
  INFO(known.sentence());
  CHECK(known.output_as<value>().at("metadata").at("certificate") == "localhost");
  CHECK(open.order("cup").code == "grpc_unavailable");
}

TEST_CASE("a configuration of servers that cannot be is refused by name") {
  struct Row {
    value settings;
    std::string says;
  };
  const Row row = GENERATE(values<Row>({
      {CallStep::of_shop({{"address", "localhost:50051"}}), "the server shop: address must be"},
      {CallStep::of_shop({{"address", "http://a/b"}}), "address must be"},
      {CallStep::of_shop({{"address", "https://a"}, {"key_file", "/k"}}), "go together"},
      {CallStep::of_shop({{"address", "http://a"}, {"ca_file", "/c"}}), "begins with https://"},
      {CallStep::of_shop({{"address", "https://a"}, {"token", "a\nb"}}), "one line"},
      {{{"timeout", "0s"}}, "timeout must be above zero"},
  }));
  std::string message;

  try {
    const CallStep step{row.settings};
  } catch (const stepd::Refused& refused) {
    message = refused.message;
  }

  CHECK_THAT(message, Catch::Contains(row.says));
}
