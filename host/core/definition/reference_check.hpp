#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/json/json_children.hpp"
#include "base/schema/schema.hpp"
#include "host/core/definition/reference.hpp"
#include "host/core/definition/step_graph.hpp"
#include "model/catalogue.hpp"
#include "model/flow.hpp"

namespace stepd::engine {

/// Problems refuse a job; warnings do not. Each list stops growing at `text::problems_max`.
struct Findings {
  std::vector<text::Problem> problems{};
  std::vector<text::Problem> warnings{};

  void refuse(text::Problem problem);
  void warn(text::Problem warning);
  [[nodiscard]] bool is_full() const { return problems.size() >= text::problems_max; }
};

/// The place of a reference or expression in a job, which decides what it may read.
struct Site {
  enum class Time : std::uint8_t {
    running,
    acceptance,  // tags: there are no steps and no job id yet
    message      // likewise, and `args` is a message
  };
  std::optional<StepIndex> step{};  // absent: it comes after all steps
  Time time = Time::running;
  const StepType* taker = nullptr;        // whose arguments these are
  std::vector<std::string> variables{};   // of loops and handlers
  std::vector<std::string> conditions{};  // evaluated on the way here, true or false
  std::vector<std::string> guards{};      // those of them that are true here
  bool is_in_handler = false;
  bool may_lack_output = false;  // `output` is that of a call that may be in doubt (G1).
};

/// Checks what the references and expressions of one job read (J6, F3).
class ReferenceCheck {
 public:
  /// The job around an inline body. Reads that the body does not answer itself go into `reads`.
  struct Outer {
    ReferenceCheck& check;
    Site site;
    std::vector<ValuePath>& reads;
  };
  /// Everything is borrowed; `outer` may be null.
  struct Job {
    const JobDefinition& definition;
    const StepGraph& graph;
    const StepsById& by_id;
    const Catalogue& catalogue;
    const Outer* outer = nullptr;
  };
  explicit ReferenceCheck(Job job) : job_(job) {}

  /// `pointer` is that of the value in which they were found.
  void check(References found, const std::string& pointer, const Site& site, Findings& findings);
  /// The same for a template that may not name secrets.
  void check_template(const text::JsonText& json, const std::string& pointer, const Site& site,
                      Findings& findings);
  void check_expression(const EmbeddedExpression& expression, const Site& site, Findings& findings);

  /// Notes the secrets that the texts in a step's arguments name, unless a variable hides `secret`.
  void mark_secrets(References& found) const;

  /// The steps whose output something has read, with repeats.
  [[nodiscard]] const std::vector<StepIndex>& used() const { return used_; }

 private:
  struct Use;
  void check_use(const Use& use, const Site& site);
  void check_outside(const Use& use, const Site& site, const Outer& outer);
  static void check_doubtful_output(const Use& use, const Site& site);
  void check_argument(const Use& use, const Site& site);
  void check_declared(const Use& use);
  [[nodiscard]] bool is_variable(const std::string& name, const Site& site) const;
  void check_step(const Use& use, const Site& site, StepIndex step);
  void refuse_unknown_step(const Use& use) const;
  [[nodiscard]] bool has_fallback(const Use& use, const Site& site, StepIndex step) const;
  static void check_fit(const Use& use, const text::JsonTypes& given);

  Job job_;
  text::JsonChildren children_;  // of the job's args
  std::vector<StepIndex> used_;
  text::StepSchema args_schema_;  // It is parsed when it is first needed.
};

}  // namespace stepd::engine
