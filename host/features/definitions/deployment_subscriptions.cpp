#include <algorithm>
#include <array>
#include <iterator>
#include <utility>

#include "base/http/problem.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_place.hpp"
#include "base/text/spelling.hpp"
#include "host/core/definition/validate.hpp"
#include "host/features/definitions/deployment.hpp"
#include "host/features/messages/subscription_body.hpp"
#include "model/checksum.hpp"
#include "model/codec.hpp"
#include "model/flow.hpp"

/// The part of a deployment that plans subscriptions (V6).
namespace stepd::http {
namespace {

using engine::DefinitionKind;
using engine::StoredDefinition;
using engine::Subscription;

std::string posted_name(const Subscription& subscription) {
  return posted_subscription_name(subscription.hears.type, subscription.subscriber);
}

/// The subscription that a row has made, as far as it is needed to find it.
Subscription identity_of(const StoredDefinition& row) {
  const auto route = instance_route_in(row.content.view());
  return {.tenant = row.key.tenant,
          .subscriber = route ? route->function : string_member(row.content.view(), "name"),
          .hears = {.type = string_member(row.content.view(), "type")}};
}

bool has_made(const StoredDefinition& row, const Subscription& subscription) {
  const Subscription made = identity_of(row);
  return made.subscriber == subscription.subscriber && made.hears.type == subscription.hears.type;
}

const Subscription* find_active(const std::vector<Subscription>& all, const Subscription& wanted) {
  const auto found = std::ranges::find_if(all, [&](const Subscription& each) {
    return each.tenant == wanted.tenant && each.subscriber == wanted.subscriber &&
           each.hears.type == wanted.hears.type;
  });
  return found == all.end() ? nullptr : &*found;
}

/// The second part is the job's `args_schema`, which for a function comes from its step type.
using Snapshots = std::vector<std::pair<std::optional<engine::StepTypeSnapshot>, text::JsonText>>;

Snapshots step_types_of(const engine::JobDefinition& job) {
  Snapshots all;
  for (const engine::StepDefinition& step : job.steps) {
    all.emplace_back(step.snapshot, job.workflow ? job.workflow->args_schema : text::JsonText());
    for (const engine::JobDefinition* body : engine::body_jobs(step)) {
      std::ranges::copy(step_types_of(*body), std::back_inserter(all));
    }
  }
  return all;
}

Snapshots step_types_of(const std::string& encoded) {
  if (encoded.empty()) return {};  // A method has no stored job.
  return step_types_of(engine::decode_definition(encoded));
}

std::vector<text::Problem> subscription_form_problems(std::string_view document) {
  constexpr std::array<std::string_view, 9> fields{"kind",  "name", "description",  "type",   "job",
                                                   "start", "join", "correlate_by", "ordered"};
  std::vector<text::Problem> problems;
  const text::Place root;
  text::JsonCursor cursor(document);
  cursor.open();
  while (cursor.more() && problems.size() < text::problems_max) {
    const std::string name = text::unquoted(cursor.key());
    const std::string_view value = cursor.take();
    const std::string pointer = root.at(std::string_view(name)).pointer();
    if (std::ranges::find(fields, name) == fields.end()) {
      problems.push_back(
          {"unknown_member", pointer,
           "is not a field of a subscription; its fields are " + text::listed(fields)});
    } else if (name == "ordered") {
      if (value == "true" || value == "false") continue;
      problems.push_back({"wrong_type", pointer, "must be true or false"});
    } else if (name != "job" && !value.starts_with('"')) {
      problems.push_back({"wrong_type", pointer, "must be a string"});
    }
  }
  if (text::child(document, "type").empty()) {
    problems.push_back({"missing_member", "/type", "is required: the type of the messages"});
  }
  const auto has = [document](const char* field) { return !text::child(document, field).empty(); };
  const auto subscribers = std::ranges::count_if(std::array{"job", "start", "join"}, has);
  if (subscribers == 0) {
    problems.push_back({"missing_member", "/job", "is required: the job to run for each message"});
  } else if (subscribers > 1) {
    problems.push_back({"not_allowed", has("join") ? "/join" : "/start",
                        "is a second subscriber: give only one of job, start and join"});
  } else if (has("job") && has("correlate_by")) {
    problems.push_back(
        {"not_allowed", "/correlate_by", "requires start or join: it names an instance"});
  }
  return problems;
}

}  // namespace

void Deployment::end_subscription(Row row) {
  const Subscription ended = identity_of(row);
  subscriptions_.erase(row.key.name);
  plan_.edit.subscriptions.push_back({ended, true});
  plan_.changes.push_back({.kind = row.key.kind,
                           .name = string_member(row.content.view(), "name"),
                           .action = Action::deleted,
                           .row_name = row.key.name});
  row.deleted_at = now_;
  plan_.edit.rows.push_back(std::move(row));
}

void Deployment::add_posted(const Subscription& subscription, std::string_view job) {
  std::string content =
      R"({"kind":"subscription","name":)" + text::in_quotes(subscription.subscriber) +
      R"(,"type":)" + text::in_quotes(subscription.hears.type) + R"(,"job":)" +
      text::without_blanks(job) + (subscription.ordered ? "}" : R"(,"ordered":false})");
  want({.row = {.key = {tenant_, DefinitionKind::subscription, posted_name(subscription), 1},
                .content = text::JsonText(std::move(content)),
                .applied = false,
                .at = now_},
        .pointer = "/workflow"});
}

bool Deployment::remove_subscription(const Subscription& subscription) {
  for (const std::string& name : {posted_name(subscription), subscription.subscriber}) {
    auto row = stored(DefinitionKind::subscription, name);
    if (!row || !has_made(*row, subscription)) continue;
    end_subscription(*std::move(row));
    return true;
  }
  const bool has_instances = subscription.is_of_function() || subscription.is_of_method();
  auto row = has_instances ? other_row_of(subscription, "") : std::nullopt;
  if (row) end_subscription(*row);
  return row.has_value();
}

std::optional<StoredDefinition> Deployment::other_row_of(const Subscription& subscription,
                                                         const std::string& own_name) const {
  const auto is_other = [&](const Row& row) {
    return row.key.kind == DefinitionKind::subscription && row.key.name != own_name &&
           !row.damaged && has_made(row, subscription);
  };
  for (const Wanted& wanted : wanted_) {
    if (is_other(wanted.row)) return wanted.row;
  }
  for (const auto& [name, listed] : subscriptions_) {
    if (wanted_as(DefinitionKind::subscription, name) != nullptr) continue;
    if (auto row = rows_.find(listed.key); row && is_other(*row)) return row;
  }
  return std::nullopt;
}

void Deployment::check_subscription(Wanted& wanted) {
  const std::string_view document = wanted.row.content.view();
  wanted.problems = subscription_form_problems(document);
  if (!wanted.problems.empty()) return;
  SubscriptionWanted made{.subscription = identity_of(wanted.row)};
  made.subscription.ordered = text::child(document, "ordered") != "false";
  Subscription of_plugin = made.subscription;
  of_plugin.tenant.clear();
  if (wanted.row.applied && find_active(active_, of_plugin) != nullptr) {
    wanted.problems = {
        {"bad_name", "/name", "is a plugin's subscriber to this type: use another name"}};
    return;
  }
  const auto route = instance_route_in(document);
  if (const auto other =
          route ? other_row_of(made.subscription, wanted.row.key.name) : std::nullopt) {
    wanted.problems = {{"not_allowed", route->pointer,
                        "already gets this type through the subscription " +
                            text::in_quotes(other->key.name) + ": remove one of the two"}};
    return;
  }
  std::string job(text::child(document, "job"));
  if (!route && wanted.row.applied && text::child(job, "workflow").empty()) {
    job = with_default(job, "expressions", "true");
  }
  engine::QueueLookup queues = queue_lookup(wanted.queues);
  try {
    require_message_type(made.subscription.hears.type);
    if (route) {
      take_function(made, scope_, *route, lookup(wanted.uses), queues);
    } else {
      take_workflow(made, scope_,
                    {.job = job, .name = made.subscription.subscriber, .pointer = "/job"},
                    lookup(wanted.uses), queues);
    }
  } catch (const Refusal& refusal) {
    if (refusal.problem.errors.empty()) throw;
    wanted.problems = refusal.problem.errors;
    return;
  }
  if (wanted.pointer.empty() && changed_among(wanted.uses).empty()) return;
  plan_subscription(
      wanted, made.subscription,
      std::ranges::count(made.warnings, engine::unknown_step_type_code, &text::Problem::code) == 0);
  warn(wanted, made.warnings);
}

void Deployment::plan_subscription(const Wanted& wanted, const Subscription& subscription,
                                   bool has_all_types) {
  const std::optional<Row> old = stored(DefinitionKind::subscription, wanted.row.key.name);
  const Subscription* active = find_active(active_, subscription);
  DefinitionChange change{.kind = DefinitionKind::subscription,
                          .name = string_member(wanted.row.content.view(), "name"),
                          .row_name = wanted.row.key.name};
  if (old) change.differences = differences(old->content, wanted.row.content);
  if (active != nullptr && active->workflow != subscription.workflow) {
    change.follows = changed_among(wanted.uses);
  }
  const bool has_same_text = old && !old->damaged && active != nullptr &&
                             !engine::is_damaged(active->workflow) && change.differences.empty() &&
                             change.follows.empty();
  // The subscription has recorded the versions and defaults of its step types (M20).
  const bool is_outdated = has_same_text && has_all_types && !active->workflow.empty() &&
                           !subscription.saga &&
                           step_types_of(active->workflow) != step_types_of(subscription.workflow);
  if (is_outdated) {
    change.effects.push_back(
        {"new_step_types",
         "new jobs get the versions and defaults of the step types that are loaded now"});
  } else if (has_same_text) {
    if (!wanted.pointer.empty()) plan_.changes.push_back(std::move(change));
    return;
  }
  change.action = old || active != nullptr ? Action::updated : Action::created;
  plan_.changes.push_back(std::move(change));
  // Ends come first: another definition may take over the type and name.
  auto& edits = plan_.edit.subscriptions;
  if (old) edits.insert(edits.begin(), {identity_of(*old), true});
  edits.push_back({subscription});
  plan_.edit.rows.push_back(wanted.row);
  auto posted = stored(DefinitionKind::subscription, posted_name(subscription));
  if (!wanted.row.applied || !posted) return;
  subscriptions_.erase(posted->key.name);
  posted->deleted_at = now_;
  plan_.edit.rows.push_back(*std::move(posted));
}

}  // namespace stepd::http
