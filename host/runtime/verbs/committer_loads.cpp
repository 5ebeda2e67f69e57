#include <utility>

#include "host/runtime/committer.hpp"
#include "storage/record_size.hpp"

namespace stepd::runtime {

/// A bulk action asks for hundreds of jobs at once. The engine repeats a postponed request behind
/// the records of the jobs that it has got, so those leave memory before more arrive (D14).
void Committer::load(engine::JobId id) {
  engine::JobLoaded answer{.id = id, .is_postponed = loaded_bytes_ >= storage::claim_bytes_max};
  if (!answer.is_postponed && at_.log == nullptr) {
    answer.job = at_.store.load(settings_.epoch, id);
  } else if (!answer.is_postponed) {
    storage::SharedLoad loaded = at_.log->store().load_shared(settings_.epoch, id);
    answer.job = std::move(loaded.job);
    answer.held_elsewhere = loaded.held_elsewhere;
    answer.fencing_token = at_.log->store().fencing_token();
  }
  if (answer.job) loaded_bytes_ += storage::bytes_in(*answer.job);
  put_event(std::move(answer));
}

}  // namespace stepd::runtime
