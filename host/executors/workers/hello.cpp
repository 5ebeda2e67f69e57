#include "host/executors/workers/hello.hpp"

#include <algorithm>
#include <boost/json/object.hpp>
#include <chrono>
#include <set>

#include "base/encoding/utf8.hpp"
#include "base/json/json_check.hpp"
#include "base/json/json_children.hpp"
#include "base/json/json_compare.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "base/system/process_identity.hpp"
#include "base/system/sha256.hpp"
#include "host/executors/workers/step_description.hpp"
#include "model/shared_catalogue.hpp"
#include "model/worker_label.hpp"
#include "model/worker_pool.hpp"

namespace stepd::workers {
namespace {

constexpr std::size_t label_bytes_max = 200;
constexpr std::size_t warning_bytes_max = 1000;
constexpr std::size_t description_bytes_max = std::size_t{4} << 20U;
constexpr std::int64_t hello_ms_max = std::int64_t{36525} * 24 * 3600 * 1000;

std::string read_label(const Message& message, std::string_view name) {
  std::string label = message.string(name);
  const auto is_control = [](unsigned char letter) { return letter < 0x20U || letter == 0x7fU; };
  if (label.size() > label_bytes_max || text::utf8_prefix(label) != label.size() ||
      std::ranges::any_of(label, is_control)) {
    reject_field(name, "printable text of at most " + std::to_string(label_bytes_max) + " bytes");
  }
  return label;
}

std::vector<std::string> read_worker_labels(std::string_view list) {
  if (list.empty()) return {};
  const std::string expected = "a list of at most " + std::to_string(engine::worker_labels_max) +
                               " labels, each of " + std::string(engine::label_form);
  if (!list.starts_with('[') || text::find_syntax_fault(list, description_depth_max)) {
    reject_field("labels", expected);
  }
  std::set<std::string> labels;
  text::JsonCursor cursor(list);
  for (cursor.open(); cursor.more();) {
    const std::string_view json = cursor.take();
    const std::string label = json.starts_with('"') ? text::unquoted(json) : "";
    if (!engine::is_label(label)) {
      reject_field("labels", expected + ", but has " + text::readable(json, label_bytes_max));
    }
    labels.insert(label);
    if (labels.size() > engine::worker_labels_max) reject_field("labels", expected);
  }
  return {labels.begin(), labels.end()};
}

/// Says why the worker may not offer the type. The result is empty if it may.
std::string obstacle_to(std::string_view name, const Grant& grant,
                        const engine::Catalogue& catalogue) {
  if (name.starts_with("stepd.")) return "the prefix \"stepd.\" is reserved; rename the type";
  if (!covers(grant, name)) {
    std::string allowed;
    for (const std::string& prefix : grant.prefixes.value_or(std::vector<std::string>{})) {
      allowed.append(allowed.empty() ? "" : " or ").append(text::in_quotes(prefix));
    }
    return "the worker's token only allows types that begin with " + allowed +
           "; create one for this type (see: stepctl token add --help)";
  }
  const engine::StepType* owner = catalogue.find(name);
  if (owner == nullptr || owner->is_of_workers()) return {};
  const bool is_remote = engine::plugin_id_of(*owner) == plugin::remote_plugin_id;
  return (is_remote ? "a step server" : "the plugin " + owner->plugin) +
         " offers it already; rename or remove one of the two, and restart the worker";
}

boost::json::object read_steps(std::string_view steps) {
  if (!steps.starts_with('{') || steps.size() > description_bytes_max) {
    reject_field("steps", "an object of at most 4 MiB");
  }
  if (const auto fault = text::find_syntax_fault(steps, description_depth_max)) {
    reject_field("steps", "valid JSON: " + fault->message);
  }
  boost::json::object described = std::move(text::value_of(steps).as_object());
  if (described.size() > described_types_max) {
    reject_field("steps", "at most " + std::to_string(described_types_max) + " step types");
  }
  return described;
}

/// The order of fields does not matter, and all hosts compute the same value.
engine::ModuleHash pool_of(const std::string& label, const boost::json::value& steps) {
  const std::string digest = plugin::sha256(text::in_quotes(label) + text::comparable(steps));
  std::uint64_t hash = 0;
  for (const char byte : digest.substr(0, sizeof hash)) {
    hash = (hash << 8U) | static_cast<unsigned char>(byte);
  }
  return engine::pool_build(hash);
}

Hello with_types(Hello hello, std::string_view steps, const Grant& grant,
                 const engine::Catalogue& catalogue) {
  boost::json::object accepted;
  text::JsonChildren texts;
  for (const auto& entry : read_steps(steps)) {
    const std::string_view name = entry.key();
    std::string obstacle = obstacle_to(name, grant, catalogue);
    if (const auto fault = text::find_fault(texts.child(steps, name), description_depth_max)) {
      obstacle =
          "its description cannot be kept: " + text::readable(fault->message, warning_bytes_max);
    }
    try {
      if (obstacle.empty()) hello.types.push_back(read_worker_type(name, entry.value()));
    } catch (const InvalidType& error) {
      obstacle = "the worker " + text::readable(error.what(), warning_bytes_max);
    }
    if (obstacle.empty()) {
      accepted.emplace(name, entry.value());
      continue;
    }
    hello.warnings.push_back("the step type " +
                             text::in_quotes(text::readable(name, label_bytes_max)) +
                             " is omitted: " + obstacle);
  }
  std::ranges::sort(hello.types, {}, &engine::StepType::name);
  const engine::ModuleHash unlabelled = pool_of(hello.build_label, std::move(accepted));
  hello.pool =
      hello.labels.empty() ? unlabelled : pool_of(json_list(hello.labels), unlabelled.value);
  hello.description_bytes = steps.size();
  for (engine::StepType& type : hello.types) {
    type.module = hello.pool;
    type.workers.labels = hello.labels;
    type.workers.unlabelled = unlabelled;
    type.plugin = hello.build_label.empty() ? "workers" : "workers " + hello.build_label;
  }
  return hello;
}

/// A call with an unreadable ticket is left out, because another version may have made that.
void read_named_calls(Hello& hello, std::string_view list) {
  constexpr std::size_t named_calls_max = 50'000;
  if (!list.starts_with('[') || text::find_syntax_fault(list, description_depth_max)) {
    reject_field("calls", "a list");
  }
  std::vector<NamedCall>& calls = hello.calls;
  text::JsonCursor cursor(list);
  for (cursor.open(); cursor.more();) {
    const Message call(cursor.take());
    const std::uint64_t number =
        call.required("call", 1, static_cast<std::int64_t>(hello.last_call));
    const std::chrono::milliseconds elapsed(
        call.integer("elapsed_ms", 0, hello_ms_max).value_or(0));
    const auto ticket = read_ticket(call.string("ticket"));
    if (ticket) calls.push_back({number, *ticket, elapsed});
    if (!ticket || calls.size() == named_calls_max) hello.left.reset();
    if (hello.left) hello.left->named.push_back(ticket->call);
    if (calls.size() > named_calls_max) reject_field("calls", "at most 50,000 calls");
  }
  std::ranges::sort(calls, {}, &NamedCall::number);
  if (std::ranges::adjacent_find(calls, {}, &NamedCall::number) != calls.end()) {
    reject_field("calls", "a list that names each call once");
  }
}

/// A proxy is the socket's peer too, and the pids of a container mean nothing outside it.
int read_process(std::string_view json, const Grant& grant) {
  if (json.empty() || grant.peer == 0) return 0;
  const Message process(json);
  const plugin::ProcessIdentity named{process.integer("pid").value_or(0),
                                      process.string("pid_namespace"), process.string("boot_id")};
  plugin::ProcessIdentity peer = plugin::own_identity();
  peer.pid = grant.peer;
  return named == peer && !peer.pid_namespace.empty() && !peer.boot_id.empty() ? grant.peer : 0;
}

std::size_t read_optional_slots(const Message& message, std::string_view name) {
  return static_cast<std::size_t>(message.integer(name, 0, slots_max).value_or(0));
}

/// These texts are only shown, so one that is too long is cut.
std::string read_shown(const Message& message, std::string_view name) {
  constexpr std::size_t bytes_max = 600;
  return text::readable(message.string(name), bytes_max);
}

PluginBuild read_plugin(std::string_view json) {
  if (json.empty()) return {};
  const Message plugin(json);
  return {.file = read_shown(plugin, "file"),
          .name = read_shown(plugin, "name"),
          .version = read_shown(plugin, "version"),
          .sha256 = read_shown(plugin, "sha256")};
}

}  // namespace

std::vector<RefusedFile> read_refusals(const Message& message) {
  constexpr std::size_t files_max = 20;
  const std::string_view list = message.json("files");
  if (!list.starts_with('[') || text::find_syntax_fault(list, description_depth_max)) {
    reject_field("files", "a list");
  }
  std::vector<RefusedFile> files;
  text::JsonCursor cursor(list);
  for (cursor.open(); files.size() < files_max && cursor.more();) {
    const Message file(cursor.take());
    files.push_back(
        {read_shown(file, "file"), read_shown(file, "sha256"), read_shown(file, "reason")});
  }
  return files;
}

bool covers(const Grant& grant, std::string_view step_type) {
  if (!grant.prefixes) return true;
  return std::ranges::any_of(*grant.prefixes, [step_type](const std::string& prefix) {
    return step_type.starts_with(prefix);
  });
}

Hello read_hello(const Message& message, const Grant& grant,
                 const engine::Catalogue& catalogue) try {
  using std::chrono::milliseconds;
  if (message.string("type") != "hello") reject_field("type", "\"hello\" in the first message");
  if (message.json("protocol") != "1") {
    reject_field("protocol", "1, the only version that this stepd knows");
  }
  Hello hello;
  hello.name = read_label(message, "name");
  if (hello.name.empty()) reject_field("name", "a string that is not empty");
  hello.build_label = read_label(message, "build");
  hello.labels = read_worker_labels(message.json_unless_null("labels"));
  hello.runs_plugin = message.flag("runs_plugin");
  hello.plugin = read_plugin(message.json_unless_null("plugin"));
  hello.process = read_process(message.json_unless_null("process"), grant);
  hello.slots = message.required("slots", 1, slots_max);
  hello.turn_slots = read_optional_slots(message, "turn_slots");
  hello.isolated_slots = read_optional_slots(message, "isolated_slots");
  hello.keeps_calls = message.flag("keeps_calls");
  hello.has_call_leases = hello.keeps_calls && message.flag("call_leases");
  hello.keeps_stuck_calls = message.flag("keeps_stuck_calls");
  hello.has_fragments = message.flag("fragments");
  hello.is_draining = hello.has_call_leases && message.flag("draining");
  hello.age = milliseconds(message.integer("age_ms", 0, hello_ms_max).value_or(0));
  hello.stop_limit =
      milliseconds(std::min(message.integer("stop_limit_ms").value_or(60'000), hello_ms_max));
  hello.session = message.string("session");
  if (!hello.session.empty()) {
    hello.received = message.required("received");
    const std::string_view calls = message.json_unless_null("calls");
    if (calls.empty() && !hello.has_call_leases) return hello;
    hello.last_call = message.required("last_call", 0, Message::integer_max / 2);
    // A draining session may have been split, and then has only some of the calls.
    if (hello.has_call_leases && !hello.is_draining) hello.left.emplace();
    if (!calls.empty()) read_named_calls(hello, calls);
    if (hello.calls.empty() && !hello.has_call_leases) return hello;
  } else if (hello.has_call_leases) {
    hello.last_call = static_cast<std::uint64_t>(
        message.integer("last_call", 0, Message::integer_max / 2).value_or(0));
  }
  return with_types(std::move(hello), message.json("steps"), grant, catalogue);
} catch (const BadMessage& error) {
  throw Refusal("bad_hello", std::string("the worker's hello is invalid: ") + error.what());
}

}  // namespace stepd::workers
