#pragma once

#include <optional>
#include <string>
#include <vector>

#include "storage/exchange.hpp"
#include "storage/sqlite/database.hpp"

/// What can be read of events and of the jobs that steps have started, on one connection.
namespace stepd::storage::sqlite {

class EventLines {
 public:
  explicit EventLines(Database& database);

  [[nodiscard]] std::optional<EventLine> find(const std::string& tenant, const std::string& id);
  [[nodiscard]] std::vector<EventLine> page(const EventFilter& filter,
                                            std::optional<engine::EventNumber> before,
                                            std::size_t limit);
  /// As ExchangeRows has them.
  [[nodiscard]] std::optional<engine::TakenEvent> first(JobId job, const std::string& key);
  [[nodiscard]] std::vector<engine::GivenEvent> given(JobId job);

 private:
  Statement find_;
  Statement all_;
  Statement of_key_;
  Statement kept_of_key_;
  Statement kept_for_job_;
  Statement first_;
  Statement given_;
};

class ChildLines {
 public:
  explicit ChildLines(Database& database);

  [[nodiscard]] std::optional<Brood> brood(JobId parent, engine::StepIndex step);
  /// What all children of a step learn from it and from the steps above it.
  struct FromAbove {
    Mail mail{};
    bool has_discarded = false;  // See `Brood`.
  };
  [[nodiscard]] FromAbove from_above(JobId parent, engine::StepIndex step);
  [[nodiscard]] bool is_discarded(JobId child);
  [[nodiscard]] std::vector<JobId> unsettled(JobId parent, engine::StepIndex step);
  [[nodiscard]] std::vector<ChildLine> busy(StepOfJob step, TimePoint now);
  /// Of the steps that have some; `as_of_row` is not filled in.
  [[nodiscard]] std::vector<engine::ChildCounts> counts(JobId parent);
  [[nodiscard]] std::optional<ChildLine> find(JobId parent, const ChildPlace& place);
  [[nodiscard]] std::vector<ChildLine> page(JobId parent, const std::optional<ChildPlace>& after,
                                            std::size_t limit);
  /// In the order in which they settled.
  [[nodiscard]] std::vector<ChildLine> settled(JobId parent, engine::StepIndex step,
                                               std::uint32_t after, std::size_t limit);
  [[nodiscard]] engine::StepRecords records(JobId parent, engine::StepIndex step);
  /// `LoadedJob::shared_values` of a child of this step.
  [[nodiscard]] text::JsonText shared_values(JobId parent, engine::StepIndex step, JobId child);
  [[nodiscard]] std::optional<JobId> troubled_body(JobId outermost);

 private:
  Statement brood_;
  Statement broods_;
  Statement find_;
  Statement page_;
  Statement settled_;
  Statement last_settled_;
  Statement unsettled_;
  Statement busy_;
  Statement parent_;
  Statement execute_blob_;
  Statement troubled_body_;
  Statement is_body_;
  Statement is_discarded_;
};

}  // namespace stepd::storage::sqlite
