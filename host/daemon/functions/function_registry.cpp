#include "host/daemon/functions/function_registry.hpp"

#include <algorithm>
#include <chrono>
#include <future>
#include <utility>
#include <variant>

#include "host/daemon/log.hpp"
#include "host/runtime/stored_workflows.hpp"

namespace stepd::daemon {
namespace {

constexpr std::chrono::seconds store_within{5};
constexpr std::chrono::seconds catalogue_poll_interval{1};
constexpr std::chrono::seconds function_retry_interval{20};
constexpr std::chrono::seconds function_idle_interval{3600};

FunctionRegistry::Documents functions_of(const engine::Catalogue& catalogue) {
  FunctionRegistry::Documents documents;
  for (const auto& [name, type] : catalogue.types) {
    if (!runtime::offers_function(catalogue, name)) continue;
    documents.emplace(name, runtime::workflow_of_function(type));
  }
  return documents;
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
  const std::scoped_lock lock(mutex_);
  for (const engine::StepType& type : types) {
    const auto is_its_build = [&type](const engine::EarlierBuild& build) {
      return build.type.module == type.module;
    };
    if (!type.is_function) continue;
    if (std::ranges::any_of(catalogue->earlier_builds(type.name), is_its_build)) continue;
    text::JsonText document = runtime::workflow_of_function(type);
    const auto row = stored_.find(type.name);
    // A name that nobody offers may have been deleted since it was read.
    const bool is_stored = row != stored_.end() && row->second == document &&
                           runtime::offers_function(*catalogue, type.name);
    if (!is_stored) documents[type.name] = std::move(document);
  }
  return documents;
}

void FunctionRegistry::store_then(Documents documents, std::function<void()> then) {
  const std::scoped_lock lock(mutex_);
  requests_.push_back({std::move(documents), std::move(then)});
  changed_.notify_all();
}

void FunctionRegistry::store(const engine::Catalogue& catalogue) {
  Documents documents = functions_of(catalogue);
  if (documents.empty()) return;
  // The request shares it, because it may outlive this call.
  const auto done = std::make_shared<std::promise<void>>();
  const std::future<void> answer = done->get_future();
  store_then(std::move(documents), [done] { done->set_value(); });
  answer.wait_for(store_within);
}

void FunctionRegistry::run(const std::stop_token& stop) {
  std::shared_ptr<const engine::Catalogue> followed;  // The host may share it.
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
      is_stored = write(functions_of(*catalogue));
      followed = std::move(catalogue);
    }
    for (const Request& request : requests) {
      is_stored = write(request.documents) && is_stored;
      request.then();
    }
    pause = is_shared_ ? catalogue_poll_interval : function_idle_interval;
    if (is_stored) continue;
    followed.reset();
    pause = function_retry_interval;
  }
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
    log::warn("workflow functions not stored" + log::field("reason", trouble));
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
    Documents stored;
    for (engine::StoredDefinition& row :
         reader.definitions_of_kind(engine::DefinitionKind::function)) {
      if (!row.damaged) stored.emplace(row.key.name, std::move(row.content));
    }
    for (const auto& [name, document] : documents) {
      if (std::exchange(stored[name], document) == document) continue;
      edit.rows.push_back({.key = runtime::function_key(name),
                           .content = document,
                           .applied = false,
                           .at = host_.now().wall});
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
