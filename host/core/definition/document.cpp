#include "host/core/definition/document.hpp"

#include <algorithm>
#include <map>
#include <ranges>
#include <utility>

#include "base/cel/expression.hpp"
#include "base/json/json_cursor.hpp"
#include "host/core/definition/value_reads.hpp"
#include "model/job_files.hpp"

namespace stepd::engine {
namespace {

using expression::Expression;
using expression::Read;
using ParsedExpression = std::variant<Expression, expression::SyntaxError>;

void append_key(std::string& object, std::string_view key) {
  if (object.back() != '{') object += ',';
  text::append_quoted(object, key);
  object += ':';
}

std::span<const std::string> path_of(const Read& read) { return read.path; }
std::span<const std::string> path_of(const ValuePath& path) { return path; }

/// The variable `steps`, with only the steps that these paths name.
template <class Paths>
std::string steps_object(const Document& document, const Paths& paths) {
  std::string object = "{";
  std::vector<std::string_view> added;
  for (const auto& each : paths) {
    const std::span<const std::string> path = path_of(each);
    if (path.size() < 2 || path[0] != "steps" || std::ranges::count(added, path[1]) != 0) continue;
    added.emplace_back(path[1]);
    const auto output = document.step_output(path[1]);
    if (!output) continue;
    append_key(object, path[1]);
    object += output->empty() ? "{" : R"({"output":)";
    object += *output;
    object += '}';
  }
  object += '}';
  return object;
}

/// The variables of one expression.
class Bindings {
 public:
  Bindings(const Document& document, const Expression& expression)
      : document_(document), expression_(expression) {}

  std::string_view operator()(std::string_view name) {
    if (name == "steps" && steps_.empty()) steps_ = steps_object(document_, expression_.reads());
    const std::string_view value =
        name == "steps" ? steps_ : document_.variable(name, name == "job" ? job_ : tenant_);
    if (document_.parts == nullptr || !text::has_stand_in(value)) return value;
    const auto [known, is_new] = opened_.try_emplace(std::string(name));
    if (is_new)
      known->second =
          opened(value, reads_of_variable(name), *document_.parts, expression::cost_max);
    return known->second;
  }

  /// The same, and `now` as JSON.
  std::string_view recorded(std::string_view name) {
    const std::string_view value = (*this)(name);
    if (!value.empty() || name != "now" || !document_.now) return value;
    return now_ = std::get<text::JsonText>(evaluate(name, document_)).text();
  }

 private:
  [[nodiscard]] ValueReads reads_of_variable(std::string_view name) const {
    ValueReads reads;
    const std::span<const std::string> path = expression_.reads().front().path;
    expression_.is_path() ? void(reads.add(path.first(path.size() - 1))) : reads.add(expression_);
    return std::move(reads.members[std::string(name)]);
  }

  const Document& document_;
  const Expression& expression_;
  std::map<std::string, std::string> opened_;
  std::string steps_;
  std::string now_;
  std::string job_;
  std::string tenant_;
};

Error failure(std::string_view source, const std::string& why) {
  return {.code = "bad_arguments",
          .message = "the expression " + text::in_quotes(source) + " failed: " + why};
}

Resolution resolution_of(std::string_view source,
                         std::variant<text::JsonText, expression::EvaluationError> result) {
  if (auto* value = std::get_if<text::JsonText>(&result)) return std::move(*value);
  return failure(source, std::get<expression::EvaluationError>(result).message);
}

Resolution run(std::string_view source, const ParsedExpression& parsed, const Document& document) {
  const auto* expression = std::get_if<Expression>(&parsed);
  if (!expression) return failure(source, std::get<expression::SyntaxError>(parsed).message);
  Bindings bindings(document, *expression);
  return resolution_of(source, expression->evaluate(std::ref(bindings), document.now));
}

std::variant<bool, Error> truth_of(std::string_view source, Resolution result) {
  if (auto* error = std::get_if<Error>(&result)) return std::move(*error);
  const std::string_view value = std::get<text::JsonText>(result).view();
  if (value == "true" || value == "false") return value == "true";
  return failure(source, "a condition must be true or false; compare the value with something");
}

/// Adds one read to the object of recorded values, unless it is there or does not fit.
void record_value(std::string& values, const Read& read, Bindings& bindings) {
  constexpr std::size_t value_bytes_max = 200;
  std::string name = read.path.front();
  std::string_view value = bindings.recorded(name);
  for (const std::string& field : read.path | std::views::drop(1)) {
    name.append(".").append(field);
    if (!value.empty()) value = text::child(value, field);
  }
  std::string shown;
  if (read.is_test) {
    name = "has(" + name + ")";
    shown = value.empty() ? "false" : "true";
  } else if (value.size() > value_bytes_max || text::has_stand_in(value)) {
    shown = text::in_quotes("(" + std::to_string(whole_size(value)) + " bytes)");
  } else {
    shown = text::without_blanks(value);
  }
  const std::string key = text::in_quotes(name) + ':';
  const std::size_t size = values.size() + key.size() + shown.size() + 2;
  if (shown.empty() || size > flow_limits::condition_values_bytes_max) return;
  if (values.size() > 1 && !text::child(values + '}', name).empty()) return;
  append_key(values, name);
  values += shown;
}

/// `paths` are sorted and agree in their first `depth` names.
template <class Child>
void append_members(std::string& out, std::span<const ValuePath> paths, std::size_t depth,
                    const Child& child);

void append_projection(std::string& out, std::string_view value, std::span<const ValuePath> paths,
                       std::size_t depth) {
  const bool is_object = text::JsonCursor(value).kind() == text::JsonCursor::Kind::object;
  if (paths.front().size() == depth || !is_object || text::is_stand_in(value)) {
    out += text::without_blanks(value);
    return;
  }
  append_members(out, paths, depth,
                 [value](std::string_view name) { return text::child(value, name); });
}

template <class Child>
void append_members(std::string& out, std::span<const ValuePath> paths, std::size_t depth,
                    const Child& child) {
  out += '{';
  while (!paths.empty()) {
    const std::string& name = paths.front()[depth];
    const auto end =
        std::ranges::find_if(paths, [&](const ValuePath& path) { return path[depth] != name; });
    const auto count = static_cast<std::size_t>(end - paths.begin());
    if (const std::string_view value = child(name); !value.empty()) {
      append_key(out, name);
      append_projection(out, value, paths.first(count), depth + 1);
    }
    paths = paths.subspan(count);
  }
  out += '}';
}

}  // namespace

std::string_view Document::variable(std::string_view name, std::string& buffer) const {
  for (const Variable& each : variables | std::views::reverse) {
    if (each.name == name) return each.value;
  }
  if (name == "args") return job.args.empty() ? "{}" : job.args.view();
  if (name == "tenant") {
    if (buffer.empty()) buffer = text::in_quotes(job.tenant);
    return buffer;
  }
  if (name == "job") {
    const JobId outermost = job.enclosure ? job.enclosure->outermost : id;
    if (!buffer.empty()) return buffer;
    const std::string first = to_text(job.first_id != JobId{} ? job.first_id : outermost);
    const std::string own = job.reads_first_id ? first : to_text(outermost);
    buffer = R"({"id":")" + own + R"(","first_id":")" + first + R"(","files":")";
    return buffer.append(job_folders_name).append("/").append(first).append("\"}");
  }
  if (name == "steps" || job.scope.empty()) return {};
  return text::child(job.scope.view(), name);
}

