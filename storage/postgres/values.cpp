#include "storage/postgres/values.hpp"

#include <array>

namespace stepd::storage::postgres {
namespace {

constexpr std::size_t length_bytes = 4;

}  // namespace

void append_integer(std::string& to, std::int64_t number, std::size_t width) {
  std::array<char, sizeof(number)> bytes{};
  for (std::size_t at = 0; at < width; ++at) {
    bytes[at] = static_cast<char>(static_cast<std::uint64_t>(number) >> (8 * (width - 1 - at)));
  }
  to.append(bytes.data(), width);
}

std::int64_t read_integer(std::string_view bytes) {
  const bool is_negative = !bytes.empty() && static_cast<unsigned char>(bytes.front()) >= 0x80U;
  std::uint64_t number = is_negative ? ~std::uint64_t{0} : 0;
  for (const char byte : bytes) number = (number << 8U) | static_cast<unsigned char>(byte);
  return static_cast<std::int64_t>(number);
}

std::uint32_t oid_of(Type type, bool is_array) {
  constexpr std::array<std::uint32_t, 3> single{16, 17, 20};
  constexpr std::array<std::uint32_t, 3> arrays{1000, 1001, 1016};
  return (is_array ? arrays : single).at(static_cast<std::size_t>(type));
}

std::size_t Array::begin_element() {
  ++size_;
  elements_.append(length_bytes, '\xff');  // the length of NULL is -1
  return elements_.size();
}

void Array::end_element(std::size_t start, bool has_value) {
  has_null_ = has_null_ || !has_value;
  if (!has_value) return;
  std::string length;
  append_integer(length, static_cast<std::int64_t>(elements_.size() - start), length_bytes);
  length.copy(&elements_[start - length_bytes], length_bytes);
}

/// The header is: dimensions, whether there is a NULL, element type, size, first index.
Parameter Array::parameter() const {
  std::string bytes;
  for (const std::int64_t field :
       std::array<std::int64_t, 5>{1, has_null_ ? 1 : 0, oid_of(type_, false), size_, 1}) {
    append_integer(bytes, field, length_bytes);
  }
  bytes += elements_;
  return {.type = type_, .is_array = true, .bytes = std::move(bytes)};
}

std::vector<std::string_view> array_elements(std::string_view bytes) {
  constexpr std::size_t header_bytes = 5 * length_bytes;  // that of an empty array is shorter
  std::vector<std::string_view> elements;
  for (std::size_t at = header_bytes; at < bytes.size();) {
    const auto length = static_cast<std::size_t>(read_integer(bytes.substr(at, length_bytes)));
    elements.push_back(bytes.substr(at + length_bytes, length));
    at += length_bytes + elements.back().size();
  }
  return elements;
}

}  // namespace stepd::storage::postgres
