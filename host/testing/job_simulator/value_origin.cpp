#include "host/testing/job_simulator/value_origin.hpp"

#include <algorithm>
#include <span>
#include <utility>

#include "base/cel/expression.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "host/core/definition/step_graph.hpp"

namespace stepd::rehearsal {

using namespace engine;

namespace {

bool is_written_list(const ForEach& loop) {
  return loop.is_template && loop.items.starts_with('[');
}

class Tracer {
 public:
  using Fields = std::span<const std::string>;

  explicit Tracer(const JobTree& tree) : tree_(tree) {}

  std::vector<ValueOrigin> origins(const ReadSite& site, Fields path) && {
    variable(site, path);
    return std::move(found_);
  }

 private:
  void variable(const ReadSite& site, Fields path) {
    if (path.empty() || hops_left_ == 0) return;
    --hops_left_;
    if (site.branch && branch_variable(site, *site.branch, path)) return;
    const JobNode& node = *site.node;
    if (path[0] == "steps" && path.size() >= 3) {
      if (const auto own = find_step(*node.job, path[1])) return step(node, *own, path.subspan(3));
    }
    if (node.is_inline()) return variable({node.parent, node.branch}, path);
    if (path[0] != "args") return;
    if (node.parent) json({node.parent, node.branch}, node.body->args.view(), path.subspan(1));
    add(ValueOrigin::Kind::arguments, node.address, path.subspan(1));
  }

  /// False if the branch has no variable of this name.
  bool branch_variable(const ReadSite& site, const Branch& branch, Fields path) {
    const Fields rest = path.subspan(1);
    if (branch.for_each && path[0] == branch.for_each->variable) {
      item(*site.node, *branch.for_each, rest);
    } else if (path[0] == "output" && site.output) {
      job(*site.node, *site.output, rest);
    } else if (branch.until && (path[0] == "previous" || path[0] == "output")) {
      iteration(*site.node, branch, rest);
    } else if (!branch.handlers.empty() && path[0] == "error") {
      add(ValueOrigin::Kind::error, "", rest);
    } else {
      return cleanup_variable(*site.node, branch, path);
    }
    return true;
  }

  /// Traces the `output` that a compensation sees, and the `outcome` that a `finally` sees.
  bool cleanup_variable(const JobNode& node, const Branch& branch, Fields path) {
    for (StepIndex index = 0; index < node.job->steps.size(); ++index) {
      const StepDefinition& owner = node.job->steps[index];
      const SharedFlow& flow = owner.is_finally ? owner.flow : owner.compensation;
      if (!flow || &flow->branches.front() != &branch) continue;
      if (path[0] != (owner.is_finally ? "outcome" : "output")) return false;
      if (!owner.is_finally) {
        step(node, index, path.subspan(1));
      } else if (path.size() > 1 && path[1] == "output") {
        job_output(node, path.subspan(2));
      } else if (path.size() > 1 && path[1] == "error") {
        add(ValueOrigin::Kind::error, "", path.subspan(2));
      }
      return true;
    }
    return false;
  }

  void item(const JobNode& node, const ForEach& loop, Fields path) {
    if (is_written_list(loop)) {
      text::JsonCursor cursor(loop.items);
      for (cursor.open(); cursor.more();) json({.node = &node}, cursor.take(), path);
      return;
    }
    ValuePath first{"0"};
    first.insert(first.end(), path.begin(), path.end());
    if (loop.is_template) return json({.node = &node}, loop.items, first);
    if (auto list = plain_path(loop.items)) follow({.node = &node}, *std::move(list), first);
  }

  void step(const JobNode& node, StepIndex index, Fields path) {
    const StepDefinition& step = node.job->steps[index];
    if (!step.flow) {
      return add(ValueOrigin::Kind::step_output, step_address(node.address, step.id), path);
    }
    for (const Branch& branch : step.flow->branches) {
      if (branch.for_each && path.empty()) continue;
      iteration(node, branch, branch.for_each ? path.subspan(1) : path);
    }
  }

  void iteration(const JobNode& node, const Branch& branch, Fields path) {
    if (!branch.racers.empty()) {
      if (path.empty() || path[0] != "output") return;
      path = path.subspan(1);
    }
    for (const Body* body : bodies_of(branch)) {
      if (body->output.empty()) {
        job(node, *body, path);
      } else {
        json({&node, &branch, body}, body->output.view(), path);
      }
    }
  }

  void job(const JobNode& parent, const Body& body, Fields path) {
    if (const JobNode* node = tree_.node_of(parent, body)) job_output(*node, path);
  }

  void job_output(const JobNode& node, Fields path) {
    if (!node.job->output.empty()) return json({.node = &node}, node.job->output.view(), path);
    for (const StepIndex last : last_steps(node.job->steps)) step(node, last, path);
  }

  /// Descends into a template until it meets a reference.
  void json(const ReadSite& site, std::string_view part, Fields path) {
    for (; !part.empty(); path = path.subspan(1)) {
      std::optional<ValuePath> target;
      if (const auto pointer = text::child(part, "$ref"); pointer.starts_with('"')) {
        target = text::pointer_tokens(text::unquoted(pointer));
      } else if (const auto source = text::child(part, "$cel"); source.starts_with('"')) {
        target = plain_path(text::unquoted(source));
      }
      if (target) return follow(site, *std::move(target), path);
      if (path.empty()) return;
      part = text::child(part, path.front());
    }
  }

  void follow(const ReadSite& site, ValuePath target, Fields rest) {
    target.insert(target.end(), rest.begin(), rest.end());
    variable(site, target);
  }
  void add(ValueOrigin::Kind kind, std::string address, Fields path) {
    found_.push_back({kind, std::move(address), {path.begin(), path.end()}});
  }

  const JobTree& tree_;
  std::vector<ValueOrigin> found_;
  int hops_left_ = 64;  // an output that refers to `previous` refers to itself
};

}  // namespace

std::vector<ValueOrigin> origins_of(const JobTree& tree, const ReadSite& site,
                                    const ValuePath& path) {
  return Tracer(tree).origins(site, path);
}

bool has_fixed_length(const ForEach& loop) {
  if (loop.is_template) return is_written_list(loop);
  const auto parsed = expression::Expression::parse(loop.items);
  const auto* expression = std::get_if<expression::Expression>(&parsed);
  return expression && expression->reads().empty();
}

std::optional<ValuePath> plain_path(std::string_view expression) {
  const auto parsed = expression::Expression::parse(expression);
  const auto* read = std::get_if<expression::Expression>(&parsed);
  if (!read || read->reads().size() != 1) return std::nullopt;
  const ValuePath& path = read->reads().front().path;
  const auto without_punctuation = [](std::string text) {
    std::erase_if(text, [](char letter) {
      return std::string_view(".[]'\" \n").find(letter) != std::string_view::npos;
    });
    return text;
  };
  std::string joined;
  for (const std::string& name : path) joined += name;
  if (without_punctuation(joined) != without_punctuation(std::string(expression))) {
    return std::nullopt;
  }
  return path;
}

}  // namespace stepd::rehearsal
