#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "model/id.hpp"

/// Checksums of stored records (D10). Their formats never change.
namespace stepd::engine {

/// The CRC-32C (RFC 3720, appendix B.4) of a sequence of fields. A number counts as eight bytes,
/// the lowest first, and a text as its length followed by its bytes.
class Checksum {
 public:
  Checksum& add(std::uint64_t number);
  Checksum& add(std::string_view text);
  [[nodiscard]] std::uint32_t value() const { return ~remainder_; }

 private:
  std::uint32_t remainder_ = ~std::uint32_t{0};
};

/// Where a sealed record belongs. Row 0 is the job's definition; a record of no job has all zeros.
struct RecordPlace {
  JobId job{};
  std::uint64_t row = 0;
};

/// The first byte of a sealed record. No format version and no JSON text begins with it.
inline constexpr std::string_view seal_mark = "\xFF";

/// The stored form of an encoded record: the mark, the checksum of place and record in four bytes,
/// the lowest first, and the record. An empty record stays empty.
[[nodiscard]] std::string sealed(std::string_view record, RecordPlace place = {});

/// Whether the stored bytes have a seal whose checksum is wrong for this place.
[[nodiscard]] bool has_broken_seal(std::string_view stored, RecordPlace place = {});

/// Removes a seal that matches. A broken seal stays, so that every decoder refuses the record, and
/// a record from before there were seals is left as it is.
void unseal(std::string& stored, RecordPlace place = {});

/// Whether `unseal` has left a broken seal on this record.
[[nodiscard]] inline bool is_damaged(std::string_view record) {
  return record.starts_with(seal_mark);
}

/// What follows the seal, unchecked.
[[nodiscard]] std::string_view behind_seal(std::string_view stored);

}  // namespace stepd::engine
