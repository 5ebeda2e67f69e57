#pragma once

#include <boost/json/object.hpp>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/operations/role.hpp"

/// The daemon's interface as one table, operations.json: what the routes answer to, what they
/// check, what the OpenAPI document says and what `stepctl` calls it all follow from it.
namespace stepd::operations {

/// A parameter of an operation, or a member of its body.
struct Member {
  std::string name;
  enum class Place : std::uint8_t { path, query, header, body } place = Place::body;
  boost::json::object schema;  // whole: without references
  bool required = false;

  /// "string", "integer" …; empty where any JSON is taken.
  [[nodiscard]] std::string_view type() const;
};

/// A word of the command line that gives a member.
struct Flag {
  std::string words;   // "--job JOB", "--kept", or a place of its own: "KEY"
  std::string member;  // "job"
  std::string value;   // what a flag without a value of its own stands for: "true"
  std::string help;
};

/// What `stepctl` calls an operation.
struct Command {
  std::string name;  // "event send"; empty: it has no command
  std::string does;
  std::string examples;  // a line each
  std::vector<Flag> flags;
  std::vector<std::string> one_of;  // flags of which one is given at most
};

struct Operation {
  std::string id;      // "send_event"
  std::string method;  // "POST"
  std::string path;    // "/v1/events"; at most one {name}, which stands for no slash and no colon
  std::string summary;
  Role role = Role::administer;  // the least that may ask for it
  bool of_a_tenant = false;      // it is about the one that the request names
  bool of_all_tenants = false;   // it tells of all, so it is not for who has some
  bool audited = false;          // it is a change, and its function leaves the audit to the door
  std::vector<Member> members;
  boost::json::value body;  // its schema, whole; null: none, or that of a job
  Command command;

  /// Null: it takes none of this name.
  [[nodiscard]] const Member* find(std::string_view name) const;
};

/// All there are, in the table's order. Read once; any thread.
[[nodiscard]] const std::vector<Operation>& all();

/// Throws std::out_of_range for an id that is not in the table.
[[nodiscard]] const Operation& operation(std::string_view id);

/// What stands for the {name} in the operation's path; empty when it has none; absent: the path is
/// another.
[[nodiscard]] std::optional<std::string_view> subject_in(std::string_view path,
                                                         const Operation& operation);

/// As JSON.
[[nodiscard]] std::string openapi_document(std::string_view version);

}  // namespace stepd::operations
