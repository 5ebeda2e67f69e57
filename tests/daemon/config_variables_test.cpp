#include <catch2/catch.hpp>

#include "tests/daemon/config_files.hpp"

namespace stepd::daemon {
namespace {

LoadedConfig load_with_variables(Files& files, const std::string& text, ConfigVariables variables,
                                 Overrides overrides = {}) {
  Surroundings surroundings = files.surroundings();
  surroundings.variables = std::move(variables);
  overrides.config_file = files.write("given.toml", text);
  return load_config(overrides, surroundings);
}

}  // namespace

TEST_CASE("X71: a variable overrides the file and an option overrides both") {
  Files files;
  Overrides overrides;
  overrides.workers = 3;

  const auto loaded = load_with_variables(
      files, "workers = 1\nlog_level = \"warn\"\n[retry.saga]\nattempts_max = 2\njitter = 0.5\n",
      {{"STEPD_CONFIG_WORKERS", "2"},
       {"STEPD_CONFIG_LOG_LEVEL", "debug"},
       {"STEPD_CONFIG_RETRY__SAGA__ATTEMPTS_MAX", "9"}},
      overrides);

  REQUIRE(texts_of(loaded.problems).empty());
  CHECK(loaded.config.workers == 3);
  CHECK(loaded.config.log_level == "debug");
  CHECK(loaded.config.retry.saga.attempts_max == 9);
  CHECK(loaded.config.retry.saga.jitter == 0.5);
}

TEST_CASE("X71: variables give the same configuration as the keys of a file") {
  const auto [name, value, toml] = GENERATE(table<std::string, std::string, std::string>({
      {"STOP_GRACE", "1h 30m", "stop_grace = '90m'"},
      {"AUDIT__SUBMITS", "true", "audit.submits = true"},
      {"RETRY__PLAIN__JITTER", "0.25", "retry.plain.jitter = 0.25"},
      {"RETRY__COMPENSATE__ATTEMPTS_MAX", "unlimited",
       "retry.compensate.attempts_max = 'unlimited'"},
      {"TRACES", "{endpoint = 'http://c:1', service = '7'}",
       "traces = {endpoint = 'http://c:1', service = '7'}"},
      {"ENVIRONMENT", "A", "environment = ['A']"},
      {"ENVIRONMENT", "7", "environment = ['7']"},
      {"ENVIRONMENT", "A, B_*", "environment = ['A', 'B_*']"},
      {"ENVIRONMENT", "['A,B', \"C\"]", "environment = ['A,B', 'C']"},
      {"PROCESS__WRITES", "", "process.writes = []"},
      {"SECRET__BANK__ENV", "0x10", "secret.bank.env = '0x10'"},
      {"SECRET__BANK__FILE", "a # b", "secret.bank.file = 'a # b'"},
      {"STEP", "{'a.b' = {time_max = '1s'}}", "step.'a.b'.time_max = '1s'"},
      {"PLUGIN__MAIL__PORT", "25", "plugin.mail.port = 25"},
      {"PLUGIN__MAIL__PASSWORD", "'25'", "plugin.mail.password = '25'"},
      {"PLUGIN__MAIL__PASSWORD", "25#a,b", "plugin.mail.password = '25#a,b'"},
      {"PLUGIN__MAIL__PASSWORD", "[open", "plugin.mail.password = '[open'"},
  }));
  CAPTURE(name, value);
  Files files;

  const auto from_variable = load_with_variables(files, "", {{"STEPD_CONFIG_" + name, value}});
  const auto from_file = files.load(toml);

  CHECK(texts_of(from_variable.problems).empty());
  CHECK(texts_of(from_file.problems).empty());
  CHECK(to_toml(from_variable.config) == to_toml(from_file.config));
}

TEST_CASE("X71: a variable finds a table whose name has a hyphen or capitals") {
  Files files;

  const auto loaded = load_with_variables(files, "[secret.My-bank]\nfile = 'a'\n",
                                          {{"STEPD_CONFIG_SECRET__MY_BANK__STEPS", "a.b,c.d"}});

  REQUIRE(texts_of(loaded.problems).empty());
  CHECK(loaded.config.secrets.at("My-bank").grant.steps == std::vector<std::string>{"a.b", "c.d"});
}

TEST_CASE("X71: the state folder of a variable has the default file") {
  Files files;
  const auto file = files.write("state/stepd.toml", "workers = 5\n");
  Surroundings surroundings = files.surroundings();
  surroundings.variables = {{"STEPD_CONFIG_STATE_DIR", file.parent_path().string()}};

  const auto loaded = load_config({}, surroundings);

  CHECK(loaded.config.state_dir == file.parent_path());
  CHECK(loaded.config.workers == 5);
}

TEST_CASE("X71: a bad variable is refused by its name and without a secret value") {
  const auto [name, value, says] = GENERATE(table<std::string, std::string, std::string>({
      {"WORKER", "sesame", "workers"},
      {"WORKERS", "sesame", "must be a whole number"},
      {"STORE_URL", "postgresql://u:sesame@h/d", "is not a known key"},
      {"STORE__URL", "mysql://u:sesame@h/d", "must be postgresql://"},
      {"STORE__URL", "", "must be a non-empty string"},
      {"STORE__URL_FILE", "absent", "cannot be read"},
      {"STORE", "sesame", "add __KEY"},
      {"LIMITS", "sesame", "add __KEY"},
      {"LIMITS__STEP_MAX", "1", "steps_max"},
      {"LOG_FORMAT__X", "sesame", "is not a table"},
      {"NOTHING__X", "sesame", "is not a known key"},
      {"", "sesame", "names no key"},
      {"STORE__", "sesame", "names no key"},
      {"LISTEN", "nowhere", "nowhere"},
      {"ENVIRONMENT", "A,,B", "must be a list"},
      {"ENVIRONMENT", "['sesame'", "must be a list"},
      {"SECRET__BANK__STEPS", "a.b", "say where the secret is"},
      {"PLUGIN__MAIL__PASSWORD", "sesame\xff", "UTF-8"},
  }));
  CAPTURE(name, value);
  Files files;

  const auto loaded = load_with_variables(files, "log_format = 'json'\n[limits]\nsteps_max = 5\n",
                                          {{"STEPD_CONFIG_" + name, value}});

  REQUIRE(loaded.problems.size() == 1);
  using Catch::Contains;
  CHECK_THAT(to_text(loaded.problems.front()),
             Contains("STEPD_CONFIG_" + name) && Contains(says) && !Contains("sesame"));
}

}  // namespace stepd::daemon
