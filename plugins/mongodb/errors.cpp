#include "plugins/mongodb/errors.hpp"

#include <mongoc/mongoc.h>

#include <algorithm>
#include <array>
#include <string>

#include "plugins/mongodb/bson.hpp"

namespace mongodb {
namespace {

using databases::SqlError;
using databases::Trouble;

constexpr auto permanent_codes = std::to_array<std::int64_t>({
    2,      // BadValue
    9,      // FailedToParse
    14,     // TypeMismatch
    15,     // Overflow
    16,     // InvalidLength
    20,     // IllegalOperation
    22,     // InvalidBSON
    27,     // IndexNotFound
    28,     // PathNotViable
    40,     // ConflictingUpdateOperators
    52,     // DollarPrefixedFieldName
    53,     // InvalidIdField
    54,     // NotSingleValueField
    55,     // InvalidDBRef
    56,     // EmptyFieldName
    57,     // DottedFieldName
    61,     // ShardKeyNotFound
    66,     // ImmutableField
    72,     // InvalidOptions
    73,     // InvalidNamespace
    115,    // CommandNotSupported
    121,    // DocumentValidationFailure
    166,    // CommandNotSupportedOnView
    168,    // InvalidPipelineOperator
    171,    // CannotIndexParallelArrays
    224,    // QueryFeatureNotAllowed
    238,    // NotImplemented
    241,    // ConversionFailure
    257,    // TransactionTooLarge
    263,    // OperationNotSupportedInTransaction
    291,    // NoQueryExecutionPlans
    10065,  // a field must be an object
    10334,  // BSONObjectTooLarge
});

[[nodiscard]] Trouble classify(std::int64_t code, bool in_transaction) {
  switch (code) {
    case 11000:
      return Trouble::duplicate;
    case 24:   // LockTimeout
    case 112:  // WriteConflict
      return Trouble::locked;
    case 50:  // MaxTimeMSExpired. Outside a transaction, a write waits for conflicting ones.
      return in_transaction ? Trouble::failed : Trouble::locked;
    case 13:     // Unauthorized
    case 189:    // PrimarySteppedDown
    case 10107:  // NotWritablePrimary
    case 11602:  // InterruptedDueToReplStateChange
    case 13435:  // NotPrimaryNoSecondaryOk
    case 13436:  // NotPrimaryOrSecondary
      return Trouble::read_only;
    case 91:     // ShutdownInProgress
    case 11600:  // InterruptedAtShutdown
      return Trouble::lost;
    case 46841:  // ClientMarkedKilled
      return Trouble::failed;
    default:
      break;
  }
  // The server's checks of stages, expressions and command fields each have a high code.
  const bool is_permanent = code >= 15'000 || std::ranges::count(permanent_codes, code) != 0;
  return is_permanent ? Trouble::refused : Trouble::failed;
}

[[nodiscard]] std::string described(const bson_t& reply, const std::string& prefix) {
  return string_at(reply, (prefix + "errmsg").c_str()) + " (" +
         std::to_string(number_at(reply, (prefix + "code").c_str())) + ")";
}

}  // namespace

std::optional<SqlError> error_in(const bson_t& reply, const bson_error_t* failure,
                                 bool in_transaction) {
  // This comes first: until a majority has it, not even a duplicate is certain.
  if (field_at(reply, "writeConcernError")) {
    return SqlError{Trouble::failed, "a majority of its replica set has not confirmed the write: " +
                                         described(reply, "writeConcernError.")};
  }
  for (const std::string prefix : {"writeErrors.0.", ""}) {
    const std::int64_t code = number_at(reply, (prefix + "code").c_str());
    if (code == 0) continue;
    Trouble trouble = classify(code, in_transaction);
    if (trouble == Trouble::refused &&
        mongoc_error_has_label(&reply, "TransientTransactionError")) {
      trouble = Trouble::failed;
    }
    return SqlError{trouble, described(reply, prefix)};
  }
  if (failure == nullptr) return std::nullopt;
  const bool is_unreachable =
      failure->domain == MONGOC_ERROR_SERVER_SELECTION ||
      (failure->domain == MONGOC_ERROR_CLIENT && failure->code == MONGOC_ERROR_CLIENT_AUTHENTICATE);
  if (is_unreachable) return SqlError{Trouble::unreachable, failure->message};
  return SqlError{failure->domain == MONGOC_ERROR_STREAM ? Trouble::lost : Trouble::failed,
                  failure->message};
}

}  // namespace mongodb
