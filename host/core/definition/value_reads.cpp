#include "host/core/definition/value_reads.hpp"

#include <boost/json/value.hpp>
#include <variant>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "base/json/json_value.hpp"
#include "host/core/definition/argument_syntax.hpp"
#include "host/core/definition/reference.hpp"
#include "model/flow.hpp"

namespace stepd::engine {
namespace {

using expression::Expression;

std::vector<std::string> tokens_of(std::string_view pointer) {
  return text::pointer_tokens(pointer).value_or(std::vector<std::string>{});
}

/// Returns what is read of the value at this place of another, or null.
const ValueReads* reads_at(const ValueReads* reads, std::string_view pointer) {
  for (const std::string& token : tokens_of(pointer)) {
    if (reads == nullptr || reads->is_whole) break;
    reads = reads->find(token);
  }
  return reads;
}

/// Collects the reads of templates and expressions. Each comes with what is read of its result.
class ReadSearch {
 public:
  explicit ReadSearch(const ValueReads& of_arguments) : of_arguments_(of_arguments) {}

  ValueReads of(const JobDefinition& job) && {
    reads_.members["args"] = of_arguments_;
    in_job(job);
    return std::move(reads_);
  }

 private:
  void in_job(const JobDefinition& job) {
    in_template(job, job.output.view(), nullptr);
    for (const StepDefinition& step : job.steps) {
      for (const std::string_view condition : conditions_of(step)) {
        if (!condition.empty()) in_expression(Expression::parse(condition), &whole_);
      }
      in_template(job, step.runs_on.view(), &whole_);
      if (step.args_have_references && !step.flow) in_arguments(job, step);
      for (const SharedFlow& flow : {step.flow, step.compensation}) {
        if (!flow) continue;
        for (const Branch& branch : flow->branches) in_branch(job, branch);
      }
    }
  }

  void in_arguments(const JobDefinition& job, const StepDefinition& step) {
    in_template(job, step.args.view(), &of_arguments_);
    for (const SyntaxSite& site : syntax_sites(step)) {
      if (site.is_filter_value) in_template(job, site.json, &whole_);
    }
  }

  /// The other templates of a branch are resolved by stepd.flow, which can read the store.
  void in_branch(const JobDefinition& job, const Branch& branch) {
    in_template(job, branch.numbers.view(), &whole_);
    if (const auto& loop = branch.for_each) {
      const ValueReads list;
      loop->is_template ? in_template(job, loop->items, &list)
                        : in_expression(Expression::parse(loop->items), &list);
    }
    in_body(branch.body);
    for (const Handler& handler : branch.handlers) in_body(handler.body);
    for (const Body& racer : branch.racers) in_body(racer);
  }

  void in_body(const Body& body) {
    if (body.job && body.form != Body::Form::workflow) in_job(*body.job);
  }

  void in_template(const JobDefinition& job, std::string_view json, const ValueReads* of_result) {
    if (!json.contains('$') && !json.contains("\\u")) return;
    const References found = references_in(text::value_of(json), job.expressions);
    for (const Reference& each : found.found) {
      copied(tokens_of(each.target), reads_at(of_result, each.pointer));
    }
    for (const EmbeddedExpression& each : found.expressions) {
      in_expression(
          each.is_text ? Expression::parse_text(each.source) : Expression::parse(each.source),
          reads_at(of_result, each.pointer));
    }
  }

  void in_expression(const std::variant<Expression, expression::SyntaxError>& parsed,
                     const ValueReads* of_result) {
    const auto* expression = std::get_if<Expression>(&parsed);
    if (expression == nullptr) return;
    expression->is_path() ? copied(expression->reads().front().path, of_result)
                          : reads_.add(*expression);
  }

  /// A value that is only copied may be a stand-in, but what holds it may not.
  void copied(std::span<const std::string> path, const ValueReads* of_copy) {
    if (path.empty()) return;
    reads_.add(path.first(path.size() - 1));
    if (of_copy != nullptr) reads_.add(path).add(*of_copy);
  }

  const ValueReads& of_arguments_;
  const ValueReads whole_{.is_whole = true};
  ValueReads reads_;
};

void append_opened(std::string& out, std::string_view json, const ValueReads* reads,
                   PartSource& parts, std::size_t bytes_max) {
  if (reads == nullptr || !text::has_stand_in(json)) {
    out += json;
  } else if (reads->is_whole && whole_size(json) <= bytes_max) {
    append_whole(out, json, parts);
  } else if (const auto part = parse_stand_in(json)) {
    const bool opens = part->kind != StandIn::Kind::string && part->stored_bytes <= bytes_max;
    opens ? append_opened(out, parts.text_of(*part), reads, parts, bytes_max) : void(out += json);
  } else {
    text::JsonCursor cursor(json);
    const bool is_object = cursor.kind() == text::JsonCursor::Kind::object;
    out += is_object ? '{' : '[';
    cursor.open();
    for (std::size_t index = 0; cursor.more(); ++index) {
      if (index != 0) out += ',';
      const std::string_view key = is_object ? cursor.key() : "";
      if (is_object) out.append(key) += ':';
      const ValueReads* member =
          reads->find(is_object ? text::unquoted(key) : std::to_string(index));
      append_opened(out, cursor.take(), member, parts, bytes_max);
    }
    out += is_object ? '}' : ']';
  }
}

}  // namespace

const ValueReads* ValueReads::find(std::string_view member) const {
  const auto found = members.find(member);
  return found == members.end() ? nullptr : &found->second;
}

ValueReads& ValueReads::add(std::span<const std::string> path) {
  return path.empty() ? *this : members[path.front()].add(path.subspan(1));
}

void ValueReads::add(const ValueReads& other) {
  is_whole = is_whole || other.is_whole;
  for (const auto& [name, reads] : other.members) members[name].add(reads);
}

void ValueReads::add(const Expression& expression) {
  for (const expression::Read& read : expression.reads()) {
    const std::span<const std::string> path = read.path;
    if (read.is_test) {
      add(path.first(path.size() - 1));
    } else {
      add(path).is_whole = true;
    }
  }
}

ValueReads reads_of(const JobDefinition& job, const ValueReads& of_arguments) {
  return ReadSearch(of_arguments).of(job);
}

std::string opened(std::string_view json, const ValueReads& reads, PartSource& parts,
                   std::size_t bytes_max) {
  std::string out;
  append_opened(out, json, &reads, parts, bytes_max);
  return out;
}

void append_whole(std::string& whole, std::string_view json, PartSource& parts) {
  std::size_t done = 0;
  for (const auto& [begin, end, stand_in] : stand_ins_in(json)) {
    whole += json.substr(done, begin - done);
    append_whole(whole, parts.text_of(stand_in), parts);
    done = end;
  }
  whole += json.substr(done);
}

}  // namespace stepd::engine
