#include "model/checksum.hpp"

#include <algorithm>
#include <array>
#include <cstring>

namespace stepd::engine {
namespace {

constexpr std::size_t seal_bytes = 5;

constexpr std::array<std::uint32_t, 256> crc_table = [] {
  constexpr std::uint32_t reflected_polynomial = 0x82F63B78;
  std::array<std::uint32_t, 256> table{};
  for (std::uint32_t byte = 0; byte < table.size(); ++byte) {
    std::uint32_t crc = byte;
    for (int bit = 0; bit < 8; ++bit) crc = (crc >> 1U) ^ ((crc & 1U) * reflected_polynomial);
    table[byte] = crc;
  }
  return table;
}();

std::uint32_t crc_by_table(std::uint32_t crc, std::string_view bytes) {
  for (const char byte : bytes) {
    crc = (crc >> 8U) ^ crc_table[(crc ^ static_cast<unsigned char>(byte)) & 0xFFU];
  }
  return crc;
}

#ifdef __x86_64__
/// The table takes the last bytes, so that it is in use on every processor.
[[gnu::target("sse4.2")]] std::uint32_t crc_by_processor(std::uint32_t crc,
                                                         std::string_view bytes) {
  std::uint64_t wide = crc;
  for (std::uint64_t word = 0; bytes.size() >= sizeof word; bytes.remove_prefix(sizeof word)) {
    std::memcpy(&word, bytes.data(), sizeof word);
    wide = __builtin_ia32_crc32di(wide, word);
  }
  return crc_by_table(static_cast<std::uint32_t>(wide), bytes);
}

[[gnu::target("sse4.2")]] std::uint32_t crc_by_processor(std::uint32_t crc, std::uint64_t number) {
  return static_cast<std::uint32_t>(__builtin_ia32_crc32di(crc, number));
}
#endif

std::uint32_t crc_extended(std::uint32_t crc, std::string_view bytes) {
#ifdef __x86_64__
  if (__builtin_cpu_supports("sse4.2")) return crc_by_processor(crc, bytes);
#endif
  return crc_by_table(crc, bytes);
}

template <std::size_t Count>
std::array<char, Count> lowest_bytes(std::uint64_t number) {
  std::array<char, Count> bytes{};
  for (char& byte : bytes) {
    byte = static_cast<char>(number & 0xFFU);
    number >>= 8U;
  }
  return bytes;
}

std::array<char, 4> seal_checksum(std::string_view record, RecordPlace place) {
  const auto job = static_cast<std::uint64_t>(place.job.value);
  return lowest_bytes<4>(Checksum().add(job).add(place.row).add(record).value());
}

}  // namespace

Checksum& Checksum::add(std::uint64_t number) {
#ifdef __x86_64__
  if (__builtin_cpu_supports("sse4.2")) {
    remainder_ = crc_by_processor(remainder_, number);
    return *this;
  }
#endif
  const auto bytes = lowest_bytes<8>(number);
  remainder_ = crc_extended(remainder_, {bytes.data(), bytes.size()});
  return *this;
}

Checksum& Checksum::add(std::string_view text) {
  add(text.size());
  if (!text.empty()) remainder_ = crc_extended(remainder_, text);
  return *this;
}

std::string sealed(std::string_view record, RecordPlace place) {
  std::string stored;
  if (record.empty()) return stored;
  const auto checksum = seal_checksum(record, place);
  stored.reserve(seal_bytes + record.size());
  stored.append(seal_mark).append(checksum.data(), checksum.size()).append(record);
  return stored;
}

bool has_broken_seal(std::string_view stored, RecordPlace place) {
  if (!stored.starts_with(seal_mark)) return false;
  const auto checksum = seal_checksum(behind_seal(stored), place);
  return !stored.substr(1).starts_with(std::string_view(checksum.data(), checksum.size()));
}

void unseal(std::string& stored, RecordPlace place) {
  if (stored.starts_with(seal_mark) && !has_broken_seal(stored, place)) stored.erase(0, seal_bytes);
}

std::string_view behind_seal(std::string_view stored) {
  return stored.substr(std::min(stored.size(), seal_bytes));
}

}  // namespace stepd::engine
