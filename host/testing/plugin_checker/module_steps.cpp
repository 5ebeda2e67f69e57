#include "host/testing/plugin_checker/module_steps.hpp"

#include <boost/json.hpp>

#include "base/json/completed.hpp"
#include "base/json/json_value.hpp"
#include "base/schema/schema.hpp"

namespace stepd::workshop {

namespace json = boost::json;

namespace {

std::string list_of(const plugin::PluginDescription& description) {
  std::string list;
  for (const auto& step : description.steps) {
    list += (list.empty() ? "" : ", ") + step.type.name;
  }
  return list.empty() ? "no step types at all" : list;
}

}  // namespace

const engine::StepType* type_named(const plugin::PluginDescription& description,
                                   const std::string& name, const std::string& file,
                                   Report& report) {
  for (const auto& step : description.steps) {
    if (step.type.name != name) continue;
    if (!step.type.is_function) return &step.type;
    report.say("error: " + name + " " + std::string(function_is_not_called));
    return nullptr;
  }
  report.say("error: " + file + " offers no step type " + name + "; it offers " +
             list_of(description));
  return nullptr;
}

std::optional<text::JsonText> completed(const engine::StepType& type, const std::string& text,
                                        Report& report) {
  json::value args = text::value_of(text);
  if (type.args_schema.empty()) return text::JsonText(text);
  const auto verdict = text::check_and_complete(args, type.args_schema, {});
  for (const auto& problem : verdict.problems) {
    report.say("error: the arguments of " + type.name + ": " +
               (problem.pointer.empty() ? "" : problem.pointer + ": ") + problem.message);
  }
  if (!verdict.problems.empty()) return std::nullopt;
  return text::JsonText(verdict.completed ? text::completed(text, args) : text);
}

}  // namespace stepd::workshop
