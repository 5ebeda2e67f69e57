#include "host/core/runtime/verbs/step_path.hpp"

#include <charconv>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/damage.hpp"
#include "model/flow.hpp"

namespace stepd::runtime {
namespace {

using engine::JobState;
using engine::Refused;
using engine::StepIndex;

/// Takes `[7]` from the front of the text.
std::optional<std::uint32_t> take_index(std::string_view& text) {
  const std::size_t close = text.find(']');
  if (!text.starts_with('[') || close == std::string_view::npos) return std::nullopt;
  std::uint32_t index = 0;
  const char* const end = text.data() + close;
  const auto [stop, error] = std::from_chars(text.data() + 1, end, index);
  if (error != std::errc{} || stop != end) return std::nullopt;
  text.remove_prefix(close + 1);
  return index;
}

/// A step's id may contain dots, so a path may have several readings. All of them are tried.
class PathSearch {
 public:
  PathSearch(storage::Reader& reader, const engine::Verb& verb) : reader_(reader), verb_(verb) {}

  /// A repeated request goes to the job that has recorded it, although another job may have taken
  /// its place since (O1).
  std::variant<StepPlace, Refused> result(const JobState& job) && {
    search(job, verb_.step);
    if (repeated_) return *std::move(repeated_);
    if (found_.size() == 1) return std::move(found_.front());
    if (found_.empty() && problem_.empty()) return StepPlace{job.id, verb_.step};
    const std::string id = engine::to_text(job.id);
    const std::string subject = "the path " + text::in_quotes(verb_.step) + " in job " + id;
    if (found_.empty()) return Refused{why_, subject + " " + problem_, {{"show_why", id}}};
    return Refused{Refused::Why::invalid,
                   subject + " is ambiguous; give the id of the body instead, such as step " +
                       text::in_quotes(found_.front().step) + " of job " +
                       engine::to_text(found_.front().job),
                   {{"list_children", id}}};
  }

 private:
  void search(const JobState& job, std::string_view path) {
    if (const auto step = find_step(*job.definition, path)) return arrive(job, *step);
    const std::vector<engine::StepDefinition>& steps = job.definition->steps;
    for (StepIndex step = 0; step < steps.size(); ++step) {
      if (!has_bodies(job, step) || !path.starts_with(steps[step].id)) continue;
      const std::string_view rest = path.substr(steps[step].id.size());
      if (rest.starts_with('.') || rest.starts_with('[')) enter(job, step, rest);
    }
  }

  /// Only a parked step is resolved. In a step with a `catch`, that is the one step of its body.
  void arrive(const JobState& job, StepIndex step) {
    const engine::StepDefinition& definition = job.definition->steps[step];
    const StepPlace place{job.id, definition.id};
    if (job.request_ids.contains(verb_.request_id)) repeated_ = place;
    const bool may_be_for_body = verb_.kind == engine::Verb::Kind::resolve &&
                                 has_bodies(job, step) && !branch(job, step).is_loop() &&
                                 !hides_effect(job, step);
    const bool is_parked = std::holds_alternative<engine::Parked>(job.steps[step].condition);
    if (may_be_for_body && is_parked) {
      PathSearch earlier(reader_, verb_);
      earlier.search_iteration(job, step, 0, "");
      if (earlier.repeated_) repeated_ = std::move(earlier.repeated_);
    }
    if (!may_be_for_body || is_parked || !search_iteration(job, step, 0, ""))
      found_.push_back(place);
  }

  void arrive_in(const JobState& body) {
    const std::vector<engine::StepDefinition>& steps = body.definition->steps;
    if (steps.size() == 1) return arrive(body, 0);
    const StepIndex example = body.progress.active.empty() ? 0 : *body.progress.active.begin();
    refuse(Refused::Why::invalid,
           "is ambiguous, because that body has several steps; name one, as in " +
               text::in_quotes(verb_.step + "." + steps[example].id));
  }

  void enter(const JobState& job, StepIndex step, std::string_view rest) {
    const std::string& id = job.definition->steps[step].id;
    const bool is_loop = branch(job, step).is_loop();
    // A race with a catch, timeout or output is the one step of its body, under the same id.
    const engine::Body& body = branch(job, step).body;
    const bool wraps_race = body.form == engine::Body::Form::step && body.job &&
                            body.job->steps.front().flow && job.definition->steps[step].flow;
    if (!is_loop && wraps_race && rest.starts_with('[') &&
        search_iteration(job, step, 0, "." + body.job->steps.front().id + std::string(rest))) {
      return;
    }
    const std::optional<std::uint32_t> index = take_index(rest);
    if (index.has_value() != is_loop || !(rest.empty() || rest.starts_with('.'))) {
      return refuse(Refused::Why::invalid,
                    is_loop ? "is ambiguous, because step " + id +
                                  " is a loop; name an iteration, as in " + id + "[0]"
                            : "names an iteration, but step " + id + " is no loop; leave it out");
    }
    if (search_iteration(job, step, index.value_or(0), rest)) return;
    refuse(Refused::Why::not_found, "names a body that step " + id + " has not started");
  }

  /// The jobs of an iteration run one after the other, and the path goes on in the last one. The
  /// others are only searched for a repeated request. False: the iteration has no job.
  bool search_iteration(const JobState& job, StepIndex step, std::uint32_t index,
                        std::string_view rest) {
    const std::string body = body_key(branch(job, step), index);
    const std::string handler = handler_key(branch(job, step), index);
    std::vector<JobState> started;
    for (const std::string& key :
         {body, handler, engine::name_of_undo(handler), engine::name_of_undo(body)}) {
      const auto child = reader_.child(job.id, {step, key});
      const auto loaded = child ? engine::unless_damaged(reader_.find(child->job)) : std::nullopt;
      if (loaded) started.push_back(engine::fold(*loaded));
    }
    if (started.empty()) return false;
    for (std::size_t at = 0; at + 1 < started.size(); ++at) {
      PathSearch earlier(reader_, verb_);
      earlier.search_body(started[at], rest);
      if (earlier.repeated_) repeated_ = std::move(earlier.repeated_);
    }
    search_body(started.back(), rest);
    return true;
  }

  void search_body(const JobState& body, std::string_view rest) {
    if (rest.empty()) return arrive_in(body);
    const std::size_t found_before = found_.size();
    search(body, rest.substr(1));
    if (found_.size() != found_before) return;
    refuse(Refused::Why::not_found, "leads to job " + engine::to_text(body.id) +
                                        ", which has no step " + text::in_quotes(rest.substr(1)));
  }

  static const engine::Branch& branch(const JobState& job, StepIndex step) {
    return branch_in(job, step);
  }

  /// The first problem is the innermost.
  void refuse(Refused::Why why, std::string problem) {
    if (!problem_.empty()) return;
    why_ = why;
    problem_ = std::move(problem);
  }

  storage::Reader& reader_;
  const engine::Verb& verb_;
  std::vector<StepPlace> found_;
  std::optional<StepPlace> repeated_;
  Refused::Why why_ = Refused::Why::not_found;
  std::string problem_;
};

}  // namespace

std::variant<StepPlace, Refused> find_step_by_path(storage::Reader& reader, const JobState& job,
                                                   const engine::Verb& verb) {
  return PathSearch(reader, verb).result(job);
}

}  // namespace stepd::runtime
