#include "host/features/workers/functions/function_registry.hpp"

#include <algorithm>
#include <chrono>
#include <future>
#include <set>
#include <utility>
#include <variant>

#include "base/json/json_cursor.hpp"
#include "host/config/log.hpp"
#include "host/core/definition/type_settings.hpp"
#include "host/core/flow/functions/instance_classes.hpp"
#include "host/core/runtime/stored_workflows.hpp"
#include "model/function_instance.hpp"

namespace stepd::daemon {
namespace {

constexpr std::chrono::seconds store_within{5};
constexpr std::chrono::seconds catalogue_poll_interval{1};
constexpr std::chrono::seconds function_retry_interval{20};
constexpr std::chrono::seconds function_idle_interval{3600};

using engine::DefinitionKind;

engine::DefinitionKey limit_key_of(const engine::StepType& type) {
  return {.kind = DefinitionKind::limit, .name = type.name, .version = 1};
}

engine::DefinitionKey settings_key_of(const engine::StepType& type) {
  return {.kind = DefinitionKind::settings, .name = type.name, .version = 1};
}

void add_declared(FunctionRegistry::Documents& documents, const engine::StepType& type) {
  if (!type.declared) return;
  if (!type.declared->limit.empty()) documents[limit_key_of(type)] = type.declared->limit;
  if (text::JsonText fields = engine::job_settings_of(type); !fields.empty()) {
    documents[settings_key_of(type)] = std::move(fields);
  }
  for (const std::string& tenant : type.declared->queue_tenants) {
    documents[{tenant, DefinitionKind::queue, type.name, 1}] = type.declared->queue;
  }
}

bool is_served_here(const engine::StepType& type) {
  return type.pool != engine::PoolState::vacant && !type.elsewhere;
}

FunctionRegistry::Documents declared_by(const engine::Catalogue& catalogue) {
  FunctionRegistry::Documents documents;
  for (const auto& [name, type] : catalogue.types) {
    if (is_served_here(type)) add_declared(documents, type);
  }
  return documents;
}

/// The methods are listed by name, so that every host writes the same row.
using Methods = std::map<std::string, const engine::StepType*>;

Methods offered_methods(const engine::Catalogue& catalogue) {
  Methods methods;
  for (const auto& [name, type] : catalogue.types) {
    if (type.pool != engine::PoolState::vacant && engine::is_method(type)) methods[name] = &type;
  }
  return methods;
}

/// A function that is offered keeps its name, and so a class of that name has no row (I10).
void add_classes(FunctionRegistry::Documents& documents, const Methods& methods,
                 const engine::Catalogue& catalogue) {
  std::map<std::string, std::string> members;
  for (const auto& [name, type] : methods) {
    std::string& json = members[engine::class_of_method(name)];
    json.append(json.empty() ? "" : ",") += text::in_quotes(name.substr(name.rfind('.') + 1));
    json.append(":") += type->args_schema.empty() ? "{}" : type->args_schema.view();
  }
  for (const auto& [name, json] : members) {
    if (runtime::offers_function(catalogue, name)) continue;
    documents[flow::class_key(name)] = text::JsonText(R"({"methods":{)" + json + "}}");
  }
}

/// A limit or setting goes when the newest build no longer declares it. A queue stays, since jobs
/// may name it.
FunctionRegistry::Documents documents_of(const engine::Catalogue& catalogue) {
  FunctionRegistry::Documents documents = declared_by(catalogue);
  for (const auto& [name, type] : catalogue.types) {
    if (runtime::offers_function(catalogue, name)) {
      documents.emplace(runtime::function_key(name), runtime::workflow_of_function(type));
      documents.emplace(flow::class_key(name), text::JsonText());
    }
    if (!is_served_here(type)) continue;
    documents.emplace(limit_key_of(type), text::JsonText());
    documents.emplace(settings_key_of(type), text::JsonText());
  }
  add_classes(documents, offered_methods(catalogue), catalogue);
  return documents;
}

using StoredRows = std::map<engine::DefinitionKey, engine::StoredDefinition>;

StoredRows rows_for(const FunctionRegistry::Documents& documents, storage::Reader& reader) {
  std::set<DefinitionKind> kinds{DefinitionKind::function};
  for (const auto& [key, document] : documents) kinds.insert(key.kind);
  StoredRows rows;
  for (const DefinitionKind kind : kinds) {
    for (const engine::StoredDefinition& row : reader.definitions_of_kind(kind)) {
      rows.emplace(row.key, row);
    }
  }
  return rows;
}

/// A definition that an operator has applied wins, and a pause stays.
std::vector<engine::StoredDefinition> changed_rows(const FunctionRegistry::Documents& documents,
                                                   const StoredRows& rows, engine::TimePoint now) {
  std::vector<engine::StoredDefinition> changed;
  for (const auto& [key, document] : documents) {
    const auto found = rows.find(key);
    const engine::StoredDefinition* old = found == rows.end() ? nullptr : &found->second;
    if (old == nullptr ? document.empty()
                       : old->applied || (old->content == document && !old->damaged)) {
      continue;
    }
    changed.push_back({.key = key,
                       .content = document.empty() ? old->content : document,
                       .applied = false,
                       .at = now,
                       .deleted_at = document.empty() ? std::optional(now) : std::nullopt,
                       .paused = old != nullptr && old->paused});
  }
  return changed;
}

}  // namespace

void FunctionRegistry::start() {
  thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
  store(*host_.catalogue());
}

void FunctionRegistry::wake() {
  const std::scoped_lock lock(mutex_);
  is_woken_ = true;
  changed_.notify_all();
}

/// New jobs do not use a build that the catalogue lists as an earlier one (U2).
FunctionRegistry::Documents FunctionRegistry::missing(std::span<const engine::StepType> types) {
  const auto catalogue = host_.catalogue();
  Documents documents;
  Methods methods;
  const std::scoped_lock lock(mutex_);
  for (const engine::StepType& type : types) {
    const auto is_its_build = [&type](const engine::EarlierBuild& build) {
      return build.type.module == type.module;
    };
    if (std::ranges::any_of(catalogue->earlier_builds(type.name), is_its_build)) continue;
    add_declared(documents, type);
    if (engine::is_method(type)) {
      methods[type.name] = &type;
    } else if (type.is_function) {
      documents[runtime::function_key(type.name)] = runtime::workflow_of_function(type);
    }
  }
  if (!methods.empty()) methods.merge(offered_methods(*catalogue));
  add_classes(documents, methods, *catalogue);
  std::erase_if(documents, [&](const auto& document) {
    const auto row = stored_.find(document.first);
    // A name that nobody offers may have been deleted since it was read.
    const engine::StepType* type = catalogue->find(document.first.name);
    return row != stored_.end() && row->second == document.second && type != nullptr &&
           type->pool != engine::PoolState::vacant;
  });
  return documents;
}

void FunctionRegistry::store_then(Documents documents, std::function<void()> then) {
  const std::scoped_lock lock(mutex_);
  requests_.push_back({std::move(documents), std::move(then)});
  changed_.notify_all();
}

void FunctionRegistry::store(const engine::Catalogue& catalogue) {
  Documents documents = documents_of(catalogue);
  if (documents.empty()) return;
  // The request shares it, because it may outlive this call.
  const auto done = std::make_shared<std::promise<void>>();
  const std::future<void> answer = done->get_future();
  store_then(std::move(documents), [done] { done->set_value(); });
  answer.wait_for(store_within);
}

void FunctionRegistry::run(const std::stop_token& stop) {
  std::shared_ptr<const engine::Catalogue> followed;  // The host may share it.
  Documents declared;
  std::chrono::seconds pause{0};
  while (true) {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, stop, pause, [this] { return is_woken_ || !requests_.empty(); });
    if (stop.stop_requested()) return;
    const std::vector<Request> requests = std::exchange(requests_, {});
    if (std::exchange(is_woken_, false)) followed.reset();
    lock.unlock();

    bool is_stored = true;
    if (auto catalogue = host_.catalogue(); catalogue != followed) {
      is_stored = write(documents_of(*catalogue));
      declared = declared_by(*catalogue);
      followed = std::move(catalogue);
    }
    is_stored = write(deleted_of(declared)) && is_stored;
    for (const Request& request : requests) {
      is_stored = write(request.documents) && is_stored;
      request.then();
    }
    pause = is_shared_ || !declared.empty() ? catalogue_poll_interval : function_idle_interval;
    if (is_stored) continue;
    followed.reset();
    pause = function_retry_interval;
  }
}