std::optional<std::string_view> Document::step_output(std::string_view step) const {
  if (const auto own = find_step(job, step)) return output_of ? output_of(*own) : "";
  const std::string_view steps = job.scope.empty() ? "" : text::child(job.scope.view(), "steps");
  const std::string_view outer = steps.empty() ? "" : text::child(steps, step);
  if (outer.empty()) return std::nullopt;
  return text::child(outer, "output");
}

Resolution evaluate(std::string_view source, const Document& document, expression::Syntax syntax) {
  return run(source, Expression::parse(source, syntax), document);
}

Resolution evaluate_text(std::string_view source, const Document& document,
                         expression::Syntax syntax) {
  std::string unused;
  const bool names_secrets = document.names_secrets && document.variable("secret", unused).empty();
  return run(source,
             names_secrets ? Expression::parse_secret_text(source, syntax)
                           : Expression::parse_text(source, syntax),
             document);
}

std::variant<bool, Error> evaluate_condition(std::string_view source, const Document& document) {
  return truth_of(source, evaluate(source, document));
}

Chosen choose(std::span<const std::string_view> conditions, const Document& document) {
  constexpr std::size_t parse_cost_per_byte = 16;
  Choice choice;
  std::size_t cost = 0;
  std::string values = "{";
  for (std::uint32_t branch = 0; branch < conditions.size() && !choice.branch; ++branch) {
    const std::string_view source = conditions[branch];
    if (source.empty()) {
      choice.branch = branch;
      break;
    }
    const ParsedExpression parsed = Expression::parse(source);
    cost += parse_cost_per_byte * source.size();
    const auto* expression = std::get_if<Expression>(&parsed);
    if (!expression) {
      return {failure(source, std::get<expression::SyntaxError>(parsed).message), cost};
    }
    Bindings bindings(document, *expression);
    expression::Metered metered = expression->evaluate_metered(std::ref(bindings), document.now);
    cost += metered.cost;
    auto holds = truth_of(source, resolution_of(source, std::move(metered.result)));
    if (auto* error = std::get_if<Error>(&holds)) return {std::move(*error), cost};
    for (const Read& read : expression->reads()) {
      record_value(values, read, bindings);
      cost += bindings(read.path.front()).size();  // recording may scan the whole variable
    }
    if (std::get<bool>(holds)) choice.branch = branch;
  }
  choice.values = text::JsonText(values + '}');
  return {std::move(choice), cost};
}

std::string error_json(const Error& error) {
  std::string json = R"({"code":)" + text::in_quotes(error.code);
  json += R"(,"message":)" + text::in_quotes(error.message);
  json.append(R"(,"details":)").append(error.details.empty() ? "null" : error.details.view());
  return json + '}';
}

std::string project(const Document& document, std::span<const ValuePath> paths) {
  std::vector<ValuePath> sorted(paths.begin(), paths.end());
  std::ranges::sort(sorted);
  std::string out;
  std::string buffer;
  append_members(out, sorted, 0, [&](std::string_view name) -> std::string_view {
    buffer = name == "steps" ? steps_object(document, sorted) : std::string();
    return name == "steps" ? std::string_view(buffer) : document.variable(name, buffer);
  });
  return out;
}

}  // namespace stepd::engine
