#include "host/core/definition/argument_syntax.hpp"

#include <algorithm>
#include <array>
#include <boost/algorithm/string/predicate.hpp>
#include <string>
#include <variant>

#include "base/cel/expression.hpp"
#include "base/encoding/utf8.hpp"
#include "base/json/json_cursor.hpp"
#include "model/flow.hpp"

namespace stepd::engine {
namespace {

using expression::Syntax;
using Sites = std::vector<SyntaxSite>;

/// Calls `visit` with the name and the value of each field or element. An element has no name.
template <class Visit>
void each_part(std::string_view json, const Visit& visit) {
  if (!json.starts_with('{') && !json.starts_with('[')) return;
  text::JsonCursor cursor(json);
  for (cursor.open(); cursor.more();) {
    const std::string name = json.starts_with('{') ? text::unquoted(cursor.key()) : "";
    visit(name, cursor.take());
  }
}

void add_text(Sites& sites, std::string_view json, Syntax syntax) {
  if (!json.starts_with('{')) return;
  const auto [pattern, cel, fallback] = text::fields_named(json, "$text", "$cel", "$default");
  if (pattern.starts_with('"') || cel.starts_with('"'))
    sites.push_back({.json = json, .syntax = syntax});
  add_text(sites, fallback, syntax);
}

/// The body has the language that a literal Content-Type names.
void add_request(Sites& sites, std::string_view args) {
  const auto [url, headers, body] = text::fields_named(args, "url", "headers", "body");
  add_text(sites, url, Syntax::url);
  each_part(headers, [&](const std::string& name, std::string_view value) {
    if (value.contains(R"(\")")) add_text(sites, value, Syntax::header);
    if (!boost::algorithm::iequals(name, "content-type") || !value.starts_with('"')) return;
    if (value.contains("json")) return add_text(sites, body, Syntax::json);
    if (value.contains("urlencoded")) return add_text(sites, body, Syntax::form);
    if (value.contains("xml") || value.contains("html")) add_text(sites, body, Syntax::html);
  });
}

/// A shell, Python and psql take code after `-c`. Only a shell's options are known to combine.
void add_script(Sites& sites, std::string_view request) {
  const auto [command, arguments] = text::fields_named(request, "command", "arguments");
  std::string_view option;
  each_part(arguments, [&](const std::string&, std::string_view argument) {
    const bool is_combined =
        command.ends_with(R"(sh")") && option.starts_with(R"("-)") && option.contains('c');
    if (option == R"("-c")" || is_combined) add_text(sites, argument, Syntax::shell);
    option = argument;
  });
}

/// A reference that stands for a whole filter is the author's choice, and so is an expression that
/// spells an operator.
void add_filter_values(Sites& sites, std::string_view json, bool is_in_filter) {
  constexpr std::array<std::string_view, 4> filters{"q", "query", "filter", "$match"};
  each_part(json, [&](const std::string& name, std::string_view value) {
    if (name == "$literal" || name == "documents") return;
    const bool is_object = value.starts_with('{');
    const auto [pointer, source] = text::fields_named(is_object ? value : "{}", "$ref", "$cel");
    if (pointer.empty() && source.empty()) {
      add_filter_values(sites, value, is_in_filter || std::ranges::contains(filters, name));
    } else if (is_in_filter && !name.empty() && !name.starts_with('$') && !source.contains('$')) {
      sites.push_back({.json = value, .is_filter_value = true});
    }
  });
}

bool is_sql_step(std::string_view type) {
  return (type.ends_with(".query") || type.ends_with(".sql")) &&
         (type.starts_with("sqlite.") || type.starts_with("postgres.") ||
          type.starts_with("mariadb."));
}

bool makes_difference(const SyntaxSite& site, const StepDefinition& step) {
  using expression::Expression;
  const auto [pattern, cel] = text::fields_named(site.json, "$text", "$cel");
  // A value at the start of a URL is an address, but that of a connection's path may be a name.
  if (pattern.starts_with(R"("${)") &&
      (site.syntax != Syntax::url || !text::child(step.args.view(), "connection").empty())) {
    return true;
  }
  const auto parsed = cel.empty()
                          ? Expression::parse_secret_text(text::unquoted(pattern), site.syntax)
                          : Expression::parse(text::unquoted(cel), site.syntax);
  const auto* built = std::get_if<Expression>(&parsed);
  return built != nullptr && built->inserts_values();
}

}  // namespace

Sites syntax_sites(const StepDefinition& step) {
  Sites sites;
  if (!step.args_have_references || step.flow) return sites;
  const std::string_view type = step.type;
  const std::string_view args = step.args.view();
  if (type == "http.request" || type.starts_with("long_request.")) {
    add_request(sites, args);
  } else if (type == "mail.send" || type == "sms.send") {
    const auto [html, subject, plain, values] =
        text::fields_named(args, "html", "subject", "text", "values");
    add_text(sites, html, Syntax::html);
    for (const std::string_view pattern : {subject, plain}) {
      if (!values.empty()) add_text(sites, pattern, Syntax::mail_template);
    }
  } else if (is_sql_step(type)) {
    const auto add_statement = [&sites](const std::string&, std::string_view statement) {
      add_text(sites, text::child(statement, "sql"), Syntax::sql);
    };
    add_statement("", args);
    each_part(text::child(args, "statements"), add_statement);
    each_part(text::child(args, "undo"), add_statement);
  } else if (type.starts_with("program.")) {
    for (const auto request : {args, text::child(args, "run"), text::child(args, "undo")}) {
      add_script(sites, request);
    }
  } else if (type == "mongodb.run") {
    add_filter_values(sites, args, false);
  }
  return sites;
}

bool needs_escaping(const JobDefinition& job) {
  return std::ranges::any_of(job.steps, [&job](const StepDefinition& step) {
    const auto counts = [&](const SyntaxSite& site) {
      return site.is_filter_value || (job.expressions && makes_difference(site, step));
    };
    return std::ranges::any_of(syntax_sites(step), counts) ||
           ((step.flow || step.compensation) &&
            std::ranges::any_of(body_jobs(step),
                                [](const JobDefinition* body) { return needs_escaping(*body); }));
  });
}

std::optional<Error> operator_error(const SyntaxSite& site, std::string_view value) {
  // These begin values in Extended JSON. A regular expression would match as an operator does.
  constexpr std::array<std::string_view, 6> types{"$oid",    "$date", "$number",
                                                  "$binary", "$uuid", "$timestamp"};
  std::optional<Error> error;
  each_part(value, [&](const std::string& name, std::string_view) {
    const auto is_it = [&name](std::string_view type) { return name.starts_with(type); };
    if (!name.starts_with('$') || std::ranges::any_of(types, is_it)) return;
    error = Error{.code = "bad_arguments",
                  .message = std::string(site.json) + " yields an object with the field " +
                             text::in_quotes(text::readable(name, 60)) +
                             R"(, which MongoDB would run as an operator: put {"$eq": …} around )"
                             "the reference, or refer to the whole filter"};
  });
  return error;
}

}  // namespace stepd::engine
