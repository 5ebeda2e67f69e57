#include "host/features/doctor/integrity/damaged_records.hpp"

#include <optional>
#include <string>
#include <vector>

#include "host/core/rules/job_state.hpp"
#include "host/features/doctor/integrity/job_scan.hpp"
#include "model/checksum.hpp"
#include "storage/pages.hpp"

namespace stepd::daemon {
namespace {

constexpr std::size_t page_size = storage::lines_per_read;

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
        [this](const storage::TenantLine& line) { events_and_messages(line.name); });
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
        [&damaged](const storage::ChildLine& child) {
          if (child.damaged) damaged.push_back(engine::damage_of(child));
        });
  } catch (const engine::DamagedRecord& damage) {
    damaged.push_back(damage);
  } catch (const engine::UnreadableRecord& error) {
    damaged.emplace_back(
        "job " + engine::to_text(id) + " cannot be read: " + error.what(),
        "start the stepd that wrote it, restore a backup, or write the job off or delete it");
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

  storage::Reader& reader_;
  const OnDamage& found_;
  const std::function<void()>& between_pages_;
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
