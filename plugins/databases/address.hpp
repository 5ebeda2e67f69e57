#pragma once

#include <boost/describe.hpp>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace databases {

/// A database as the operator has configured it. `{tenant}` in the name stands for that of the job.
struct ConfiguredDatabase {
  std::string name;
  std::string file;           // SQLite
  std::string url;            // all others
  std::string password_file;  // read at each connect, as is the next
  std::string password_env;
  /// That may name it. Not said: "default" alone, and with `{tenant}` in the name all.
  std::optional<std::vector<std::string>> tenants;
  bool sql_steps = false;        // whoever may submit a job may run SQL here
  std::optional<bool> outbox{};  // If this is absent, the outbox is read once it is claimed.
  bool read_only = false;        // Jobs only query it, so it needs none of stepd's tables.
};
BOOST_DESCRIBE_STRUCT(ConfiguredDatabase, (),
                      (name, file, url, password_file, password_env, tenants, sql_steps, outbox,
                       read_only))

struct Settings {
  std::vector<ConfiguredDatabase> databases;
  std::string files{};  // This folder has a subfolder for each tenant.
  std::optional<std::int64_t> file_bytes_max{};
  /// So many queries use one database at a time. With 0 they share the places of other calls.
  std::int64_t queries_max = 2;
};
BOOST_DESCRIBE_STRUCT(Settings, (), (databases, files, file_bytes_max, queries_max))

/// Where one database is, for one tenant.
struct Address {
  std::string name;
  std::string file;
  std::string url;
  std::string password_file;
  std::string password_env;
  bool sql_steps = false;
  bool outbox = false;
  std::string first_tenant;  // has the rows of the outbox that name none
  bool read_only = false;
  bool may_claim = false;  // The configuration does not say whether there is an outbox.
  friend auto operator<=>(const Address&, const Address&) = default;
};

/// The one that a job of this tenant means; nothing: it may use none of this name. One that is
/// named whole goes before one with `{tenant}`. Throws std::invalid_argument for a tenant whose
/// name would lead to another folder.
[[nodiscard]] std::optional<Address> find_database(const Settings& settings, std::string_view name,
                                                   std::string_view tenant);

}  // namespace databases
