#include "host/core/definition/reference_check.hpp"

#include <algorithm>
#include <array>
#include <boost/json/value.hpp>
#include <span>
#include <utility>

#include "base/cel/expression.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "base/json/json_value.hpp"
#include "base/text/spelling.hpp"

namespace stepd::engine {

/// One reference, or one read of an expression.
struct ReferenceCheck::Use {
  ValuePath path;
  std::string written;  // "/steps/a/output" or "steps.a.output"
  std::string pointer;
  Findings& findings;
  const Reference* reference = nullptr;  // null: it is of an expression
  std::string_view source{};             // of that expression
  bool is_text = false;
  const StepType* taker = nullptr;

  void refuse(std::string_view code, const std::string& why) const {
    findings.refuse({std::string(code), pointer, about(why)});
  }
  void warn(std::string_view code, const std::string& why) const {
    findings.warn({std::string(code), pointer, about(why)});
  }
  /// An expression may never get to the read, or may hide its error.
  [[nodiscard]] bool may_be_guarded(const Site& site) const {
    if (reference != nullptr) return false;
    return !site.conditions.empty() ||
           std::ranges::any_of(std::array{"has(", " in ", "?", "||", "&&"},
                               [this](const char* guard) { return source.contains(guard); });
  }
  [[nodiscard]] std::string about(const std::string& why) const {
    return "refers to " + text::in_quotes(written) + ", " + why;
  }
};

namespace {

using expression::Expression;

/// What a workflow finds under /args (M3).
bool is_of_message(std::string_view member) {
  constexpr std::array<std::string_view, 5> members{"id", "type", "correlation", "body", "headers"};
  return std::ranges::find(members, member) != members.end();
}
constexpr const char* no_such_member =
    "but a message has only /args/id, /args/type, /args/correlation, /args/body and /args/headers";
constexpr const char* now_has_no_fields =
    "but now is a timestamp and has no fields; call a method, as in now.getHours('Europe/Berlin')";
constexpr const char* misplaced_secret =
    "but a secret can only be a whole placeholder, as in {\"$text\": \"Bearer ${secret.NAME}\"}, "
    "in the args of a step type and outside \"$default\"";

/// What the text is, without reading what may be long.
text::JsonTypes types_of(std::string_view part) {
  const char first = part.front();
  if (first == '{' || first == '[') part = first == '{' ? "{}" : "[]";
  return text::types_of(text::value_of(first == '"' ? R"("")" : part));
}

std::string dotted(const ValuePath& path) {
  std::string joined;
  for (const std::string& name : path) joined.append(joined.empty() ? "" : ".").append(name);
  return joined;
}

/// The source tests this path with has().
bool tests_path(std::string_view source, bool is_text, ValuePath path) {
  const auto parsed = is_text ? Expression::parse_text(source) : Expression::parse(source);
  const auto* expression = std::get_if<Expression>(&parsed);
  const expression::Read test{std::move(path), true};
  return expression && std::ranges::count(expression->reads(), test) != 0;
}

bool tests_output(std::string_view source, bool is_text, const std::string& step) {
  return tests_path(source, is_text, {"steps", step, "output"});
}

void append_all(std::vector<std::string>& to, const std::vector<std::string>& more) {
  to.insert(to.end(), more.begin(), more.end());
}

std::string unknown_variable(const std::string& name, const Site& site, bool is_reference) {
  const bool is_running = site.time == Site::Time::running;
  if (is_reference && is_running && site.variables.empty()) {
    return "but a reference begins with /args or with /steps/STEP/output";
  }
  std::vector<std::string_view> known{"args", "tenant"};
  if (is_running) known.insert(known.end(), {"steps", "job", "now"});
  known.insert(known.end(), site.variables.begin(), site.variables.end());
  return "but the variables here are " + text::listed(known) + text::suggestion(name, known);
}

}  // namespace

void Findings::refuse(text::Problem problem) {
  if (!is_full()) problems.push_back(std::move(problem));
}

void Findings::warn(text::Problem warning) {
  if (warnings.size() < text::problems_max) warnings.push_back(std::move(warning));
}

void ReferenceCheck::check(References found, const std::string& pointer, const Site& site,
                           Findings& findings) {
  for (text::Problem& problem : found.problems) {
    problem.pointer.insert(0, pointer);
    findings.refuse(std::move(problem));
  }
  for (const Reference& reference : found.found) {
    if (findings.is_full()) return;  // looking for near words takes its time
    check_use({.path = text::pointer_tokens(reference.target).value_or(ValuePath{}),
               .written = reference.target,
               .pointer = pointer + reference.pointer,
               .findings = findings,
               .reference = &reference,
               .taker = site.taker},
              site);
  }
  const std::string* warned = nullptr;
  for (const Reference& placeholder : found.placeholders) {
    const std::string& name = placeholder.target;
    const bool is_ours = name == "now" || name == "secret" || is_variable(name, site);
    if ((warned && *warned == placeholder.pointer) || !is_ours || !job_.definition.expressions)
      continue;
    warned = &placeholder.pointer;
    findings.warn(placeholder_warning(placeholder, pointer));
  }
  for (EmbeddedExpression& expression : found.expressions) {
    expression.pointer.insert(0, pointer);
    if (job_.definition.expressions) {
      check_expression(expression, site, findings);
      continue;
    }
    findings.warn({"expressions_off", expression.pointer,
                   "is an expression, but the job does not state expressions; add \"expressions\": "
                   "true to evaluate it, or false to pass it on as data"});
  }
}

/// Other placeholders, such as a shell's ${HOME}, are meant for the step.
bool ReferenceCheck::is_variable(const std::string& name, const Site& site) const {
  if (name == "args" || name == "steps" || name == "job" || name == "tenant") return true;
  if (std::ranges::count(site.variables, name) != 0) return true;
  return job_.outer && job_.outer->check.is_variable(name, job_.outer->site);
}

void ReferenceCheck::mark_secrets(References& found) const {
  if (!job_.definition.expressions || is_variable("secret", {})) return;
  for (EmbeddedExpression& each : found.expressions) {
    const bool is_default = (each.pointer + '/').find("/$default/") != std::string::npos;
    if (!each.is_text || is_default || each.source.find("secret") == std::string::npos) continue;
    const auto parsed = Expression::parse_secret_text(each.source);
    if (const auto* text = std::get_if<Expression>(&parsed)) each.secrets = text->secrets();
  }
}

void ReferenceCheck::check_template(const text::JsonText& json, const std::string& pointer,
                                    const Site& site, Findings& findings) {
  if (json.empty()) return;
  References found = references_in(text::value_of(json.view()), job_.definition.expressions);
  for (const Reference& secret : found.secrets) {
    findings.refuse({"not_allowed", pointer + secret.pointer,
                     "names a secret, which only the args of a step type can do; name it in the "
                     "step that uses it"});
  }
  check(std::move(found), pointer, site, findings);
}

void ReferenceCheck::check_expression(const EmbeddedExpression& expression, const Site& site,
                                      Findings& findings) {
  if (findings.is_full()) return;
  const std::string& source = expression.source;
  const auto parsed = !expression.secrets.empty() ? Expression::parse_secret_text(source)
                      : expression.is_text        ? Expression::parse_text(source)
                                                  : Expression::parse(source);
  if (const auto* error = std::get_if<expression::SyntaxError>(&parsed)) {
    return findings.refuse({"bad_expression", expression.pointer,
                            "is not a valid expression at position " +
                                std::to_string(error->offset + 1) + ": " + error->message});
  }
  for (const expression::Read& read : std::get<Expression>(parsed).reads()) {
    check_use({.path = read.path,
               .written = dotted(read.path),
               .pointer = expression.pointer,
               .findings = findings,
               .source = source,
               .is_text = expression.is_text},
              site);
  }
}

void ReferenceCheck::check_use(const Use& use, const Site& site) {
  const std::string name = use.path.empty() ? "" : use.path.front();
  const bool is_running = site.time == Site::Time::running;
  if (name == "output" && site.may_lack_output) return check_doubtful_output(use, site);
  if (name == "outcome" && use.path.size() > 1 && site.step &&
      job_.definition.steps[*site.step].is_finally) {
    const std::string& field = use.path[1];
    if (field != "state" && field != "error" && field != "output") {
      return use.refuse("bad_reference", "but outcome has only the fields state, error and output");
    }
    if (use.path.size() > 2 && use.reference != nullptr && !use.reference->has_default &&
        site.conditions.empty()) {
      return use.refuse("bad_reference",
                        "but outcome." + field + " may be null: add a \"$default\"");
    }
  }
  if (std::ranges::count(site.variables, name) != 0) return;
  if (name == "tenant" && use.path.size() == 1) return;
  if (name == "now" && is_running && !is_variable(name, site)) {
    if (use.path.size() > 1) use.refuse("bad_reference", now_has_no_fields);
    return;
  }
  if (name == "secret" && !is_variable(name, site)) {
    return use.refuse("bad_reference", misplaced_secret);
  }
  if (name == "job" && is_running) {
    if (use.path.size() == 1) return;
    const std::string& field = use.path[1];
    if (use.path.size() == 2 && (field == "id" || field == "first_id" || field == "files")) return;
    return use.refuse("bad_reference", "but job has only the fields id, first_id and files");
  }
  const bool is_of_steps = name == "steps" && is_running;
  if (is_of_steps && !use.reference && use.path.size() < 3) {
    return use.refuse("bad_reference",
                      "but an expression must name a step's output: steps.ID.output, or "
                      "steps['my-id'].output");
  }
  const bool names_step = is_of_steps && use.path.size() >= 2;
  const auto own = names_step ? job_.by_id.find(use.path[1]) : job_.by_id.end();
  if (own != job_.by_id.end()) return check_step(use, site, own->second);
  if (job_.outer && !name.empty()) return check_outside(use, site, *job_.outer);
  if (names_step) return refuse_unknown_step(use);
  if (name == "args") return check_argument(use, site);
  use.refuse("bad_reference", unknown_variable(name, site, use.reference != nullptr));
}

void ReferenceCheck::check_doubtful_output(const Use& use, const Site& site) {
  if (use.reference != nullptr && use.reference->has_default) return;
  const std::string field = use.path.size() > 1 ? use.path[1] : "FIELD";
  const auto tests_it = [&field](const std::string& condition) {
    return tests_path(condition, false, {"output", field});
  };
  if (use.reference == nullptr && tests_path(use.source, use.is_text, {"output", field})) return;
  if (std::ranges::any_of(site.conditions, tests_it)) return;
  use.refuse("may_lack_output",
             "but a call in doubt is compensated too, and has no output: " +
                 std::string(use.reference != nullptr ? "add a \"$default\", " : "") +
                 "test it with has(output." + field +
                 "), use execute_key instead, or set only_if_done: true to park a step in doubt");
}

void ReferenceCheck::check_outside(const Use& use, const Site& site, const Outer& outer) {
  outer.reads.push_back(use.path);
  Site there = outer.site;
  append_all(there.conditions, site.conditions);
  append_all(there.guards, site.guards);
  there.is_in_handler = there.is_in_handler || site.is_in_handler;
  outer.check.check_use(use, there);
}

void ReferenceCheck::check_argument(const Use& use, const Site& site) {
  const JobDefinition& job = job_.definition;
  const bool come_later = job.args.empty() && (job.workflow || !job.args_template.empty());
  const bool is_message =
      site.time == Site::Time::message || (job.message && job.args.empty() && !come_later);
  if (is_message) {
    if (use.path.size() < 2 || is_of_message(use.path[1])) return;
    return use.refuse("bad_reference", no_such_member);
  }
  if (come_later) return check_declared(use);
  if (use.may_be_guarded(site)) return;
  std::string_view part = job.args.empty() ? "{}" : job.args.view();
  const auto missing = std::find_if(use.path.begin() + 1, use.path.end(), [&](const auto& token) {
    part = children_.child(part, token);
    return part.empty();
  });
  if (missing == use.path.end()) return check_fit(use, types_of(part));
  if ((use.reference && use.reference->has_default) || !site.conditions.empty() ||
      site.is_in_handler)
    return;
  const std::string fact = "and the job's args hold no " + text::in_quotes(*missing) + " there";
  use.reference ? use.refuse("bad_reference", fact) : use.warn("never_there", fact);
}

void ReferenceCheck::check_declared(const Use& use) {
  const auto& workflow = job_.definition.workflow;
  if (!workflow || workflow->args_schema.empty() || use.path.size() < 2) return;
  if (args_schema_.empty()) args_schema_ = text::StepSchema(workflow->args_schema);
  if (text::types_at(args_schema_.value(), std::span(use.path).subspan(1)).any()) return;
  std::vector<std::string_view> declared;
  const boost::json::value* properties = args_schema_.value().as_object().if_contains("properties");
  if (properties && properties->is_object() && !properties->get_object().contains(use.path[1]) &&
      use.findings.warnings.size() < text::suggestions_max) {
    for (const auto& member : properties->get_object()) declared.emplace_back(member.key());
  }
  use.warn("never_there", "which args_schema rules out" + text::suggestion(use.path[1], declared) +
                              ": correct the name, or declare it there");
}

void ReferenceCheck::refuse_unknown_step(const Use& use) const {
  std::string near;
  if (use.findings.problems.size() < text::suggestions_max) {
    std::vector<std::string_view> ids;
    ids.reserve(job_.by_id.size());
    for (const auto& [known, index] : job_.by_id) ids.push_back(known);
    std::ranges::sort(ids);
    near = text::suggestion(use.path[1], ids);
  }
  use.refuse(
      "unknown_step",
      "but the job has no step " + text::in_quotes(use.path[1]) + near +
          (use.reference ? "; to pass a value unchanged, wrap it in {\"$literal\": ...}" : ""));
}

void ReferenceCheck::check_step(const Use& use, const Site& site, StepIndex step) {
  const std::string& id = use.path[1];
  if (use.path.size() > 2 && use.path[2] != "output") {
    return use.refuse("bad_reference",
                      "but of a step there is only its output: /steps/" + id + "/output");
  }
  const auto is_compensation = [](const Site& place) {
    return std::ranges::count(place.variables, "execute_key") != 0;
  };
  // A compensation of one step has the id of the step that it undoes.
  const bool is_only_step = job_.outer && job_.definition.steps.size() == 1;
  if (site.step == step &&
      (is_compensation(site) || (is_only_step && is_compensation(job_.outer->site)))) {
    return use.refuse("not_before",
                      "but in compensate, the result of the step itself is named output: "
                      "write output.FIELD or /output/FIELD");
  }
  if (site.step && !job_.graph.precedes(step, *site.step)) {
    return use.refuse("not_before",
                      "but the step " + text::in_quotes(id) +
                          " does not come before this one, so its output is not there yet");
  }
  used_.push_back(step);
  const StepDefinition& source = job_.definition.steps[step];
  if (source.is_finally) return use.refuse("not_before", "but the outcome is fixed before finally");
  const bool is_in_finally = site.step && job_.definition.steps[*site.step].is_finally;
  if (is_in_finally && transaction_of(job_.definition) != step && !has_fallback(use, site, step)) {
    return use.refuse(
        "may_be_skipped",
        "but finally also runs if the step " + text::in_quotes(id) + " has not succeeded: " +
            (use.reference ? "add a \"$default\"" : "test it with has(steps." + id + ".output)"));
  }
  if (may_be_skipped(source) && !has_fallback(use, site, step)) {
    return use.refuse(
        "may_be_skipped",
        "but the step " + text::in_quotes(id) + " may be skipped: " +
            (use.reference ? "add a \"$default\"" : "test it with has(steps." + id + ".output)") +
            (site.step ? ", or give this step the same if, spelled alike" : ""));
  }
  // What a transaction makes the application alone knows.
  if (use.may_be_guarded(site) || transaction_of(job_.definition) == step) return;
  const StepType* type = job_.catalogue.find(source.type);
  if (use.path.size() < 3 || !type || type->output_schema.empty()) return;
  const auto given = text::types_at(type->output_schema.value(), std::span(use.path).subspan(3));
  if (given.any()) return check_fit(use, given);
  use.warn("never_there", "which no output of " + type->name + " has (see: GET /v1/step-types/" +
                              type->name + "): correct the name");
}

bool ReferenceCheck::has_fallback(const Use& use, const Site& site, StepIndex step) const {
  const StepDefinition& source = job_.definition.steps[step];
  if (use.reference ? use.reference->has_default
                    : tests_output(use.source, use.is_text, source.id)) {
    return true;
  }
  const auto is_guard = [&site](std::string_view condition) {
    return std::ranges::count(site.guards, condition) != 0;
  };
  const auto tests_it = [&source](const std::string& condition) {
    return tests_output(condition, false, source.id);
  };
  const bool is_in_finally = site.step && job_.definition.steps[*site.step].is_finally;
  return (!is_in_finally && std::ranges::any_of(conditions_of(source), is_guard)) ||
         std::ranges::any_of(site.conditions, tests_it);
}

/// Warns where nothing of these types is taken by the step's type.
void ReferenceCheck::check_fit(const Use& use, const text::JsonTypes& given) {
  if (!use.taker || !use.reference || use.taker->args_schema.empty()) return;
  const auto path = text::pointer_tokens(use.reference->pointer).value_or(ValuePath{});
  const auto taken = text::types_at(use.taker->args_schema.value(), path);
  if (taken.none() || (taken & given).any()) return;
  use.warn("never_fits", "which is " + text::in_words(given) + ", and must be " +
                             text::in_words(taken) +
                             ": correct the reference, or convert the value in an expression");
}

}  // namespace stepd::engine
