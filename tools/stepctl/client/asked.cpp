#include "tools/stepctl/client/asked.hpp"

#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <boost/json.hpp>
#include <cstdlib>

#include "tools/stepctl/client/new_work.hpp"

namespace stepd::stepctl {
namespace {

using operations::Member;

/// What goes out for a member: what was given, or the table's default. Empty: nothing.
std::vector<std::string> values_of(const Asked& asked, const Member& member) {
  const auto given = asked.given.find(member.name);
  if (given != asked.given.end() && !given->second.empty()) return given->second;
  const boost::json::value* usual = member.schema.if_contains("default");
  if (usual == nullptr) return {};
  return {usual->is_string() ? std::string(usual->get_string()) : boost::json::serialize(*usual)};
}

std::string json_of(const Member& member, const std::vector<std::string>& values) {
  if (member.type() == "string") return boost::json::serialize(boost::json::string(values.front()));
  if (member.type() != "array") return values.front();
  return boost::json::serialize(boost::json::array(values.begin(), values.end()));
}

void append(std::string& text, const Member& member, const std::vector<std::string>& values) {
  if (values.empty()) return;
  text += (text.empty() ? "\"" : ",\"") + member.name + "\":" + json_of(member, values);
}

/// Who asks: for root by way of sudo, the person behind it.
std::string actor() {
  const char* behind = std::getenv("SUDO_USER");
  if (geteuid() == 0 && behind != nullptr && *behind != '\0') return behind;
  const passwd* entry = getpwuid(geteuid());
  if (entry != nullptr) return entry->pw_name;
  return "uid " + std::to_string(geteuid());
}

/// The flag under which the same request can be sent again, and what it was given.
std::string repeat_of(const Asked& asked) {
  if (asked.operation->id == "replay_letters" || asked.operation->id == "discard_letters") {
    return "see: stepctl message dead";
  }
  if (asked.operation->id == "erase_data") return "repeat the command";
  for (const operations::Flag& flag : asked.operation->command.flags) {
    const Member* member = asked.operation->find(flag.member);
    const bool names_request = flag.member == "request_id" || flag.member == "id";
    if (!names_request || member->place != Member::Place::body) continue;
    return "repeat the command with " + flag.words.substr(0, flag.words.find(' ')) + " " +
           asked.text(flag.member) + " (it takes effect only once)";
  }
  const std::string& path = asked.operation->path;
  if (path.starts_with("/v1/tokens")) return "see: stepctl token list";
  if (path.starts_with("/v1/sagas/")) return "see: stepctl instance show";
  if (path == "/v1/dashboard") return "repeat the command";
  if (path == "/v1/subscriptions") {
    return "repeat the command (that there is one already then means that it is done)";
  }
  if (path.starts_with("/v1/queues/") || path.starts_with("/v1/limits/") ||
      path.starts_with("/v1/schedules/") || path.starts_with("/v1/webhooks/")) {
    return asked.operation->method == "DELETE"
               ? "repeat the command (if it is then not found, it was deleted)"
               : "repeat the command";
  }
  const std::string thing = path.starts_with("/v1/dead-letters/")    ? "dead letter"
                            : path.starts_with("/v1/subscriptions/") ? "subscription"
                            : path.starts_with("/v1/workflows/")     ? "workflow"
                                                                     : "job";
  return "repeat the command (that there is no such " + thing + " then means that it is done)";
}

}  // namespace

std::string Asked::text(std::string_view name) const {
  const auto found = given.find(name);
  return found == given.end() || found->second.empty() ? std::string() : found->second.front();
}

bool Asked::says_something() const {
  return std::ranges::any_of(given, [](const auto& each) { return !each.second.empty(); });
}

std::string target_of(const Asked& asked) {
  std::string path = asked.operation->path;
  std::string query;
  for (const Member& member : asked.operation->members) {
    if (member.place == Member::Place::path) {
      const auto open = path.find('{');
      path.replace(open, path.find('}') + 1 - open, encoded(asked.text(member.name)));
    }
    if (member.place != Member::Place::query) continue;
    for (const std::string& value : values_of(asked, member)) {
      query += (query.empty() ? "?" : "&") + member.name + "=" + encoded(value);
    }
  }
  return path + query;
}

std::string body_of(const Asked& asked) {
  std::string text;
  for (const Member& member : asked.operation->members) {
    if (member.place != Member::Place::body) continue;
    append(text, member, values_of(asked, member));
  }
  return "{" + text + "}";
}

std::string filter_of(const Asked& asked) {
  std::string text;
  for (const Member& member : asked.operation->members) {
    const auto given = asked.given.find(member.name);
    if (given != asked.given.end()) append(text, member, given->second);
  }
  return "{" + text + "}";
}

void sign(Asked& asked) {
  for (const std::string name : {"request_id", "id"}) {
    const Member* member = asked.operation->find(name);
    const bool wanted = member != nullptr && member->place == Member::Place::body;
    if (wanted && asked.text(name).empty()) asked.set(name, random_id());
  }
  if (asked.operation->find("actor") != nullptr) asked.set("actor", actor());
}

Answer send(const Client& client, const Asked& asked, const Asked& typed) {
  const std::string target = target_of(asked);
  const std::string& method = asked.operation->method;
  const std::string& id = asked.operation->id;
  const bool reads_all =
      id == "examine_host" || id == "verify_audit" || asked.operation->find("quick") != nullptr;
  if (reads_all || ((id == "show_value" || id == "show_reply") && !asked.text("wait").empty()))
    return client.get_patiently(target);
  if (method == "GET") return client.get(target);
  try {
    if (id == "backfill_schedule" || id == "replay_letters" || id == "reload_config" ||
        id == "discard_letters" || id == "rewind_source" || id == "reinstate_plugin" ||
        id == "restart_plugin" || id == "erase_data" || id == "rerun_job" ||
        asked.text("verb") == "rerun") {
      return client.post_patiently(target, body_of(asked));
    }
    if (id == "send_event" || id == "publish_message" || id == "send_to_instance") {
      return post_new_work(client, target, body_of(asked));
    }
    return method == "DELETE" ? client.remove(target) : client.post(target, body_of(asked));
  } catch (const ConnectionLost& lost) {
    throw ConnectionLost(std::string(lost.what()) +
                         "; whether it was done is not known: " + repeat_of(typed));
  }
}

}  // namespace stepd::stepctl
