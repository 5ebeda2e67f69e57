#include "host/core/definition/queue_check.hpp"

#include "base/json/json_cursor.hpp"
#include "model/flow.hpp"

namespace stepd::engine {
namespace {

std::string_view queue_of(const JobDefinition& job) {
  return job.admission ? std::string_view(job.admission->queue) : std::string_view();
}

class QueueCheck {
 public:
  explicit QueueCheck(QueueLookup& queues) : queues_(queues) {}

  std::vector<text::Problem> of(const JobDefinition& job) && {
    const std::string_view name = queue_of(job);
    if (!name.empty()) {
      if (const SemaphoreDefinition* queue = known(job.admission->queue, "/queue"))
        key(job, *queue);
    }
    steps(job, "", name);
    return std::move(problems_);
  }

 private:
  const SemaphoreDefinition* known(const std::string& name, const char* pointer) {
    const SemaphoreDefinition* queue = queues_.queue(name);
    if (queue != nullptr) return queue;
    problems_.push_back(
        {std::string(unknown_queue_code), pointer,
         "names the queue " + text::in_quotes(name) +
             ", which this tenant does not have; apply it first, or start the worker "
             "that defines it for this tenant (see: GET /v1/queues)"});
    return nullptr;
  }

  void key(const JobDefinition& job, const SemaphoreDefinition& queue) {
    const bool come_later =
        job.args.empty() && (job.workflow || job.message || !job.args_template.empty());
    if (!queue.key || come_later) return;
    const auto value = semaphore_key(*queue.key, {job.tenant, job.args.view()});
    const auto* error = std::get_if<Error>(&value);
    if (error == nullptr) return;
    // The queue of a step type may read the step's own arguments instead (U19).
    const bool is_of_step = job.steps.size() == 1 && job.steps.front().type == queue_of(job);
    if (is_of_step && !job.workflow && job.steps.front().args != job.args &&
        !job.steps.front().args.empty() && job.steps.front().id != "task") {
      return;
    }
    problems_.push_back({"bad_queue_key", "/args",
                         "do not yield a key for the queue " + text::in_quotes(queue_of(job)) +
                             ": " + error->message + "; pass what its per_key reads (see: GET " +
                             "/v1/queues/" + job.admission->queue + ")"});
  }

  /// `held` is the queue of this job or of one around it; empty: none.
  void steps(const JobDefinition& job, const std::string& pointer, std::string_view held) {
    for (const PlacedBody& each : placed_bodies(job))
      body(*each.body, pointer + each.pointer, held);
  }

  void body(const Body& body, const std::string& pointer, std::string_view held) {
    if (!body.job || problems_.size() >= text::problems_max) return;
    const JobDefinition& job = *body.job;
    if (!job.workflow) return steps(job, pointer, held);
    const std::size_t first = problems_.size();
    const std::string_view own = queue_of(job);
    if (!own.empty() && !held.empty() && own != held) {
      problems_.push_back({"nested_queue", "/queue",
                           "is " + text::in_quotes(own) +
                               ", but the job around it holds the queue " + text::in_quotes(held) +
                               "; queues do not nest, because that can deadlock: remove one of the "
                               "queues, use a limit, or start the workflow with a message"});
    } else if (!own.empty()) {
      known(job.admission->queue, "/queue");
    }
    steps(job, "", held.empty() ? own : held);
    // In the caller's text, a sub-workflow has no place but its name.
    const std::string name =
        "in " + job.workflow->name + "@" + std::to_string(job.workflow->version) + ", ";
    for (std::size_t at = first; at < problems_.size(); ++at) {
      text::Problem& problem = problems_[at];
      problem.message.insert(0, problem.pointer.append(" ")).insert(0, name);
      problem.pointer.assign(pointer).append("/workflow");
    }
  }

  QueueLookup& queues_;
  std::vector<text::Problem> problems_;
};

}  // namespace

const SemaphoreDefinition* QueueLookup::queue(const std::string& name) {
  const auto [place, is_new] = known_.try_emplace(name);
  std::optional<SemaphoreDefinition>& definition = place->second;
  if (const auto document = is_new ? find_(name) : std::nullopt) {
    definition = parse_semaphore(DefinitionKind::queue, document->view()).definition;
  }
  return definition ? &*definition : nullptr;
}

std::vector<text::Problem> check_queues(const JobDefinition& job, QueueLookup& queues) {
  return QueueCheck(queues).of(job);
}

JobDefinition without_admission(JobDefinition job) {
  job.admission = {};
  for (StepDefinition& step : job.steps) {
    change_body_jobs(step, [](JobDefinition& body) { body = without_admission(std::move(body)); });
  }
  return job;
}

}  // namespace stepd::engine
