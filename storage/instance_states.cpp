#include "storage/exchange.hpp"

/// The stored states of the instances of classes (I16).
namespace stepd::storage {

EventResult Exchange::record(const engine::StateWrite& write) {
  if (!is_current(write)) return NothingThere{};
  write_state(write);
  return Committed{};
}

/// The checksum is not read, so an operator can replace or delete a damaged state (D10).
bool Exchange::is_current(const engine::StateWrite& write) {
  return letters_.state_version({write.tenant, write.saga, write.correlation}) == write.version;
}

void Exchange::write_state(const engine::StateWrite& write) {
  letters_.write_state(write.tenant, {.saga = write.saga,
                                      .correlation = write.correlation,
                                      .version = write.version + 1,
                                      .changed_at = write.at,
                                      .state = write.state});
}

}  // namespace stepd::storage
