#include "host/executors/plugin_loader/module_record.hpp"

#include <algorithm>
#include <boost/json.hpp>
#include <system_error>
#include <utility>

namespace stepd::plugin {
namespace {

namespace json = boost::json;

std::string text_at(const json::object& object, std::string_view name) {
  return std::string(object.at(name).as_string());
}

/// None: an earlier stepd has written it.
std::vector<std::string> texts_at(const json::object& object, std::string_view name) {
  const json::value* list = object.if_contains(name);
  return list ? json::value_to<std::vector<std::string>>(*list) : std::vector<std::string>{};
}

std::vector<LibraryLine> libraries_in(const json::object& record) {
  std::vector<LibraryLine> libraries;
  if (!record.contains("libraries")) return libraries;
  for (const json::value& each : record.at("libraries").as_array()) {
    libraries.push_back({text_at(each.as_object(), "file"), text_at(each.as_object(), "sha256")});
  }
  return libraries;
}

/// Nothing when it is no record of this module; throws what Boost.JSON throws.
std::optional<ModuleRecord> parsed(const ModuleFolder& folder, const std::filesystem::path& file) {
  const json::value value = json::parse(bytes_in(file).value());
  const json::object& object = value.as_object();
  auto copy = file;
  // A copy that is not what its name says is none.
  const auto bytes = bytes_in(copy.replace_extension(".so"));
  if (!bytes) return std::nullopt;
  const Module module = folder.module_of(*bytes, libraries_in(object));
  if (module.file != copy) return std::nullopt;
  ModuleRecord record{.module = module,
                      .id = text_at(object, "plugin"),
                      .version = text_at(object, "version"),
                      .file = text_at(object, "file"),
                      .replaced_at = std::nullopt,
                      .signed_by = text_at(object, "signed_by"),
                      .taken_back = text_at(object, "taken_back"),
                      .step_types = texts_at(object, "step_types"),
                      .succeeded = texts_at(object, "succeeded"),
                      .on_trial = texts_at(object, "on_trial")};
  if (!object.at("replaced_at").is_null()) {
    const engine::Duration since(object.at("replaced_at").to_number<std::int64_t>());
    record.replaced_at = engine::TimePoint(since);
  }
  if (const json::value* began = object.if_contains("trial_since")) {
    record.trial_since = engine::TimePoint(engine::Duration(began->to_number<std::int64_t>()));
  }
  return record;
}

}  // namespace

std::filesystem::path record_file_of(std::filesystem::path module) {
  return module.replace_extension(".json");
}

void write_record(const ModuleRecord& record) {
  json::object object{{"plugin", record.id},
                      {"version", record.version},
                      {"file", record.file.string()},
                      {"replaced_at", nullptr},
                      {"signed_by", record.signed_by},
                      {"taken_back", record.taken_back},
                      {"step_types", json::value_from(record.step_types)},
                      {"succeeded", json::value_from(record.succeeded)},
                      {"on_trial", json::value_from(record.on_trial)}};
  if (record.replaced_at) object["replaced_at"] = record.replaced_at->time_since_epoch().count();
  if (record.trial_since) object["trial_since"] = record.trial_since->time_since_epoch().count();
  json::array libraries;
  for (const LibraryLine& library : record.module.libraries) {
    libraries.push_back(json::object{{"file", library.file}, {"sha256", library.sha256}});
  }
  if (!libraries.empty()) object["libraries"] = std::move(libraries);
  write_whole(record_file_of(record.module.file), json::serialize(object));
}

std::vector<ModuleRecord> records_in(const ModuleFolder& folder) {
  std::vector<ModuleRecord> records;
  for (const auto& file : folder.files()) {
    if (file.extension() != ".json") continue;
    try {
      if (auto record = parsed(folder, file)) records.push_back(*std::move(record));
    } catch (const std::exception&) {
      continue;  // not ours, or damaged: its copy is tidied away with it
    }
  }
  return records;
}

}  // namespace stepd::plugin
