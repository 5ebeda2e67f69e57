#include "host/core/cluster/verb_message.hpp"

#include <algorithm>
#include <memory>
#include <utility>

#include "host/operations/operations.hpp"
#include "model/codec_bytes.hpp"
#include "model/codec_fields.hpp"
#include "model/resumption.hpp"

namespace stepd::cluster {
namespace {

using engine::codec::Reader;
using engine::codec::Writer;

constexpr std::uint64_t message_version = 4;

const engine::PreparedRerun* prepared_for(const engine::VerbRequested& asked) {
  const auto& all = asked.verb.prepared;
  return all && all->contains(asked.job) ? &all->at(asked.job) : nullptr;
}

template <class Archive, class Asked>
void plain_fields(Archive& archive, Asked& asked) {
  auto& verb = asked.verb;
  archive(asked.job, asked.tenant, verb.kind, verb.step, verb.reason, verb.request_id, verb.actor,
          verb.output);
  if (verb.kind == engine::Verb::Kind::retry) {
    archive(verb.retry_mode);
  } else {
    archive(verb.truth);
  }
  archive(verb.priority, verb.content.bytes);
  archive.flags_and(verb.newest_rerun_seen, verb.latest, verb.reaches_bodies, verb.from_ancestor,
                    verb.lends_permit, verb.asks_database, verb.force_stops, verb.keeps_attempts);
  archive.since(4, verb.skips_cleanup);
  if (verb.kind == engine::Verb::Kind::reschedule) {
    archive.optionals(verb.start.run_at, verb.start.delay);
  }
  if (verb.kind == engine::Verb::Kind::rerun && verb.step.ends_with(']')) archive(verb.kept);
}

void write_item(Writer& writer, const engine::VerbRequested& asked) {
  plain_fields(writer, asked);
  writer(asked.verb.replacement ? engine::encode(*asked.verb.replacement) : std::string());
  const engine::PreparedRerun* prepared = prepared_for(asked);
  const bool resumes = prepared != nullptr && prepared->resumed;
  writer(prepared != nullptr && prepared->keeps_keys,
         resumes ? engine::encode_origin(*prepared->resumed) : std::string());
}

engine::VerbRequested read_verb(Reader& reader) {
  engine::VerbRequested asked;
  plain_fields(reader, asked);
  std::string replacement;
  reader(replacement);
  engine::PreparedReruns prepared;
  std::string origin;
  reader.since(2, prepared[asked.job].keeps_keys, origin);
  if (!origin.empty()) prepared[asked.job].resumed = engine::decode_origin(origin);
  asked.verb.prepared = std::make_shared<const engine::PreparedReruns>(std::move(prepared));
  if (replacement.empty()) return asked;
  asked.verb.replacement =
      std::make_shared<const engine::JobDefinition>(engine::decode_definition(replacement));
  return asked;
}

void write_item(Writer& writer, const engine::Verdict& verdict) {
  writer.flags(std::holds_alternative<engine::Accepted>(verdict));
  if (const auto* accepted = std::get_if<engine::Accepted>(&verdict)) {
    writer(accepted->job);
    return writer.flags(accepted->changed);
  }
  const auto& refused = std::get<engine::Refused>(verdict);
  writer(refused.why, refused.message, refused.hints.size());
  for (const engine::Hint& hint : refused.hints) writer(hint.operation, hint.about);
}

/// A hint borrows its operation's name, here from the table of operations.
engine::Hints read_hints(Reader& reader) {
  engine::Hints hints;
  std::size_t count = 0;
  for (reader(count); count != 0; --count) {
    std::string name;
    std::string about;
    reader(name, about);
    const auto known = std::ranges::find(operations::all(), name, &operations::Operation::id);
    if (known != operations::all().end()) hints.push_back({known->id, std::move(about)});
  }
  return hints;
}

engine::Verdict read_verdict(Reader& reader) {
  bool is_accepted = false;
  reader.flags(is_accepted);
  if (is_accepted) {
    engine::Accepted accepted;
    reader(accepted.job);
    reader.flags(accepted.changed);
    return accepted;
  }
  engine::Refused refused;
  reader(refused.why, refused.message);
  refused.hints = read_hints(reader);
  return refused;
}

template <class Item>
void write_items(Writer& writer, const std::vector<Item>& items) {
  writer(items.size());
  for (const Item& item : items) write_item(writer, item);
}

template <class Item>
std::vector<Item> read_items(Reader& reader, Item (*read_item)(Reader&)) {
  std::vector<Item> items;
  std::size_t count = 0;
  for (reader(count); count != 0; --count) items.push_back(read_item(reader));
  return items;
}

}  // namespace

std::string encode_message(const VerbMessage& message) {
  Writer writer;
  writer.version(message_version);
  const auto* wanted = std::get_if<engine::JobsWanted>(&message);
  const auto* report = std::get_if<HostReport>(&message);
  writer.flags(std::holds_alternative<ForwardedVerbs>(message), wanted != nullptr,
               report != nullptr);
  if (report != nullptr) {
    writer(report->bytes);
  } else if (wanted != nullptr) {
    writer(wanted->jobs);
  } else if (const auto* forwarded = std::get_if<ForwardedVerbs>(&message)) {
    writer(forwarded->ticket, forwarded->expires_at);
    write_items(writer, forwarded->verbs);
  } else {
    const auto& returned = std::get<ReturnedVerdicts>(message);
    writer(returned.ticket);
    write_items(writer, returned.verdicts);
  }
  return writer.take();
}

VerbMessage decode_message(std::string_view bytes) {
  Reader reader("message from another host", bytes);
  reader.version(message_version);
  bool has_verbs = false;
  bool has_jobs = false;
  bool is_report = false;
  std::uint64_t ticket = 0;
  reader.flags(has_verbs, has_jobs, is_report);
  VerbMessage message;
  if (is_report) {
    reader(message.emplace<HostReport>().bytes);
  } else if (has_jobs) {
    reader(message.emplace<engine::JobsWanted>().jobs);
  } else if (has_verbs) {
    engine::TimePoint expires_at;
    reader(ticket, expires_at);
    message = ForwardedVerbs{ticket, expires_at, read_items(reader, read_verb)};
  } else {
    reader(ticket);
    message = ReturnedVerdicts{ticket, read_items(reader, read_verdict)};
  }
  reader.end();
  return message;
}

}  // namespace stepd::cluster
