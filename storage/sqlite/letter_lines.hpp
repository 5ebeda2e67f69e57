#pragma once

#include <optional>
#include <string>
#include <vector>

#include "storage/sqlite/database.hpp"
#include "storage/store.hpp"

/// What can be read of messages, letters, instances of sagas and subscriptions, on one connection.
namespace stepd::storage::sqlite {

class LetterLines {
 public:
  explicit LetterLines(Database& database);

  [[nodiscard]] std::optional<MessageLine> message(const std::string& tenant,
                                                   const std::string& id);
  [[nodiscard]] std::vector<MessageLine> messages(const MessageFilter& filter,
                                                  std::optional<engine::EventNumber> before,
                                                  std::size_t limit);
  [[nodiscard]] std::vector<LetterLine> letters(const std::string& tenant,
                                                const std::string& message, std::size_t limit);
  [[nodiscard]] std::vector<LetterLine> dead(const LetterFilter& filter,
                                             std::optional<engine::EventNumber> before,
                                             std::size_t limit);
  [[nodiscard]] std::optional<LetterLine> dead(const std::string& tenant,
                                               engine::EventNumber number);
  /// See Reader::open_letters.
  [[nodiscard]] std::vector<LetterLine> open(JobId instance, std::size_t limit);
  [[nodiscard]] std::optional<LetterLine> of_job(JobId job);
  [[nodiscard]] std::vector<InstanceLine> instances(const InstanceFilter& filter,
                                                    const std::optional<InstancePlace>& after,
                                                    std::size_t limit);
  [[nodiscard]] std::optional<InstanceLine> instance(const std::string& tenant,
                                                     const InstancePlace& place);
  [[nodiscard]] std::vector<StateLine> states(const InstanceFilter& filter,
                                              const std::optional<InstancePlace>& after,
                                              std::size_t limit);
  [[nodiscard]] std::optional<StateLine> state(const std::string& tenant,
                                               const InstancePlace& place);
  [[nodiscard]] std::vector<engine::Subscription> subscriptions();

  /// As LetterRows has them.
  [[nodiscard]] std::optional<engine::GivenEvent> first(JobId instance);
  [[nodiscard]] std::vector<engine::GivenEvent> given(JobId instance);

 private:
  Statement message_;
  Statement messages_;
  Statement letters_;
  Statement dead_;
  Statement dead_one_;
  Statement open_;
  Statement of_job_;
  Statement instances_;
  Statement instance_;
  Statement states_;
  Statement states_of_class_;
  Statement state_;
  Statement subscriptions_;
  Statement first_;
  Statement given_;
};

}  // namespace stepd::storage::sqlite
