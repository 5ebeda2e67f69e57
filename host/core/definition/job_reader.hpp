#pragma once

#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "host/core/definition/field_reader.hpp"
#include "host/core/definition/job_parser.hpp"
#include "host/core/definition/step_graph.hpp"
#include "model/flow.hpp"

/// The inside of the job parser, shared by its source files.
namespace stepd::engine {

/// What the readers of a job and of its sub-workflows count together.
struct Expansion {
  const Limits& limits;
  const WorkflowLookup& lookup;
  std::size_t bytes = 0;
  std::size_t steps = 0;
  std::size_t depth = 0;            // of bodies
  std::vector<std::string> open{};  // the workflows being read, the outermost first
  std::map<std::pair<std::string, std::uint32_t>, std::optional<WorkflowText>> found{};
};

class JobReader : FieldReader {
 public:
  explicit JobReader(Expansion& expansion) : expansion_(expansion), limits_(expansion.limits) {}

  ParsedJob job(std::string_view text) &&;
  /// A `kind: workflow` document. The schema of a stored one is not checked again.
  ParsedJob workflow(std::string_view text, bool is_stored) &&;

 private:
  // One for each object of a job. Each takes the member with this name; false: it has none such.
  bool take_of_job(std::string_view name, const Sent& sent);
  static bool take_of_step(JobReader& reader, StepDefinition& step, std::string_view name,
                           const Sent& sent);
  static bool take_of_retry(JobReader& reader, RetryOverrides& retry, std::string_view name,
                            const Sent& sent);

  static bool take_of_transaction(JobReader& reader, TransactionLink& link, std::string_view name,
                                  const Sent& sent);

  std::optional<TransactionLink> transaction(const Sent& sent);
  void begin_with_transaction();
  std::vector<StepDefinition> steps(const Sent& sent);
  StepDefinition step(const Sent& sent);
  void predecessors(std::vector<StepDefinition>& steps, const text::Place& place);
  std::optional<StepIndex> predecessor(const Sent& sent, const StepsById& by_id);
  RetryOverrides retry(const Sent& sent);

  // Control flow (flow_parser.cpp). `call` holds the fields that belong to a step type's call.
  void lower(StepDefinition& step, const Sent& sent);
  void branches(Flow& flow, const Sent& sent, const StepDefinition& call);
  void loop(Branch& branch, const Sent& sent);
  void handlers(Branch& branch, const Sent& sent, const std::string& id);
  Handler handler(const Sent& sent, const std::string& id);
  static bool is_computed(const Sent& sent);
  text::JsonText body_timeout(const Sent& sent);
  bool may_nest(const Sent& sent);
  StepDefinition call_in(const Sent& sent, const std::string& id, std::string_view of,
                         std::span<const std::string_view> names);
  Body body(const Sent& sent, const StepDefinition& call);
  std::optional<Body::Form> form_of(const Sent& sent);
  std::shared_ptr<const JobDefinition> body_job(Body::Form form, const Sent& sent,
                                                const StepDefinition& call);
  text::JsonText failure(const Sent& sent);
  std::string variable(const Sent& sent);

  // Compensations, finally and races (cleanup_parser.cpp).
  void finish_call(StepDefinition& call, const Sent& sent);
  void add_finally(std::vector<StepDefinition>& steps, const Sent& sent);
  std::vector<Body> racers(const Sent& sent);
  Body body_of_step(const Sent& sent, const StepDefinition& call);

  // Workflows (workflow_parser.cpp).
  bool take_of_workflow(WorkflowLink& link, std::string_view name, const Sent& sent);
  void check_schema(const Sent& sent);
  std::optional<JobDefinition> named_workflow(const Sent& sent);
  void run_by_name(const Sent& job);

  std::optional<std::uint32_t> attempts(const Sent& sent);
  bool on_settled(const Sent& sent);
  bool idempotency(const Sent& sent);
  void check_idempotency(const Sent& job);
  std::int32_t priority(const Sent& sent);
  Pin pin(const Sent& sent);
  void defaults(const Sent& sent);
  text::JsonText runs_on(const Sent& sent);  // It is defined in runs_on.cpp.
  void run_at(const Sent& sent);
  void delay(const Sent& sent);
  void queue(const Sent& sent);

  ParsedJob finish();

  Expansion& expansion_;
  const Limits& limits_;
  ParsedJob parsed_;
  std::vector<std::string_view> after_;  // as sent, of each step; empty: it has none
};

}  // namespace stepd::engine
