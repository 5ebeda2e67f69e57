#include "host/features/messages/letter_fields.hpp"

#include "host/features/responses.hpp"
#include "model/enumerators.hpp"

namespace stepd::http {

api::Letter letter_fields(const std::string& tenant, const storage::LetterLine& letter) {
  // A damaged row may hold a number that has no enumerator.
  const auto word = []<class Enum>(Enum value) {
    const auto at = static_cast<std::size_t>(value);
    return at < engine::enumerators<Enum>.size() ? engine::enumerators<Enum>.at(at) : "";
  };
  const bool has_reason = letter.reason != storage::DeadReason::none;
  return {.number = letter.number.value,
          .tenant = tenant,
          .message = letter.message.id,
          .type = letter.message.type,
          .correlation = letter.message.correlation,
          .at = to_text(letter.message.at),
          .subscriber = letter.subscriber,
          .state = std::string(word(letter.state)),
          .job = maybe_text(letter.job),
          .reason = unless_empty(has_reason ? word(letter.reason) : ""),
          .error = error_field(letter.error),
          .died_at = maybe_text(letter.died_at)};
}

std::vector<api::Letter> letter_fields(const std::string& tenant,
                                       const std::vector<storage::LetterLine>& letters) {
  return list_of(letters, [&tenant](const auto& each) { return letter_fields(tenant, each); });
}

}  // namespace stepd::http
