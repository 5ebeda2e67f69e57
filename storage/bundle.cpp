#include "storage/bundle.hpp"

#include <optional>
#include <stdexcept>
#include <string_view>

#include "base/encoding/utf8.hpp"
#include "model/checksum.hpp"
#include "model/codec_bytes.hpp"
#include "model/damage.hpp"
#include "storage/storable.hpp"

namespace stepd::storage {
namespace {

// Version 2 adds the jobs' tags.
constexpr std::uint64_t bundle_version = 2;

const NewJob& job_of(const engine::Delivery& to) {
  if (!to.job) throw std::logic_error("a letter without a job fits no bundle");
  return *to.job;
}

template <class Archive, class Job>
void common_fields(Archive& archive, Job& job) {
  archive(job.tenant, job.at, job.first_row, job.head.word, job.head.due);
}

template <class Archive, class Job>
void own_fields(Archive& archive, Job& job) {
  archive(job.id, job.name, job.head.priority);
  archive.since(2, job.tags);
}

/// What stands before each of the parts, or nothing where that is not found; then the rest.
void write_without(engine::codec::Writer& writer, std::string_view definition,
                   const std::vector<std::string_view>& parts) {
  for (const std::string_view part : parts) {
    const std::size_t place = definition.find(part);
    const bool is_found = place != std::string_view::npos;
    writer(is_found ? std::optional(definition.substr(0, place)) : std::nullopt);
    if (is_found) definition.remove_prefix(place + part.size());
  }
  writer(definition);
}

std::string read_with(engine::codec::Reader& reader, const std::vector<std::string>& parts) {
  std::string definition;
  for (const std::string& part : parts) {
    std::optional<std::string> before;
    reader(before);
    if (before) definition.append(*before).append(part);
  }
  std::string rest;
  reader(rest);
  return definition + rest;
}

/// What was read before an exception stays in `deliveries`.
void read_deliveries(std::string_view bytes, std::size_t count,
                     std::vector<engine::Delivery>& deliveries) {
  engine::codec::Reader reader("bundle of letters", bytes);
  reader.version(bundle_version);
  std::vector<std::string> parts;
  reader(parts);
  NewJob common;
  common_fields(reader, common);
  while (deliveries.size() < count) {
    engine::Delivery& to = deliveries.emplace_back();
    reader(to.subscriber);
    NewJob& job = to.job.emplace(common);
    own_fields(reader, job);
    job.definition = read_with(reader, parts);
  }
  reader.end();
}

/// The message has a row of its own, from which a replay makes the jobs again (D10).
std::vector<engine::Delivery> as_dead_letters(std::vector<engine::Delivery> deliveries) {
  constexpr std::size_t name_bytes_max = 200;
  const auto damage = std::make_shared<const engine::BadArguments>(engine::BadArguments{
      .error = {std::string(engine::record_damaged_code),
                "the stored delivery was damaged before its job was made; replay this dead "
                "letter, or send the message again to a subscriber whose name is lost"}});
  for (engine::Delivery& to : deliveries) {
    to.subscriber =
        to.subscriber.empty() ? "(unknown)" : text::readable(to.subscriber, name_bytes_max);
    to.job.reset();
    to.bad_arguments = damage;
  }
  return deliveries;
}

}  // namespace

Bundle bundle_of(engine::EventNumber message, const SentMessage& sent,
                 std::span<const engine::Delivery* const> deliveries) {
  const NewJob& first = job_of(*deliveries.front());
  std::vector<std::string_view> parts{sent.body.view(), sent.id, sent.type, sent.correlation};
  if (!sent.headers.empty()) parts.push_back(sent.headers.view());
  engine::codec::Writer writer;
  writer.version(bundle_version);
  writer(parts);
  common_fields(writer, first);
  for (const engine::Delivery* to : deliveries) {
    const NewJob& job = job_of(*to);
    require_storable(job);
    writer(to->subscriber);
    own_fields(writer, job);
    write_without(writer, job.definition, parts);
  }
  return {.message = message,
          .first_job = first.id,
          .last_job = job_of(*deliveries.back()).id,
          .letters = static_cast<std::uint32_t>(deliveries.size()),
          .bytes = engine::sealed(writer.take())};
}

std::vector<engine::Delivery> deliveries_in(const Bundle& bundle) {
  const bool is_sealed = bundle.bytes.starts_with(engine::seal_mark);
  std::vector<engine::Delivery> deliveries;
  deliveries.reserve(Bundle::letters_max);
  try {
    read_deliveries(is_sealed ? engine::behind_seal(bundle.bytes) : bundle.bytes, bundle.letters,
                    deliveries);
    if (!engine::has_broken_seal(bundle.bytes)) return deliveries;
  } catch (const engine::UnreadableRecord&) {
    deliveries.resize(std::min<std::size_t>(bundle.letters, Bundle::letters_max));
  }
  return as_dead_letters(std::move(deliveries));
}

}  // namespace stepd::storage
