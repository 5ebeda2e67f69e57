#include "host/testing/job_simulator/flow_examples.hpp"

#include <algorithm>
#include <boost/json.hpp>
#include <optional>
#include <utility>
#include <vector>

#include "base/cel/expression.hpp"
#include "base/json/json_pointer.hpp"
#include "base/json/json_value.hpp"
#include "base/schema/schema.hpp"
#include "base/schema/schema_example.hpp"
#include "host/core/definition/reference.hpp"
#include "host/testing/job_simulator/value_origin.hpp"

namespace stepd::rehearsal {

namespace json = boost::json;
using namespace engine;

namespace {

constexpr std::string_view numbers_schema =
    R"({"type":"object","properties":{"parallel":{"type":"integer","default":1},)"
    R"("every":{"type":"string","default":"1s"},"times_max":{"type":"integer","default":3}}})";

/// A made-up value under construction.
struct Sample {
  json::value value = json::object();
  json::value schema = json::object();
  bool is_given = false;
};

json::value schema_object(std::string_view schema) {
  return schema.starts_with('{') ? text::value_of(schema) : json::value(json::object());
}

const json::object& schema_at(const json::value& schema, const ValuePath& path) {
  const json::object* place = &schema.get_object();
  for (const std::string& token : path) {
    place = &text::schema_of_child(*place, schema.get_object(), token);
  }
  return *place;
}

const json::value* value_at(const json::value& root, const ValuePath& path) {
  const json::value* value = &root;
  for (auto token = path.begin(); value && token != path.end(); ++token) {
    const auto index = text::array_index(*token);
    if (const json::array* array = value->if_array()) {
      value = index ? array->if_contains(*index) : nullptr;
    } else {
      value = value->is_object() ? value->get_object().if_contains(*token) : nullptr;
    }
  }
  return value;
}

/// The member or element, added if it is missing; null where there can be none.
json::value* child_or(json::value& value, const std::string& token, const json::value& made) {
  constexpr std::size_t elements_max = 100;
  if (auto* object = value.if_object()) return &object->emplace(token, made).first->value();
  auto* array = value.if_array();
  const auto index = text::array_index(token);
  if (!array || !index || *index >= elements_max) return nullptr;
  while (array->size() <= *index) array->push_back(made);
  return &(*array)[*index];
}

/// Adds what is missing on the path. Its end is `leaf` unless the schema says what it is.
void fill_in(Sample& sample, const ValuePath& path, const json::value& leaf) {
  if (sample.is_given || text::types_at(sample.schema, path).none()) return;
  const json::object& root = sample.schema.get_object();
  const json::object* schema = &root;
  json::value* value = &sample.value;
  for (std::size_t at = 0; value && at < path.size(); ++at) {
    const bool is_blank =
        value->is_primitive() || (value->is_object() && value->get_object().empty());
    if (is_blank && !schema->contains("type")) {
      *value = text::array_index(path[at]) ? json::value(json::array()) : json::object();
    }
    if (!schema->empty()) schema = &text::schema_of_child(*schema, root, path[at]);
    const bool is_open = (~text::types_at(sample.schema, std::span(path).first(at + 1))).none();
    const json::value blank = at + 1 == path.size() ? leaf : json::object();
    value = child_or(*value, path[at], is_open ? blank : text::example_value(*schema, root));
  }
}

class ExampleMaker {
 public:
  ExampleMaker(const JobTree& tree, const Catalogue& catalogue, const JsonByAddress& given)
      : tree_(tree), catalogue_(catalogue), given_(given) {}

  FlowExamples examples() && {
    for (const JobNode& node : tree_.nodes()) add_samples(node);
    for (const JobNode& node : tree_.nodes()) collect(node);
    // Those that know most about a value's type go first.
    for (const Formula& formula : formulas_) fit(formula);
    for (const auto& [site, path] : untyped_) provide(site, path, json::string("example"));
    FlowExamples made{.has_guesses = has_guesses_};
    for (const auto& [key, sample] : samples_) {
      text::JsonText value(text::text_of(sample.value));
      if (key.first == Kind::step_output)
        made.outputs[key.second] = std::move(value);
      else if (key.first == Kind::arguments)
        made.arguments[key.second] = std::move(value);
      else if (const json::value* details = value_at(sample.value, {"details"})) {
        made.error_details = text::JsonText(text::text_of(*details));
      }
    }
    for (const auto& [address, output] : given_) made.outputs[address] = output;
    return made;
  }

 private:
  using Kind = ValueOrigin::Kind;
  struct Formula {
    ReadSite site;
    expression::Expression expression;
    text::JsonTypes result;
    bool reads_times = false;  // Its strings may have to be timestamps or durations.
  };

