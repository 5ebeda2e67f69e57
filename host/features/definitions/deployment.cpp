#include "host/features/definitions/deployment.hpp"

#include <algorithm>
#include <iterator>
#include <limits>
#include <utility>

#include "base/http/problem.hpp"
#include "base/json/canonical.hpp"
#include "base/json/json_cursor.hpp"
#include "host/core/definition/ignored_settings.hpp"
#include "host/core/definition/validate.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "host/features/definitions/definition_warnings.hpp"
#include "host/features/definitions/workflow_calls.hpp"
#include "host/features/posting.hpp"

namespace stepd::http {
namespace {

using engine::DefinitionKind;
using engine::StoredDefinition;

/// Null: all versions are deleted.
const StoredDefinition* latest_of(const std::map<std::uint32_t, StoredDefinition>& versions) {
  const auto found = std::find_if(versions.rbegin(), versions.rend(),
                                  [](const auto& each) { return !each.second.deleted_at; });
  return found == versions.rend() ? nullptr : &found->second;
}

/// `the workflow "order"`
std::string title_of(DefinitionKind kind, const std::string& name) {
  return "the " + std::string(kind_name(kind)) + " " + text::in_quotes(name);
}

}  // namespace

Deployment::Deployment(const Scope& scope, std::string tenant)
    : scope_(scope),
      reader_(scope.host.reader()),
      tenant_(std::move(tenant)),
      now_(scope.host.now().wall) {
  plan_.edit.revision = reader_.definitions_revision();
  for (const Row& row : reader_.definitions(tenant_, DefinitionKind::workflow)) {
    workflows_[row.key.name].emplace(row.key.version, row);
  }
  for (const Row& row : reader_.definitions(tenant_, DefinitionKind::subscription)) {
    if (!row.deleted_at) subscriptions_.emplace(row.key.name, row);
  }
  active_ = reader_.subscriptions();
}

engine::DefinitionKey definition_key(const std::string& tenant, DefinitionKind kind,
                                     const std::string& name, std::uint32_t version) {
  return {kind == DefinitionKind::limit ? std::string() : tenant, kind, name, version};
}

std::optional<StoredDefinition> Deployment::stored(DefinitionKind kind, const std::string& name,
                                                   std::uint32_t version) const {
  return rows_.find(definition_key(tenant_, kind, name, version));
}

const Deployment::Wanted* Deployment::wanted_as(DefinitionKind kind,
                                                const std::string& name) const {
  const auto found = places_.find({kind, name});
  return found == places_.end() ? nullptr : &wanted_[found->second.front()];
}

void Deployment::want(Wanted wanted) {
  places_[{wanted.row.key.kind, wanted.row.key.name}].push_back(wanted_.size());
  wanted_.push_back(std::move(wanted));
}

bool Deployment::is_repeated(const DefinitionDocument& document) const {
  const auto found = places_.find({document.kind, document.name});
  return found != places_.end() && std::ranges::any_of(found->second, [&](std::size_t place) {
           const Wanted& other = wanted_[place];
           return !other.states_version || document.version == 0 ||
                  other.row.key.version == document.version;
         });
}

void Deployment::add(std::string_view json) {
  const std::string pointer = "/documents/" + std::to_string(documents_++);
  auto read = read_document(json, scope_.settings.limits.name_bytes_max);
  if (const auto* problem = std::get_if<text::Problem>(&read)) {
    plan_.problems.push_back({problem->code, pointer + problem->pointer, problem->message});
    return;
  }
  auto& document = std::get<DefinitionDocument>(read);
  if (is_repeated(document)) {
    plan_.problems.push_back({"duplicate_definition", pointer + "/name",
                              "an earlier document defines " +
                                  title_of(document.kind, document.name) +
                                  " too: remove or rename one"});
    return;
  }
  Wanted wanted{
      .row = {.key = definition_key(tenant_, document.kind, document.name, document.version),
              .content = std::move(document.content),
              .at = now_},
      .pointer = pointer,
      .states_version = document.version != 0};
  if (document.kind == DefinitionKind::workflow) {
    add_workflow(wanted);
  } else {
    wanted.row.key.version = 1;
  }
  want(std::move(wanted));
}

/// Gives the document its version (V2).
void Deployment::add_workflow(Wanted& wanted) {
  Row& row = wanted.row;
  engine::DefinitionKey& key = row.key;
  const auto is_same = [&row](const std::optional<Row>& other) {
    return other && !other->damaged && differences(other->content, row.content).empty();
  };
  const std::optional<Row> latest = stored(key.kind, key.name);
  const auto& versions = workflows_[key.name];
  const std::uint32_t highest = versions.empty() ? 0 : versions.rbegin()->first;
  if (!wanted.states_version && latest && is_same(latest)) {
    key.version = latest->key.version;
  } else if (!wanted.states_version) {
    const bool is_last = highest == std::numeric_limits<std::uint32_t>::max();
    key.version = is_last || is_same(stored(key.kind, key.name, highest)) ? highest : highest + 1;
  }
  std::optional<Row> existing = stored(key.kind, key.name, key.version);
  if (existing && existing->damaged) existing.reset();  // The document replaces it (D10).
  const auto value_of = [](const Row& each) {
    return text::canonical(without_members(each.content.view(), {"version"}));
  };
  if (existing && !is_same(existing) && value_of(*existing) == value_of(row)) {
    plan_.warnings.push_back(
        {"number_spelling",
         wanted.pointer + differences(existing->content, row.content).front().pointer,
         "is written with other digits in " + key.name + "@" + std::to_string(key.version) +
             ", which never changes: state a new version, or none, to pass these digits on"});
  } else if (existing && !is_same(existing)) {
    plan_.problems.push_back(
        {"version_exists", wanted.pointer + "/version",
         key.name + "@" + std::to_string(key.version) +
             (existing->deleted_at ? " existed" : " exists") +
             " with other content, and a version never changes: state a new version, or none"});
    return;
  }
  DefinitionChange change{.kind = key.kind, .name = key.name, .version = key.version};
  if (!existing || existing->deleted_at) {
    change.action = latest ? Action::updated : Action::created;
    if (latest) change.differences = differences(latest->content, row.content);
    write_workflow(existing ? Row{.key = key, .content = existing->content, .at = now_} : row);
  }
  plan_.changes.push_back(std::move(change));
}

/// A file that is reverted to an earlier stated version does not change what the name means (V2).
void Deployment::warn_of_later_versions() {
  for (const auto& [name, places] : places_) {
    if (name.first != DefinitionKind::workflow) continue;
    const Wanted& highest = wanted_[std::ranges::max(
        places, {}, [this](std::size_t place) { return wanted_[place].row.key.version; })];
    const Row* latest = latest_of(workflows_[name.second]);
    if (latest == nullptr || latest->key.version <= highest.row.key.version) continue;
    const std::string later = name.second + "@" + std::to_string(latest->key.version);
    std::string message = "is not the latest version, so new jobs still run " + later;
    message.append(": leave out version to store this content as a new one, or delete ")
        .append(later);
    plan_.warnings.push_back({"later_version", highest.pointer + "/version", std::move(message)});
  }
}

void Deployment::write_workflow(Row row) {
  changed_workflows_.insert(row.key.name);
  workflows_[row.key.name].insert_or_assign(row.key.version, row);
  plan_.edit.rows.push_back(std::move(row));
}

bool Deployment::remove_workflow(const engine::WorkflowName& name) {
  std::vector<Row> rows;
  for (const auto& [version, listed] : workflows_[name.name]) {
    if (listed.deleted_at || (name.version != 0 && version != name.version)) continue;
    if (auto row = rows_.find(listed.key)) rows.push_back(*std::move(row));
  }
  for (Row& row : rows) {
    row.deleted_at = now_;
    write_workflow(std::move(row));
  }
  if (rows.empty()) return false;
  deleted_.emplace(Name(DefinitionKind::workflow, name.name), name.version);
  plan_.changes.push_back({DefinitionKind::workflow, name.name, name.version, Action::deleted});
  return true;
}

void Deployment::hide_function(const std::string& name) {
  if (latest_of(workflows_[name]) != nullptr) return;
  changed_workflows_.insert(name);
  deleted_.emplace(Name(DefinitionKind::function, name), 0);
  deleted_.emplace(Name(DefinitionKind::workflow, name), 0);
}

void Deployment::remove_function(Row row) {
  const std::string name = row.key.name;
  Names others;
  for (const DefinitionKind kind :
       {DefinitionKind::workflow, DefinitionKind::subscription, DefinitionKind::schedule}) {
    for (const Row& user : reader_.definitions_of_kind(kind)) others.insert(user.key.tenant);
  }
  others.erase(tenant_);
  for (const std::string& tenant : others) {
    Deployment other(scope_, tenant);
    other.hide_function(name);
    other.check_stored();
    for (text::Problem& problem : other.plan_.problems) {
      problem.message.append(" (in the tenant ").append(tenant).append(")");
      plan_.problems.push_back(std::move(problem));
    }
  }
  hide_function(name);
  row.deleted_at = now_;
  plan_.edit.rows.push_back(std::move(row));
  plan_.changes.push_back({DefinitionKind::workflow, name, 0, Action::deleted});
}

void Deployment::prune() {
  if (!plan_.problems.empty()) return;  // a document that was not understood may name anything
  for (const auto& [name, versions] : workflows_) {
    const Row* latest = latest_of(versions);
    if (latest == nullptr || !latest->applied || wanted_as(DefinitionKind::workflow, name))
      continue;
    remove_workflow({name});
  }
  for (const auto& [name, listed] : std::map(subscriptions_)) {
    if (!listed.applied || wanted_as(DefinitionKind::subscription, name)) continue;
    if (auto row = rows_.find(listed.key)) end_subscription(*std::move(row));
  }
  for (const DefinitionKind kind :
       {DefinitionKind::webhook, DefinitionKind::schedule, DefinitionKind::queue}) {
    for (const Row& listed : reader_.definitions(tenant_, kind)) {
      if (listed.deleted_at || !listed.applied || wanted_as(kind, listed.key.name)) continue;
      remove(kind, listed.key.name);
    }
  }
}

engine::WorkflowLookup Deployment::lookup(Names& uses) const {
  return [this, &uses](const engine::WorkflowName& name) -> std::optional<engine::WorkflowText> {
    uses.insert(name.name);
    const auto versions = workflows_.find(name.name);
    if (versions == workflows_.end() || latest_of(versions->second) == nullptr) {
      auto function = runtime::function_row(reader_, name);
      if (!function || deleted_.contains({DefinitionKind::function, name.name})) {
        return std::nullopt;
      }
      return engine::WorkflowText{1, std::move(function->content), function->damaged};
    }
    const Row* row = name.version == 0 ? latest_of(versions->second) : nullptr;
    const auto pinned = versions->second.find(name.version);
    if (pinned != versions->second.end()) row = &pinned->second;
    if (row == nullptr || row->deleted_at) return std::nullopt;
    if (!row->content.empty())
      return engine::WorkflowText{row->key.version, row->content, row->damaged};
    auto whole = rows_.find(row->key);
    if (!whole) return std::nullopt;
    return engine::WorkflowText{row->key.version, std::move(whole->content), whole->damaged};
  };
}

std::vector<std::string> Deployment::changed_among(const Names& names) const {
  std::vector<std::string> changed;
  std::ranges::set_intersection(names, changed_workflows_, std::back_inserter(changed));
  return changed;
}

void Deployment::check_workflow(Wanted& wanted) {
  const ApiSettings& settings = scope_.settings;
  engine::ParsedJob parsed =
      engine::parse_workflow(wanted.row.content.view(), settings.limits, lookup(wanted.uses));
  wanted.problems = std::move(parsed.problems);
  if (!wanted.problems.empty()) return;
  parsed.definition.tenant = tenant_;
  engine::Validated validated =
      engine::validate(std::move(parsed.definition), *scope_.host.catalogue(), settings.defaults,
                       inline_limits(settings));
  wanted.problems = std::move(validated.problems);
  if (wanted.problems.empty()) wanted.problems = check_workflow_calls(validated.definition);
  engine::QueueLookup queues = queue_lookup(wanted.queues);
  if (wanted.problems.empty()) wanted.problems = engine::check_queues(validated.definition, queues);
  warn(wanted, validated.warnings);
  const engine::JobDefinition& job = validated.definition;
  if (wanted.pointer.empty() || !wanted.problems.empty() || !job.workflow) return;
  warn(wanted, warnings_of_schema(*job.workflow,
                                  job.admission ? queues.queue(job.admission->queue) : nullptr));
}

void Deployment::warn(Wanted& wanted, std::vector<text::Problem> warnings) {
  if (wanted.pointer.empty()) return;
  const std::string_view job = text::child(wanted.row.content.view(), "job");
  wanted.problems.append_range(engine::take_unobeyed(warnings, engine::stated_in(job)));
  const auto named = engine::parse_workflow_name(string_member(job, "workflow"));
  const bool repeats = named && wanted_as(DefinitionKind::workflow, named->name) != nullptr;
  for (const text::Problem& warning : warnings) {
    // The workflow's own document has the warnings about the fields that it supplies.
    constexpr std::string_view of_job = "/job/";
    if (repeats && warning.pointer.starts_with(of_job)) {
      const std::string_view path = std::string_view(warning.pointer).substr(of_job.size());
      if (text::child(job, path.substr(0, path.find('/'))).empty()) continue;
    }
    plan_.warnings.push_back({warning.code, wanted.pointer + warning.pointer, warning.message});
  }
}

void Deployment::check(Wanted& wanted) {
  switch (wanted.row.key.kind) {
    case DefinitionKind::workflow:
      return check_workflow(wanted);
    case DefinitionKind::subscription:
      return check_subscription(wanted);
    case DefinitionKind::queue:
    case DefinitionKind::limit:
      return check_semaphore(wanted);
    case DefinitionKind::webhook:
      return check_webhook(wanted);
    case DefinitionKind::function:
    case DefinitionKind::worker:
    case DefinitionKind::settings:
    case DefinitionKind::position:
    case DefinitionKind::instance:
      return;
    case DefinitionKind::schedule:
      return check_schedule_job(wanted);
  }
}

/// Stored definitions that use a changed workflow or queue must stay valid, and subscriptions
/// follow the workflow. Of a workflow only the latest version counts, and those that something
/// pins.
void Deployment::check_stored() {
  std::vector<engine::DefinitionKey> keys;
  for (const auto& [name, versions] : workflows_) {
    const Row* latest = latest_of(versions);
    if (latest != nullptr && latest->content.empty()) keys.push_back(latest->key);
  }
  for (const auto& [name, row] : subscriptions_) {
    if (!wanted_as(DefinitionKind::subscription, name)) keys.push_back(row.key);
  }
  for (const Row& row : reader_.definitions(tenant_, DefinitionKind::schedule)) {
    const Name name(row.key.kind, row.key.name);
    if (row.deleted_at || places_.contains(name) || deleted_.contains(name)) continue;
    keys.push_back(row.key);
  }
  for (const engine::DefinitionKey& key : keys) {
    auto row = rows_.find(key);
    if (!row) continue;
    Wanted user{.row = *std::move(row), .pointer = {}};
    check(user);
    if (!user.problems.empty()) report_breakage(user);
    // `plan_effects` keeps it in the list if it runs another version of a workflow from now on.
    const bool is_listed = key.kind == DefinitionKind::subscription ||
                           places_.contains({key.kind, key.name}) ||
                           deleted_.contains({key.kind, key.name});
    if (is_listed || !user.problems.empty() || changed_among(user.uses).empty()) continue;
    plan_.changes.push_back(
        {key.kind, key.name, key.kind == DefinitionKind::workflow ? key.version : 0});
  }
}

/// Nothing is reported if the stored definition was broken before, by a replaced plugin for
/// example.
void Deployment::report_breakage(const Wanted& user) {
  const text::Problem& problem = user.problems.front();
  std::vector<Name> causes;
  for (const std::string& name : user.queues) {
    if (changed_queues_.contains(name)) causes.emplace_back(DefinitionKind::queue, name);
  }
  for (std::string& name : changed_among(user.uses)) {
    causes.emplace_back(DefinitionKind::workflow, std::move(name));
  }
  if (causes.empty()) return;
  const std::string title =
      title_of(user.row.key.kind, string_member(user.row.content.view(), "name"));
  const bool lacks_one =
      problem.code == "unknown_workflow" || problem.code == engine::unknown_queue_code;
  for (const Name& cause : causes) {
    const auto deleted = deleted_.find(cause);
    if (!lacks_one || deleted == deleted_.end()) continue;
    std::string name = cause.second;
    if (deleted->second != 0) name.append("@").append(std::to_string(deleted->second));
    std::string message = "cannot delete " + title_of(cause.first, name);
    message.append(", because ").append(title).append(" uses it: change or delete that first");
    return plan_.problems.push_back({"definition_in_use", "", std::move(message)});
  }
  const auto& [kind, name] = problem.code == "bad_queue_key" ? causes.front() : causes.back();
  const Wanted* cause = wanted_as(kind, name);
  plan_.problems.push_back({"definition_in_use", cause == nullptr ? "" : cause->pointer,
                            title + " uses " + title_of(kind, name) + " and would break (" +
                                problem.pointer + ": " + problem.message +
                                "): change or delete it first, or in the same apply"});
}

/// The problems of a sub-workflow are reported once, in its own document.
void Deployment::report(const Wanted& wanted) {
  if (wanted.problems.empty()) return;
  const bool is_workflow = wanted.row.key.kind == DefinitionKind::workflow;
  const bool is_inherited = std::ranges::any_of(wanted.uses, [&](const std::string& name) {
    const Wanted* used = wanted_as(DefinitionKind::workflow, name);
    return used != nullptr && used != &wanted && !used->problems.empty() &&
           !(is_workflow && used->uses.contains(wanted.row.key.name));
  });
  if (is_inherited) return;
  for (const text::Problem& problem : wanted.problems) {
    plan_.problems.push_back({problem.code, wanted.pointer + problem.pointer, problem.message});
  }
}

DeploymentPlan Deployment::plan() && {
  for (Wanted& wanted : wanted_) check(wanted);
  for (const Wanted& wanted : wanted_) report(wanted);
  // In a cycle every problem can look inherited.
  for (const Wanted& wanted : wanted_) {
    if (!plan_.problems.empty() || wanted.problems.empty()) continue;
    const text::Problem& first = wanted.problems.front();
    plan_.problems.push_back({first.code, wanted.pointer + first.pointer, first.message});
  }
  const bool may_break = !changed_workflows_.empty() || !changed_queues_.empty();
  if (plan_.problems.empty() && may_break) check_stored();
  if (plan_.problems.empty()) {
    warn_of_later_versions();
    plan_effects();
  }
  if (is_forced_) plan_.unforced.clear();
  for (auto* list : {&plan_.problems, &plan_.warnings, &plan_.unforced}) {
    list->resize(std::min(list->size(), text::problems_max));
  }
  return std::move(plan_);
}

DeploymentPlan deploy(const Scope& scope, const std::string& tenant, Storing storing,
                      const std::function<void(Deployment&)>& describe) {
  constexpr int tries_max = 100;  // each lost round means that another request has succeeded
  for (int tries = 0; tries < tries_max; ++tries) {
    Deployment deployment(scope, tenant);
    describe(deployment);
    DeploymentPlan plan = std::move(deployment).plan();
    const bool is_refused = !plan.problems.empty() || !plan.unforced.empty();
    if (storing == Storing::dry_run || is_refused || plan.edit.rows.empty()) {
      if (scope.host.reader().definitions_revision() == plan.edit.revision) return plan;
      continue;
    }
    const runtime::EventAnswer answer = scope.host.define(plan.edit);
    if (std::holds_alternative<runtime::NotPossible>(answer)) continue;
    refuse_unrecorded(scope.host, answer);
    return plan;
  }
  refuse(409, "not_possible",
         "other requests keep changing the definitions, and nothing was stored: try again");
}

}  // namespace stepd::http
