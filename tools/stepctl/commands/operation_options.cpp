#include "tools/stepctl/commands/operation_options.hpp"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <boost/json.hpp>
#include <cerrno>
#include <charconv>
#include <fstream>
#include <system_error>

#include "base/encoding/utf8.hpp"
#include "base/text/whole_text.hpp"
#include "tools/stepctl/client/job_reader.hpp"
#include "tools/stepctl/client/json_text.hpp"

namespace stepd::stepctl {
namespace {

using operations::Flag;
using operations::Member;

bool is_place(const Flag& flag) { return !flag.words.starts_with('-'); }

const boost::json::object& one_of_many(const Member& member) {
  return member.type() == "array" ? member.schema.at("items").as_object() : member.schema;
}

/// Empty for a whole number within the member's bounds.
std::string number_trouble(const Member& member, const std::string& text) {
  std::int64_t number = 0;
  const char* const end = text.data() + text.size();
  const auto read = std::from_chars(text.data(), end, number);
  const bool is_whole = !text.empty() && read.ec == std::errc() && read.ptr == end;
  const json::value* least = member.schema.if_contains("minimum");
  if (is_whole && (least == nullptr || number >= least->as_int64())) return {};
  if (least == nullptr) return text + " is not an integer";
  const std::string from = json::serialize(*least);
  if (least->as_int64() >= 0) return text + " is not an integer of at least " + from;
  return "an integer from " + from + " to " + json::serialize(member.schema.at("maximum")) +
         " is required" + (text.empty() ? "" : ", not " + text);
}

bool takes_json(const Member& member) {
  return member.type() == "object" || (member.type().empty() && !member.schema.contains("enum"));
}

/// As it is typed, or what stands in @FILE.
std::string json_meant(const std::string& typed) try {
  if (!typed.starts_with('@')) return typed;
  constexpr std::size_t bytes_max = std::size_t{64} << 20U;
  const std::string name = typed.substr(1);
  std::ifstream file(name, std::ios::binary);
  if (!file) throw std::system_error(errno, std::generic_category(), "cannot read " + name);
  std::string whole(text::without_mark(text::whole_text(file, name, bytes_max)));
  demand_json(whole, name);
  return whole;
} catch (const std::runtime_error& error) {
  throw CLI::ValidationError(error.what());
}

CLI::Option* add_option(CLI::App* app, const Flag& flag, Asked& asked) {
  std::vector<std::string>& given = asked.given[flag.member];
  if (!flag.value.empty()) {
    return app->add_flag_callback(
        flag.words, [&given, value = flag.value] { given = {value}; }, flag.help);
  }
  const Member& member = *asked.operation->find(flag.member);
  const auto blank = std::min(flag.words.find(' '), flag.words.size());
  const std::string name = flag.words.substr(0, blank);
  const std::string value = flag.words.substr(std::min(blank + 1, flag.words.size()));
  CLI::Option* option = nullptr;
  if (value == "FILE" || name == "FILE") {
    option = app->add_option(name, asked.files[flag.member], flag.help);
  } else if (member.type() == "array") {
    option = app->add_option(name, given, flag.help)->take_all()->allow_extra_args(false);
  } else if (takes_json(member)) {
    option = app->add_option_function<std::string>(
        name, [&given](const std::string& text) { given = {json_meant(text)}; }, flag.help);
  } else {
    option = app->add_option_function<std::string>(
        name, [&given](const std::string& text) { given = {text}; }, flag.help);
  }
  option->type_name(value);
  const std::vector<std::string>& choices = asked.operation->command.one_of;
  option->required(member.required && !std::ranges::contains(choices, name));
  if (const json::value* words = one_of_many(member).if_contains("enum")) {
    std::vector<std::string> known;
    for (const json::value& word : words->as_array()) known.emplace_back(word.as_string());
    option->check(CLI::IsMember(known));
  }
  if (member.type() == "integer" && !is_place(flag)) {
    option->check([&member](const std::string& text) { return number_trouble(member, text); });
  }
  return option;
}

/// A filter stands where the id does, so what was read as the id is what comes after it.
std::string settle_places(ActOnJob& act, std::string& id, std::string& second) {
  if (act.is_on_many()) {
    if (!id.empty() && !second.empty()) return "give a job's ID or a filter, not both";
    // `job retry ID --step NAME` would otherwise look for a step named like the id.
    const bool is_job_id = id.size() == 36 && std::ranges::count(id, '-') == 4;
    if (is_job_id && !act.selection.text("step").empty()) {
      return "give a job's ID or a filter, not both: --step selects jobs by a step type";
    }
    if (second.empty()) second = std::exchange(id, "");
    return {};
  }
  if (!id.empty()) return {};
  return "which job? give its ID, or a filter: --state, --name, --key, --attention";
}

}  // namespace

void add_options(CLI::App* app, Asked& asked) {
  const operations::Command& command = asked.operation->command;
  for (const Flag& flag : command.flags) add_option(app, flag, asked);
  for (const std::string& one : command.one_of) {
    for (const std::string& other : command.one_of) {
      if (one != other) app->get_option(one)->excludes(app->get_option(other));
    }
  }
}

void add_options(CLI::App* app, ActOnJob& act) {
  add_options(app, act.asked);
  for (const Flag& flag : act.asked.operation->command.flags) {
    if (is_place(flag)) app->get_option(flag.words)->required(false);
  }
  const std::string& id = act.asked.operation->id;
  if (id == "write_off_job") return;  // Each job needs its own look.
  app->get_option("ID")->description("The job's id; omit it to use a filter");
  const json::object& filter =
      operations::operation("act_on_jobs").find("filter")->schema.at("properties").as_object();
  for (const Flag& flag : act.selection.operation->command.flags) {
    if (filter.contains(flag.member)) add_option(app, flag, act.selection);
  }
  app->add_flag("-y,--yes", act.yes,
                id == "rerun_job" ? "Do not ask about a filter, or about cleanups that have run"
                                  : "With a filter: do not ask for confirmation");
  if (id == "rerun_job") {
    app->add_flag("--even-if-rerun", act.even_if_rerun,
                  "With a filter: include jobs that were already rerun");
    app->add_flag("--dry-run", act.dry_run, "With --failed: only show what would be kept and run")
        ->needs("--failed")
        ->excludes("--from");
  }
  if (id != "rerun_job" && id != "undo_job") return;
  add_options(app, act.wait, "Wait until the new job has settled");
}

void add_options(CLI::App* app, Waiting& wait, const std::string& help) {
  CLI::Option* flag = app->add_flag("-w,--wait", wait.wanted, help);
  app->add_option_function<std::string>(
         "--timeout", [&wait](const std::string& text) { wait.at_most = parse_span(text); },
         "With --wait: the longest time to wait; the job keeps running afterwards")
      ->type_name("SPAN")
      ->needs(flag)
      ->check([](const std::string& text) {
        return parse_span(text) ? std::string() : text + " is not a duration such as 30s";
      });
}

void add_options(CLI::App* app, ApplyFiles& apply) {
  app->add_option("PATH", apply.paths, "A YAML or JSON file, or a folder of them; - is stdin")
      ->required()
      ->type_name("");
  add_options(app, apply.asked);
}

void add_options(CLI::App* app, StartChoice& start) {
  app->add_option("--queue", start.queue, "Run the job in this queue")->type_name("QUEUE");
  CLI::Option* run_at =
      app->add_option("--run-at", start.run_at,
                      "Start the job at this time, such as 2030-12-31T09:00:00+01:00")
          ->type_name("TIME");
  app->add_option("--delay", start.delay, "Start the job after this duration, such as 2h")
      ->type_name("SPAN")
      ->excludes(run_at);
  app->add_option("--deadline", start.deadline,
                  "Roll the job back after this duration, such as 10s")
      ->type_name("SPAN");
}

void add_options(CLI::App* app, WorkflowChoice& workflow, const std::string& help) {
  app->add_option("--workflow", workflow.name, help)->type_name("NAME");
  app->add_option("--args", workflow.args,
                  "The arguments: a YAML or JSON file, - for stdin, or a JSON object")
      ->type_name("FILE");
}

void add_draft_options(CLI::App* app, std::string& file, WorkflowChoice& workflow) {
  app->add_option("FILE", file, "A job or a workflow, in YAML or JSON; - is stdin")->type_name("");
  add_options(app, workflow,
              "A stored workflow, NAME or NAME@VERSION; with FILE, one of its workflows");
}

std::string job_source_trouble(const Command& command) {
  const auto* submit = std::get_if<SubmitJobs>(&command);
  if (submit != nullptr && !submit->step_type.empty()) {
    const bool is_alone = submit->file.empty() && submit->workflow.name.empty();
    return is_alone ? "" : "give only one of FILE, --workflow and --step";
  }
  const auto trouble_of = [](const auto& each) -> std::string {
    if constexpr (requires { each.workflow.args; }) {
      if (each.file.empty() && each.workflow.name.empty())
        return "FILE is required, or --workflow NAME";
      if (each.file == "-" && each.workflow.args == "-") {
        return "stdin (-) can be the job or --args, not both: give one of them as a file";
      }
    }
    return {};
  };
  if (submit != nullptr && !submit->file.empty()) {
    if (!submit->workflow.name.empty()) return "give FILE or --workflow, not both";
    if (!submit->workflow.args.empty()) return "--args requires --workflow or --step";
  }
  return std::visit(trouble_of, command);
}

std::string trouble_in(const Asked& asked) {
  for (const Flag& flag : asked.operation->command.flags) {
    const std::string text = asked.text(flag.member);
    const Member& member = *asked.operation->find(flag.member);
    const bool is_object = member.type() == "object";
    if (!takes_json(member) || text.empty()) continue;
    const std::optional<json::value> value = parse_json(text);
    if (value && (!is_object || value->is_object())) continue;
    const std::string name = flag.words.substr(0, flag.words.find(' '));
    // NOLINTNEXTLINE(performance-inefficient-string-concatenation): runs once
    if (is_object) return name + " must be a JSON object, not " + text;
    const bool meant_format = name == "--output" && (text == "json" || text == "table");
    // NOLINTNEXTLINE(performance-inefficient-string-concatenation): runs once
    return name + " must be JSON, not " + text +
           (meant_format ? "; give the print format before the command: stepctl --output " + text +
                               " " + asked.operation->command.name + " ..."
                         : " (a string needs its quotes: '\"text\"')");
  }
  return {};
}

std::string complete(ActOnJob& act) {
  std::string id = act.asked.text("id");
  std::string second;
  const Member* place = nullptr;
  for (const Flag& flag : act.asked.operation->command.flags) {
    if (!is_place(flag) || flag.member == "id") continue;
    place = act.asked.operation->find(flag.member);
    second = act.asked.text(flag.member);
  }
  if (std::string trouble = settle_places(act, id, second); !trouble.empty()) return trouble;
  if (place == nullptr && !second.empty()) return "give a job's ID or a filter, not both";
  if (place != nullptr && place->type() == "integer") {
    const std::string trouble = number_trouble(*place, second);
    if (!trouble.empty()) return act.verb() + ": " + trouble;
  }
  if (place != nullptr && place->required && second.empty()) return "STEP is required";
  if (act.verb() == "reschedule" && act.asked.text("run_at").empty() &&
      act.asked.text("delay").empty()) {
    return "give the new start: --run-at TIME or --delay SPAN";
  }
  if (act.wait.wanted && act.is_on_many()) return "--wait is for one job, given by its ID";
  if (act.even_if_rerun && !act.is_on_many()) {
    return "--even-if-rerun is for a filter; a job given by its ID is always rerun";
  }
  act.asked.given["id"].clear();
  if (!id.empty()) act.asked.set("id", id);
  if (place != nullptr) act.asked.given[place->name].clear();
  if (!second.empty()) act.asked.set(place->name, second);
  return trouble_in(act.asked);
}

}  // namespace stepd::stepctl
