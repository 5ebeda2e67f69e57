#include "host/features/doctor/integrity/damaged_records.hpp"

#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/encoding/utf8.hpp"
#include "host/core/rules/job_state.hpp"
#include "host/core/values/parts.hpp"
#include "host/features/doctor/integrity/job_scan.hpp"
#include "model/checksum.hpp"
#include "storage/instance_pages.hpp"
#include "storage/pages.hpp"

namespace stepd::daemon {
namespace {

constexpr std::size_t page_size = storage::lines_per_read;

using PartNames = std::set<std::pair<engine::PieceOwner, std::string>>;

engine::DamagedRecord damage_of_state(const storage::StateLine& state) {
  constexpr std::size_t bytes_max = 512;
  const std::string name = text::readable(state.saga + '/' + state.correlation, bytes_max);
  return {"the stored state of the instance " + name + " is damaged",
          "replace it with stepctl instance set, or delete it with stepctl instance delete"};
}

class RecordSearch {
 public:
  RecordSearch(storage::Reader& reader, const OnDamage& found,
               const std::function<void()>& between_pages)
      : reader_(reader), found_(found), between_pages_(between_pages) {}

  std::size_t jobs() {
    return read_each_job(reader_, [this](engine::JobId id) {
      std::vector<engine::DamagedRecord> damaged;
      check_job(id, damaged);
      for (const engine::DamagedRecord& damage : damaged) found_(damage);
      between_pages_();
    });
  }

  void tenants() {
    for_each_line(
        [this](const storage::TenantLine* last) {
          return reader_.tenants(last != nullptr ? last->name : "", page_size);
        },
        [this](const storage::TenantLine& line) {
          events_and_messages(line.name);
          states(line.name);
        });
  }

 private:
  /// `read_after` gets the last line of the previous page, and a null pointer at first.
  template <class Read, class Visit>
  void for_each_line(const Read& read_after, const Visit& visit) {
    for (auto lines = read_after(nullptr); !lines.empty(); lines = read_after(&lines.back())) {
      for (const auto& line : lines) visit(line);
      between_pages_();
      if (lines.size() < page_size) return;
    }
  }

  void check_job(engine::JobId id, std::vector<engine::DamagedRecord>& damaged) try {
    const auto loaded = reader_.find(id);
    if (!loaded) return;
    const engine::JobState state = engine::fold(*loaded);
    std::vector<engine::StandIn> parts;
    add_parts(parts, loaded->definition);
    for (const engine::StoredRow& row : loaded->rows) add_parts(parts, row.entries);
    for (engine::StepIndex step = 0; step < state.steps.size(); ++step) {
      for (const engine::StepBlob& blob : reader_.blobs(id, step)) {
        if (blob.damaged) damaged.push_back(engine::damage_of(id, blob));
      }
    }
    for_each_line(
        [&](const storage::ChildLine* last) {
          std::optional<storage::ChildPlace> after;
          if (last != nullptr) after = storage::ChildPlace{last->step, last->key};
          return reader_.children(id, after, page_size);
        },
        [&](const storage::ChildLine& child) {
          if (child.damaged) damaged.push_back(engine::damage_of(child));
          if (child.outcome) add_parts(parts, child.outcome->output.view());
        });
    check_parts(*loaded, std::move(parts));
  } catch (const engine::DamagedRecord& damage) {
    damaged.push_back(damage);
  } catch (const engine::UnreadableRecord& error) {
    damaged.emplace_back(
        "job " + engine::to_text(id) + " cannot be read: " + error.what(),
        "start the stepd that wrote it, restore a backup, or write the job off or delete it");
  }

  static void add_parts(std::vector<engine::StandIn>& parts, std::string_view record) {
    for (auto& each : engine::stand_ins_in(record)) parts.push_back(std::move(each.stand_in));
  }

  /// Reads the parts and those inside them. A job that has been removed meanwhile is not damaged.
  void check_parts(const engine::LoadedJob& job, std::vector<engine::StandIn> parts) try {
    constexpr std::size_t remembered_max = 100'000;
    PartNames read;
    while (!parts.empty()) {
      const engine::StandIn part = std::move(parts.back());
      parts.pop_back();
      const PartNames::value_type name(part.owner, part.digest);
      if (sound_parts_.contains(name) || !read.insert(name).second) continue;
      add_parts(parts, values::PartReader(reader_, job.tenant).text_of(part));
    }
    if (sound_parts_.size() > remembered_max) sound_parts_.clear();
    sound_parts_.merge(read);
  } catch (const engine::DamagedRecord& damage) {
    if (!reader_.find(job.id)) return;
    throw engine::DamagedRecord("job " + engine::to_text(job.id) + ": " + damage.fact,
                                "restore a backup, or cancel and delete the job");
  }

  void events_and_messages(const std::string& tenant) {
    const auto before = [](const auto* last) {
      return last != nullptr ? std::optional(last->number) : std::nullopt;
    };
    storage::EventFilter events;
    events.tenant = tenant;
    for_each_line(
        [&](const storage::EventLine* last) {
          return reader_.events(events, before(last), page_size);
        },
        [this](const storage::EventLine& event) {
          if (event.damaged) found_(engine::damage_of_event(event.id));
        });
    storage::MessageFilter messages;
    messages.tenant = tenant;
    for_each_line(
        [&](const storage::MessageLine* last) {
          return reader_.messages(messages, before(last), page_size);
        },
        [this](const storage::MessageLine& message) {
          if (message.damaged) found_(engine::damage_of_message(message.id));
        });
  }

  void states(const std::string& tenant) {
    visit_instances(reader_, &storage::Reader::instance_states, tenant,
                    [this](const storage::StateLine& state) {
                      if (state.damaged) found_(damage_of_state(state));
                      between_pages_();
                    });
  }

  storage::Reader& reader_;
  const OnDamage& found_;
  const std::function<void()>& between_pages_;
  PartNames sound_parts_;  // The bodies of a job name the same parts, which are read once.
};

}  // namespace

void find_damaged_definitions(storage::Reader& reader, const OnDamage& found) {
  for (std::size_t number = 0; number < engine::enumerators<engine::DefinitionKind>.size();
       ++number) {
    const auto kind = static_cast<engine::DefinitionKind>(number);
    for (const engine::StoredDefinition& row : reader.definitions_of_kind(kind)) {
      if (row.damaged) found(engine::damage_of(row.key));
    }
  }
  for (const engine::Subscription& each : reader.subscriptions()) {
    if (engine::is_damaged(each.workflow)) found(engine::damage_of(each));
  }
}

std::size_t find_damaged_records(storage::Reader& reader, const OnDamage& found,
                                 const std::function<void()>& between_pages) {
  RecordSearch search(reader, found, between_pages);
  search.tenants();
  return search.jobs();
}

}  // namespace stepd::daemon
