#pragma once

#include <cstdint>
#include <string>

#include "host/features/scope.hpp"

/// How requests get into the audit (X12).
namespace stepd::http {

/// The deed as one of whoever asks.
[[nodiscard]] access::Deed by_caller(const Scope& scope, access::Deed deed);

/// Returns the operation, and the tenant and object that the request names.
[[nodiscard]] access::Deed deed_of(const api::Target& request);
/// The same with what the query and the body ask for, without any of the data that they carry.
[[nodiscard]] access::Deed deed_of(const Scope& scope, Request& request);

/// A bulk action without `expect` changes nothing.
[[nodiscard]] bool only_counts(const Scope& scope, Request& request);

/// For what has to work on a full disk, too.
void note(const Scope& scope, access::Deed deed, std::string outcome);

/// Refuses, with a line in the audit.
[[noreturn]] void deny(const Scope& scope, access::Deed deed, Problem problem);

/// Does so unless the caller has the role, and the deed's tenant if that names one (X6).
void demand(const Scope& scope, access::Role role, const access::Deed& deed);

/// A change that stands in the audit before it is made, so that no crash leaves one untold.
class Announced {
 public:
  /// Refuses where the audit cannot be written.
  Announced(const Scope& scope, access::Deed deed);

  /// What `work` throws is the outcome.
  template <class Work>
  auto unless_refused(const Work& work) {
    try {
      return work();
    } catch (const Refusal& refusal) {
      conclude({.outcome = refusal.problem.code});
      throw;
    } catch (const std::exception&) {
      conclude({.outcome = "failed"});
      throw;
    }
  }
  void conclude(access::Deed result);
  void conclude_by(const Reply& reply);

 private:
  access::Audit& audit_;
  std::int64_t number_ = 0;
};

}  // namespace stepd::http
