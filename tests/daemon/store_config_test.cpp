#include "host/features/hosts/store_config.hpp"

#include <catch2/catch.hpp>

#include "host/daemon/command_line.hpp"
#include "tests/daemon/config_files.hpp"

namespace stepd::daemon {
namespace {

using Catch::Contains;

TEST_CASE("the store comes from the file or its url_file and the command line wins") {
  Files files;
  files.write("store.url", "postgresql://me:hunter2@db/jobs\n");
  const std::string table = "[store]\nurl_file = 'store.url'\nhost_name = 'a'\nlease = '30s'\n";

  const LoadedConfig loaded = files.load(table);
  const LoadedConfig overridden = files.load(table, {.store = "postgres:///x", .host_name = "b"});

  CHECK(texts_of(loaded.problems).empty());
  CHECK(loaded.config.store.url == "postgresql://me:hunter2@db/jobs");
  CHECK(loaded.config.store.lease == std::chrono::seconds(30));
  CHECK_THAT(to_toml(loaded.config), Contains("url_file") && !Contains("hunter2"));
  CHECK(files.load(to_toml(loaded.config)).config.store.url == loaded.config.store.url);
  CHECK(overridden.config.store.url == "postgres:///x");
  CHECK(overridden.config.store.host_name == "b");
  CHECK_FALSE(files.load("[store]\nurl = 'postgres:///x'").config.store.host_name.empty());
}

TEST_CASE("a printed store URL has no password") {
  CHECK(without_password("postgresql://me:a%40b?c@db:5,[::1]:6/x") ==
        "postgresql://me@db:5,[::1]:6/x");
  CHECK(without_password("postgresql:///x?password=a&host=/run&sslpassword=b&port=5") ==
        "postgresql:///x?host=/run&port=5");
  CHECK(without_password("postgresql://me@db/x?pass%77ord=a") == "postgresql://me@db/x");
  CHECK(fault_of_store_url("postgresql://me:a%40b?c@db:5,[::1]:6/x").empty());
}

TEST_CASE("a wrong store table is refused without quoting the password") {
  const auto [line, said] = GENERATE(table<std::string, std::string>({
      {"url = 'mysql://me:hunter2@db/x'", "must be postgresql://"},
      {"url = 'host=db password=hunter2'", "must be postgresql://"},
      {"url = 'postgresql://me:a@hunter2@db/x'", "percent-encoded"},
      {"url = 'postgresql://me:1/hunter2@db/x'", "percent-encoded"},
      {"url = 'postgresql://me:hunter2/x'", "percent-encoded"},
      {"url = 'postgresql://me:hunter2%zz@db/x'", "percent-encoded"},
      {"url = 'postgresql://db/x?pasword=hunter2'", "libpq's parameters"},
      {"url = postgresql://me:hunter2@db/x", "needs straight quotes"},
      {"url = 'postgres:///x'\nurl_file = 'f'", "together with url"},
      {"url_file = 'absent'", "cannot be read"},
      {"url_file = '.'", "cannot be read"},
      {"url_file = 'password'", "must be postgresql://"},
      {"url_file = '/dev/zero'", "more than 64 KiB"},
      {"url = 'postgres:///x'\nlease = '5s'", "from 6s"},
      {"url = 'postgres:///x'\nlease = '2h'", "to 1h"},
      {"url = 'postgres:///x'\nhost_name = '17'", "not be a number"},
      {"url = 'postgres:///x'\nhost_name = 'a/b'", "letters, digits"},
      {"host_name = 'a'", "needs a PostgreSQL store"},
  }));
  Files files;
  files.write("password", "hunter2\n");

  const auto problems = texts_of(files.load("[store]\n" + line + "\n").problems);

  INFO(line);
  REQUIRE(problems.size() == 1);
  CHECK_THAT(problems.front(), Contains(said) && !Contains("hunter2"));
}

TEST_CASE("a wrong command line does not quote the password of a URL") {
  const char* url = "postgresql://me:hunter2@db/x";
  const std::vector<std::vector<const char*>> lines{
      {"stepd", url},
      {"stepd", "--workers", url},
      {"stepd", "--restore", url},
      {"stepd", "--move-jobs", "postgresql://me:a@hunter2@db/x"},
      {"stepd", "--move-jobs", url, "--take-back-jobs", url}};
  for (const auto& words : lines) {
    const auto say =
        std::get<Say>(parse_command_line(static_cast<int>(words.size()), words.data()));
    CHECK(say.exit_code == 2);
    CHECK_THAT(say.text, !Contains("hunter2"));
  }
}

TEST_CASE("an empty URL on the command line does not select SQLite") {
  const std::vector<const char*> store{"stepd", "--store", ""};
  const std::vector<const char*> move{"stepd", "--move-jobs", ""};

  const auto run = std::get<Run>(parse_command_line(3, store.data()));

  CHECK_THAT(texts_of(Files().load("", run.overrides).problems).at(0), Contains("is empty"));
  CHECK(std::holds_alternative<Say>(parse_command_line(3, move.data())));
}

TEST_CASE("hosts agree on their settings whatever their paths and workers") {
  const auto hash = [](const std::string& text) {
    return shared_settings_hash(Files().load(text).config);
  };
  const std::string database = "[database.shop]\ndriver = 'sqlite'\nfile = 'shop.db'\n";

  CHECK(hash(database) == hash("workers = 2\n" + database + "[plugin.bank]\nfolder = 'x'\n"));
  CHECK(hash(database) != hash(database + "outbox = true\n"));
  CHECK(hash("") != hash("[limits]\nsteps_max = 5\n"));
}

TEST_CASE("Z7: unstated sizes are shared as 1 MiB and a stated one bounds all values") {
  const Config unstated = Files().load("").config;
  const Config stated =
      Files().load("[limits]\nargs_bytes_max = 1048576\noutput_bytes_max = 1048576\n").config;
  const Config raised = Files().load("[limits]\noutput_bytes_max = 67108864\n").config;

  CHECK(shared_settings_hash(unstated) == shared_settings_hash(stated));
  CHECK(shared_settings_hash(unstated) != shared_settings_hash(raised));
  CHECK(stated.limits.output_bytes_max == 1U << 20U);
  CHECK(raised.limits.inline_output_max() == 64U << 20U);
  CHECK(raised.limits.inline_args_max() == 1U << 20U);
  CHECK(Files().load(to_toml(unstated)).config.limits.inline_output_max() == 1U << 20U);
}

TEST_CASE("hosts agree on the names and grants of tables but not on their addresses") {
  const auto hash = [](const std::string& text) {
    return shared_settings_hash(Files().load(text).config);
  };
  const auto [table, grant] = GENERATE(Catch::Generators::table<std::string, std::string>(
      {{"[connection.crm]\nurl = 'http://", "tenants = ['acme']"},
       {"[database.shop]\ndriver = 'postgres'\nurl = 'postgres://", "sql_steps = true"},
       {"[broker.bus]\ndriver = 'redis'\nurl = 'redis://", "receive.orders = 'shop.ordered'"},
       {"[secret.key]\nfile = '", "steps = ['mail.send']"}}));
  CAPTURE(table);

  CHECK(hash(table + "here'\n") == hash(table + "there'\n"));
  CHECK(hash(table + "here'\n") != hash(""));
  CHECK(hash(table + "here'\n") != hash(table + "here'\n" + grant));
}

}  // namespace
}  // namespace stepd::daemon