  void add_samples(const JobNode& node) {
    if (!node.is_inline()) {
      Sample& args = samples_[{Kind::arguments, node.address}];
      if (!node.job->args.empty()) args.value = text::value_of(node.job->args.view());
      if (node.job->workflow) args.schema = schema_object(node.job->workflow->args_schema.view());
    }
    for (const StepDefinition& step : node.job->steps) {
      const StepType* type = catalogue_.find(step.type);
      if (!type) continue;
      const std::string address = step_address(node.address, step.id);
      Sample& output = samples_[{Kind::step_output, address}];
      output.schema = schema_object(type->output_schema.view());
      const json::object& schema = output.schema.get_object();
      const auto given = given_.find(address);
      output.is_given = given != given_.end();
      if (output.is_given) {
        output.value = text::value_of(given->second.view());
      } else if (!schema.empty()) {
        output.value = text::example_value(schema, schema);
      }
    }
  }

  void collect(const JobNode& node) {
    for (const StepDefinition& step : node.job->steps) {
      for (const std::string_view source : conditions_of(step)) condition({&node}, source);
      if (step.flow) {
        for (const Branch& branch : step.flow->branches) collect(node, branch);
      } else if (const StepType* type = catalogue_.find(step.type)) {
        collect({&node}, step.args, type->args_schema.view());
      }
    }
    collect({&node}, node.job->output);
  }

  void collect(const JobNode& node, const Branch& branch) {
    const ReadSite inside{&node, &branch};
    collect({.node = &node}, branch.numbers, numbers_schema);
    if (branch.for_each) {
      untyped_.emplace_back(inside, ValuePath{branch.for_each->variable});
      if (branch.for_each->is_template) {
        collect({.node = &node}, text::JsonText(branch.for_each->items), R"({"type":"array"})");
      } else if (!plain_path(branch.for_each->items)) {
        formula({&node}, {.source = branch.for_each->items}, text::types_of(json::array()));
      }
    }
    if (branch.until) {
      condition(inside, branch.until->condition);
      collect({&node}, branch.until->initial);
    }
    for (const Body* body : bodies_of(branch)) {
      collect(inside, body->timeout, R"({"type":"string","default":"1h"})");
      const bool has_schema = body->job && body->job->workflow;
      // NOLINTNEXTLINE(bugprone-unchecked-optional-access): has_schema implies a workflow
      collect(inside, body->args, has_schema ? body->job->workflow->args_schema.view() : "");
      collect(inside, body->fail);
      collect({&node, &branch, body}, body->output);
    }
  }

  /// Of a template whose result must fit the schema.
  void collect(const ReadSite& site, const text::JsonText& json, std::string_view fits = {}) {
    if (json.empty()) return;
    const json::value schema = schema_object(fits);
    const bool evaluates = site.node->job->expressions;
    const References references = references_in(text::value_of(json.view()), evaluates);
    const auto tokens = [](const std::string& pointer) {
      return text::pointer_tokens(pointer).value_or(ValuePath{});
    };
    const auto refer = [&](const ValuePath& target, const ValuePath& place) {
      if ((~text::types_at(schema, place)).none()) {
        untyped_.emplace_back(site, target);
      } else {
        provide(site, target, text::example_value(schema_at(schema, place), schema.get_object()));
      }
    };
    for (const Reference& each : references.found) refer(tokens(each.target), tokens(each.pointer));
    if (!evaluates) return;
    for (const EmbeddedExpression& each : references.expressions) {
      if (const auto path = each.is_text ? std::nullopt : plain_path(each.source)) {
        refer(*path, tokens(each.pointer));
      } else {
        formula(site, each, text::types_at(schema, tokens(each.pointer)));
      }
    }
  }

  void condition(const ReadSite& site, std::string_view source) {
    if (!source.empty()) formula(site, {.source = std::string(source)}, text::types_of(true));
  }
  void formula(const ReadSite& site, const EmbeddedExpression& written, text::JsonTypes result) {
    using expression::Expression;
    auto parsed = written.is_text ? Expression::parse_text(written.source)
                                  : Expression::parse(written.source);
    if (auto* expression = std::get_if<Expression>(&parsed)) {
      const bool reads_times = written.source.find("timestamp(") != std::string::npos ||
                               written.source.find("duration(") != std::string::npos ||
                               written.source.find("format_time(") != std::string::npos;
      formulas_.push_back({site, std::move(*expression), result, reads_times});
    }
  }

  /// Finds types for the values that only this expression says anything about.
  void fit(const Formula& formula) {
    Sample known;
    std::vector<ValuePath> open;
    for (const expression::Read& read : formula.expression.reads()) {
      if (read.is_test) {
        untyped_.emplace_back(formula.site, read.path);
        continue;
      }
      const json::value* value = typed_value(formula.site, read.path);
      if (value && !(formula.reads_times && *value == "example")) {
        fill_in(known, read.path, *value);
      } else if (read.path != ValuePath{"now"} ||
                 !origins_of(tree_, formula.site, read.path).empty()) {
        open.push_back(read.path);
      }
    }
    json::array samples{1, "example", true, json::array(), json::object(), 1.5};
    if (formula.reads_times) {
      samples[0] = "example";
      samples[1] = "2020-01-01T00:00:00Z";
      samples.insert(samples.begin() + 2, {"1h", 1});
    }
    constexpr std::size_t combined_max = 4;  // Further values repeat the types of the first ones.
    const auto sample_for = [&samples](std::size_t trial, std::size_t place) -> const json::value& {
      for (std::size_t skipped = 0; skipped < place % combined_max; ++skipped)
        trial /= samples.size();
      return samples[trial % samples.size()];
    };
    std::size_t trials = 1;
    for (std::size_t at = 0; at < std::min(open.size(), combined_max); ++at)
      trials *= samples.size();
    for (std::size_t trial = 0; !open.empty() && trial < trials; ++trial) {
      Sample variables = known;
      for (std::size_t at = 0; at < open.size(); ++at) {
        fill_in(variables, open[at], sample_for(trial, at));
      }
      for (const expression::Read& read : formula.expression.reads()) {
        if (read.is_test) fill_in(variables, read.path, true);
      }
      if (!succeeds(formula, variables.value)) continue;
      for (std::size_t at = 0; at < open.size(); ++at) {
        provide(formula.site, open[at], sample_for(trial, at));
        if (formula.reads_times) replace_example(formula.site, open[at], sample_for(trial, at));
      }
      return;
    }
    for (ValuePath& path : open) untyped_.emplace_back(formula.site, std::move(path));
  }