FunctionRegistry::Documents FunctionRegistry::deleted_of(const Documents& declared) try {
  if (declared.empty()) return {};
  const auto revision = host_.reader().definitions_revision();
  if (revision == checked_revision_) return {};
  const StoredRows rows = rows_for(declared, host_.reader());
  Documents deleted = declared;
  std::erase_if(deleted, [&rows](const auto& document) { return rows.contains(document.first); });
  checked_revision_ = revision;
  return deleted;
} catch (const std::runtime_error&) {
  return {};  // The next round reads the store again.
}

bool FunctionRegistry::write(const Documents& documents) {
  if (documents.empty()) return true;
  std::string trouble;
  try {
    trouble = write_changed(documents);
  } catch (const std::runtime_error& error) {
    trouble = error.what();
  }
  if (!trouble.empty() && trouble != trouble_) {
    log::warn("workflow functions, queues or limits not stored" + log::field("reason", trouble));
  }
  trouble_ = std::move(trouble);
  return trouble_.empty();
}

/// The edit is refused if any definition has changed since its revision was read (V1).
std::string FunctionRegistry::write_changed(const Documents& documents) {
  constexpr int tries_max = 100;  // Each lost round means that another edit has succeeded.
  storage::Reader& reader = host_.reader();
  for (int tries = 0; tries < tries_max; ++tries) {
    engine::DefinitionEdit edit{.revision = reader.definitions_revision()};
    const StoredRows rows = rows_for(documents, reader);
    edit.rows = changed_rows(documents, rows, host_.now().wall);
    Documents stored = documents;
    for (const auto& [key, row] : rows) {
      if (!row.damaged && !row.applied) stored.emplace(key, row.content);
    }
    if (!edit.rows.empty()) {
      const runtime::EventAnswer answer = host_.define(std::move(edit));
      if (std::holds_alternative<runtime::NotPossible>(answer)) continue;
      if (const auto* refusal = std::get_if<runtime::NotStored>(&answer)) return refusal->message;
      if (const auto* doubt = std::get_if<runtime::StoreUnsure>(&answer)) return doubt->message;
    }
    const std::scoped_lock lock(mutex_);
    stored_ = std::move(stored);
    return {};
  }
  return "other requests keep changing the definitions";
}

}  // namespace stepd::daemon
