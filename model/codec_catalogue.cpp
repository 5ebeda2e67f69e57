#include <utility>

#include "base/json/json_check.hpp"
#include "model/codec_fields.hpp"
#include "model/shared_catalogue.hpp"

/// A catalogue is a format number and a list of builds. Each build, and each of its subscriptions,
/// is a length-prefixed record to which later versions may append fields without a new format.
namespace stepd::engine {
namespace {

constexpr std::uint64_t catalogue_format = 1;

/// The schemas and subscriptions of a build as they are encoded.
struct EncodedParts {
  text::JsonText args_schema{};
  text::JsonText output_schema{};
  std::vector<std::string> hears{};
};

template <class A>
void hears_fields(A& archive, typename A::template Field<Hears> hears,
                  typename A::template Field<text::JsonText> schema) {
  auto& [type, starts, joins, restarts, only_there, named_by, observed_in, body] = hears;
  archive(type, named_by, observed_in, schema);
  archive.flags(starts, joins, restarts, only_there);
}

template <class A>
void build_fields(A& archive, typename A::template Field<StepType> type,
                  typename A::template Field<EncodedParts> parts) {
  auto& [name, version, accepts_from, kind, offers_probe, not_repeatable, retry, compensate_retry,
         timeout, heartbeat, compensate_timeout, args_schema, output_schema, title, description,
         plugin, module, message_saga, hears, elsewhere, read_only, pool, workers, is_function,
         connector, declared, outage, untimed_outage] = type;
  archive(name, version, accepts_from, kind, retry, compensate_retry, timeout, heartbeat);
  archive(compensate_timeout, title, description, plugin, module);
  archive.flags(offers_probe, not_repeatable, message_saga);
  archive(parts.args_schema, parts.output_schema, parts.hears);
}

std::string encode_build(const StepType& type, bool is_loaded, bool withdrawn) {
  EncodedParts parts{.args_schema = type.args_schema, .output_schema = type.output_schema};
  for (const Hears& hears : type.hears) {
    codec::Writer record;
    hears_fields(record, hears, hears.body);
    parts.hears.push_back(record.take());
  }
  codec::Writer writer;
  writer.flags(is_loaded, withdrawn);
  build_fields(writer, type, parts);
  writer(type.read_only, type.workers.since);
  writer.flags(type.is_of_workers(), type.pool == PoolState::serving, type.is_function);
  writer(type.workers.labels, type.workers.unlabelled);
  writer(type.workers.members, type.outage);
  writer(type.declared ? type.declared->settings : text::JsonText{});
  return writer.take();
}

text::StepSchema checked_schema(const codec::Reader& reader, text::JsonText schema) {
  constexpr std::size_t schema_depth_max = 1000;
  if (!schema.empty() && text::find_syntax_fault(schema.view(), schema_depth_max)) {
    reader.refuse("a schema is not JSON");
  }
  return {std::move(schema)};
}

void decode_build(std::string_view bytes, Catalogue& catalogue) {
  codec::Reader reader("step type", bytes);
  bool is_loaded = false;
  EarlierBuild build;
  EncodedParts parts;
  reader.flags(is_loaded, build.withdrawn);
  build_fields(reader, build.type, parts);
  reader(build.type.read_only, build.type.workers.since);
  bool is_of_workers = false;
  bool is_serving = false;
  reader.flags(is_of_workers, is_serving, build.type.is_function);
  reader(build.type.workers.labels, build.type.workers.unlabelled);
  reader(build.type.workers.members, build.type.outage);
  text::JsonText settings;
  reader(settings);
  if (!settings.empty()) build.type.declared.ensure().settings = std::move(settings);
  if (is_of_workers) build.type.pool = is_serving ? PoolState::serving : PoolState::vacant;
  build.type.args_schema = checked_schema(reader, std::move(parts.args_schema));
  build.type.output_schema = checked_schema(reader, std::move(parts.output_schema));
  for (const std::string& each : parts.hears) {
    codec::Reader record("subscription", each);
    Hears& hears = build.type.hears.emplace_back();
    text::JsonText schema;
    hears_fields(record, hears, schema);
    hears.body = checked_schema(record, std::move(schema));
  }
  const std::string name = build.type.name;
  if (is_loaded) {
    catalogue.types.emplace(name, std::move(build.type));
  } else {
    catalogue.earlier[name].push_back(std::move(build));
  }
}

}  // namespace

std::string encode_catalogue(const Catalogue& catalogue) {
  std::vector<std::string> builds;
  for (const auto& [name, type] : catalogue.types) {
    if (!type.elsewhere) builds.push_back(encode_build(type, true, false));
  }
  for (const auto& [name, earlier] : catalogue.earlier) {
    for (const EarlierBuild& build : earlier) {
      if (!build.type.elsewhere) builds.push_back(encode_build(build.type, false, build.withdrawn));
    }
  }
  codec::Writer writer;
  writer.version(catalogue_format);
  writer(builds);
  return writer.take();
}

Catalogue decode_catalogue(std::string_view bytes) {
  codec::Reader reader("catalogue", bytes);
  reader.version(catalogue_format);
  std::vector<std::string> builds;
  reader(builds);
  Catalogue catalogue;
  for (const std::string& build : builds) {
    try {
      decode_build(build, catalogue);
    } catch (const UnreadableRecord&) {
      continue;  // of a kind that only a newer stepd knows
    }
  }
  return catalogue;
}

}  // namespace stepd::engine