  static bool succeeds(const Formula& formula, const json::value& variables) {
    std::map<std::string, std::string, std::less<>> texts;
    for (const auto& each : variables.get_object()) {
      texts.emplace(std::string(each.key()), text::text_of(each.value()));
    }
    const auto lookup = [&texts](std::string_view name) {
      const auto found = texts.find(name);
      return found == texts.end() ? std::string_view() : std::string_view(found->second);
    };
    const auto result = formula.expression.evaluate(lookup, text::Instant{});
    const auto* value = std::get_if<text::JsonText>(&result);
    return value && (text::types_of(text::value_of(value->view())) & formula.result).any();
  }

  /// The value if it is there already or a schema gives its type; else null.
  const json::value* typed_value(const ReadSite& site, const ValuePath& path) {
    const json::value* first = nullptr;
    const std::vector<ValueOrigin> origins = origins_of(tree_, site, path);
    for (const ValueOrigin& origin : origins) {
      Sample& sample = samples_[{origin.kind, origin.address}];
      if ((~text::types_at(sample.schema, origin.path)).any()) fill_in(sample, origin.path, {});
    }
    for (const ValueOrigin& origin : origins) {
      if (!first) first = value_at(samples_[{origin.kind, origin.address}].value, origin.path);
    }
    if (!first) return nullptr;
    found_ = *first;
    provide(site, path, found_);  // other branches supply the same
    return &found_;
  }

  void provide(const ReadSite& site, const ValuePath& path, const json::value& leaf) {
    for (const ValueOrigin& origin : origins_of(tree_, site, path)) {
      Sample& sample = samples_[{origin.kind, origin.address}];
      const bool is_new = origin.kind == Kind::step_output && !sample.is_given &&
                          !value_at(sample.value, origin.path);
      fill_in(sample, origin.path, leaf);
      has_guesses_ = has_guesses_ || (is_new && value_at(sample.value, origin.path));
    }
  }

  /// A schema says only that a time is a string, so its made-up value may not be one yet.
  void replace_example(const ReadSite& site, const ValuePath& path, const json::value& leaf) {
    for (const ValueOrigin& origin : origins_of(tree_, site, path)) {
      std::string pointer;
      for (const std::string& token : origin.path) pointer = text::pointer_to(pointer, token);
      json::error_code absent;
      json::value* value =
          samples_[{origin.kind, origin.address}].value.find_pointer(pointer, absent);
      if (value && *value == "example" && leaf.is_string()) *value = leaf;
    }
  }

  const JobTree& tree_;
  const Catalogue& catalogue_;
  const JsonByAddress& given_;
  std::map<std::pair<Kind, std::string>, Sample> samples_;
  std::vector<Formula> formulas_;
  std::vector<std::pair<ReadSite, ValuePath>> untyped_;
  json::value found_;  // what typed_value returned last
  bool has_guesses_ = false;
};

}  // namespace

FlowExamples flow_examples(const JobTree& tree, const Catalogue& catalogue,
                           const JsonByAddress& given) {
  return ExampleMaker(tree, catalogue, given).examples();
}

text::JsonText with_example_at(const text::JsonText& args, const text::JsonText& example,
                               const ValuePath& path) {
  const json::value all = text::value_of(example.view());
  Sample sample{.value = text::value_of(args.empty() ? "{}" : args.view())};
  const json::value* value = value_at(all, path);
  if (!value || value_at(sample.value, path)) return args;
  fill_in(sample, path, *value);
  return text::JsonText(text::text_of(sample.value));
}

text::JsonText without_field(const text::JsonText& args, const ValuePath& path) {
  if (args.empty() || path.empty()) return args;
  json::value all = text::value_of(args.view());
  json::object* object = all.if_object();
  for (std::size_t at = 0; object && at + 1 < path.size(); ++at) {
    json::value* inner = object->if_contains(path[at]);
    object = inner ? inner->if_object() : nullptr;
  }
  return object && object->erase(path.back()) != 0 ? text::JsonText(text::text_of(all)) : args;
}

}  // namespace stepd::rehearsal
