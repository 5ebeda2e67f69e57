#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "host/core/definition/job_parser.hpp"
#include "host/core/definition/queue_check.hpp"
#include "host/features/definitions/change_effects.hpp"
#include "host/features/definitions/documents.hpp"
#include "host/features/definitions/stored_rows.hpp"
#include "host/features/scope.hpp"

namespace stepd::http {

/// What happens to one definition.
struct DefinitionChange {
  enum class Action : std::uint8_t { created, updated, unchanged, deleted };
  engine::DefinitionKind kind = engine::DefinitionKind::workflow;
  std::string name{};
  std::uint32_t version = 0;  // 0: a kind without versions, or all versions of a workflow
  Action action = Action::unchanged;
  std::vector<Difference> differences{};
  std::vector<std::string> follows{};  // the changed workflows that it runs
  std::vector<ChangeEffect> effects{};
  std::string row_name{};  // A subscription's row may have another name than its subscriber.
};

struct DeploymentPlan {
  engine::DefinitionEdit edit{};
  std::vector<DefinitionChange> changes{};
  // Their pointers start with /documents/N, or are empty for a stored definition.
  std::vector<text::Problem> problems{};
  std::vector<text::Problem> warnings{};
  /// The effects that need force, unless it was given. They keep the plan from being stored.
  std::vector<text::Problem> unforced{};
};

/// A limit belongs to the host, whichever tenant asks.
[[nodiscard]] engine::DefinitionKey definition_key(const std::string& tenant,
                                                   engine::DefinitionKind kind,
                                                   const std::string& name,
                                                   std::uint32_t version = 0);

/// Plans a change of one tenant's definitions and of the host's limits, checked together with the
/// stored ones (V1, V2, V6). The caller checks who may change limits.
class Deployment {
 public:
  Deployment(const Scope& scope, std::string tenant);

  /// The next document of an `apply`.
  void add(std::string_view json);
  /// Deletes what `apply` has stored and no document names, but no limit. Call it after the last
  /// `add`.
  void prune();
  /// Allows the effects that need force (V7).
  void force() { is_forced_ = true; }
  /// Deletes one version, or all for version 0. False: there is none.
  bool remove_workflow(const engine::WorkflowName& name);
  /// Deletes a workflow function's name, unless a definition of any tenant uses it (H1).
  void remove_function(engine::StoredDefinition row);
  /// Deletes a queue, limit, schedule or webhook. False: there is none.
  bool remove(engine::DefinitionKind kind, const std::string& name);
  /// Pauses or resumes the stored row of a queue, limit or schedule.
  void set_paused(engine::StoredDefinition row, bool paused);

  /// Keeps the job of a subscription that was not applied, so that it follows its workflows.
  void add_posted(const engine::Subscription& subscription, std::string_view job);
  /// False: no definition belongs to the subscription.
  bool remove_subscription(const engine::Subscription& subscription);

  [[nodiscard]] DeploymentPlan plan() &&;

 private:
  using Row = engine::StoredDefinition;
  using Action = DefinitionChange::Action;
  using Name = std::pair<engine::DefinitionKind, std::string>;
  using Names = std::set<std::string>;
  struct Wanted {
    Row row;
    std::string pointer;  // empty: a stored definition that is checked again
    bool states_version = false;
    std::vector<text::Problem> problems{};
    Names uses{};    // workflows, also through others
    Names queues{};  // likewise
  };

  void want(Wanted wanted);
  [[nodiscard]] bool is_repeated(const DefinitionDocument& document) const;
  void add_workflow(Wanted& wanted);
  [[nodiscard]] std::optional<Row> stored(engine::DefinitionKind kind, const std::string& name,
                                          std::uint32_t version = 0) const;
  [[nodiscard]] const Wanted* wanted_as(engine::DefinitionKind kind, const std::string& name) const;
  void write_workflow(Row row);
  /// Has the stored definitions checked as if the function were unknown.
  void hide_function(const std::string& name);
  void warn_of_later_versions();

  /// Finds the workflows as they will be, and notes their names in `uses`.
  [[nodiscard]] engine::WorkflowLookup lookup(Names& uses) const;
  [[nodiscard]] std::vector<std::string> changed_among(const Names& names) const;
  void check(Wanted& wanted);
  void check_workflow(Wanted& wanted);
  void check_stored();
  /// The warnings about what would not be obeyed become problems (J13).
  void warn(Wanted& wanted, std::vector<text::Problem> warnings);
  void report(const Wanted& wanted);
  void report_breakage(const Wanted& user);

  // deployment_subscriptions.cpp
  void check_subscription(Wanted& wanted);
  /// With `has_all_types`, every step type of the subscription's job is loaded.
  void plan_subscription(const Wanted& wanted, const engine::Subscription& subscription,
                         bool has_all_types);
  void end_subscription(Row row);
  /// A subscription of a function is not named after its definition, so two could make the same.
  [[nodiscard]] std::optional<Row> other_row_of(const engine::Subscription& subscription,
                                                const std::string& own_name) const;

  // deployment_admission.cpp
  /// Finds the queues as they will be, and notes their names in `uses`.
  [[nodiscard]] engine::QueueLookup queue_lookup(Names& uses) const;
  void check_semaphore(Wanted& wanted);
  void check_schedule_job(Wanted& wanted);
  void check_webhook(Wanted& wanted);
  void plan_replacement(Row row);

  // deployment_effects.cpp
  void plan_effects();
  [[nodiscard]] Transition transition_of(const DefinitionChange& change) const;
  [[nodiscard]] text::JsonText last_content(engine::DefinitionKind kind,
                                            const std::string& name) const;
  [[nodiscard]] bool uses_changed_workflow(engine::DefinitionKind kind,
                                           const std::string& name) const;

  const Scope& scope_;
  storage::Reader& reader_;
  mutable StoredRows rows_{reader_};
  std::string tenant_;
  engine::TimePoint now_;
  DeploymentPlan plan_;
  bool is_forced_ = false;
  std::size_t documents_ = 0;
  std::vector<Wanted> wanted_;
  std::map<Name, std::vector<std::size_t>> places_;  // in `wanted_`; several for stated versions
  std::map<Name, std::uint32_t> deleted_;  // with the version, or 0 for all; no subscriptions
  // By name and version, as they will be; only new rows have their content.
  std::map<std::string, std::map<std::uint32_t, Row>> workflows_;
  Names changed_workflows_;
  Names changed_queues_;                      // updated or deleted
  std::map<std::string, Row> subscriptions_;  // the stored ones that stay, without content
  std::vector<engine::Subscription> active_;  // the tenant's and the plugins'
};

enum class Storing : std::uint8_t { store, dry_run };

/// Plans what `describe` asks for and stores it, unless it has problems or lacks force. If another
/// request stores definitions first, `describe` is called again on a new deployment. Throws
/// Refusal.
[[nodiscard]] DeploymentPlan deploy(const Scope& scope, const std::string& tenant, Storing storing,
                                    const std::function<void(Deployment&)>& describe);

}  // namespace stepd::http
