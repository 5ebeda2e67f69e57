#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <chrono>
#include <cmath>
#include <concepts>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "model/codec.hpp"
#include "model/enumerators.hpp"
#include "model/rare.hpp"

/// Writing and reading the bytes of a record or a message; for the codecs. Writer and Reader take
/// the same calls, so that one `fields` function per struct describes both ways and they cannot
/// disagree:
///
///   template <class A> void fields(A& archive, typename A::template Field<CallStarted> entry) {
///     archive(entry.step, entry.phase, …);
///   }
namespace stepd::engine::codec {

/// These formats are written, and all up to them are read. A later one is written only for a
/// record that needs it, so that the previous release reads the others (D17).
inline constexpr std::uint64_t entries_version = 20;
inline constexpr std::uint64_t definition_version = 22;
inline constexpr std::uint64_t resumed_definition_version = 23;   // See `reads_first_id`.
inline constexpr std::uint64_t escaping_definition_version = 24;  // See `escapes_insertions`.
inline constexpr std::uint64_t request_definition_version = 25;   // See `RequestLink`.

/// Bytes that name no version go between processes of one build, and have every field.
inline constexpr std::uint64_t unversioned = std::numeric_limits<std::uint64_t>::max();

class Writer {
 public:
  template <class T>
  using Field = const T&;

  Writer() = default;
  ~Writer() = default;
  Writer(const Writer&) = delete;
  Writer& operator=(const Writer&) = delete;

  /// The first thing to write.
  void version(std::uint64_t number) {
    version_ = number;
    unsigned_number(number);
  }

  template <class... Ts>
  void operator()(const Ts&... values) {
    (put(values), ...);
  }

  /// Fields that a later version has added.
  template <class... Ts>
  void since(std::uint64_t version, const Ts&... values) {
    if (version_ >= version) (put(values), ...);
  }

  /// Several optional values behind one mask of those present.
  template <class... Ts>
  void optionals(const std::optional<Ts>&... values) {
    std::uint64_t mask = 0;
    unsigned bit = 0;
    ((mask |= std::uint64_t{values.has_value()} << bit++), ...);
    unsigned_number(mask);
    ((values ? put(*values) : void()), ...);
  }

  template <std::same_as<bool>... Bools>
  void flags(const Bools&... values) {
    std::uint64_t mask = 0;
    unsigned bit = 0;
    ((mask |= std::uint64_t{values} << bit++), ...);
    unsigned_number(mask);
  }

  /// Flags, and one more for whether there is a value, which follows.
  template <class T, std::same_as<bool>... Bools>
  void flags_and(const std::optional<T>& value, const Bools&... values) {
    flags(values..., value.has_value());
    if (value) put(*value);
  }

  [[nodiscard]] std::string take();

  void unsigned_number(std::uint64_t value) {
    constexpr std::size_t bytes_max = 10;
    char* next = room_for(bytes_max);
    for (; value >= 0x80U; value >>= 7U) *next++ = static_cast<char>((value & 0x7fU) | 0x80U);
    *next++ = static_cast<char>(value);
    next_ = next;
  }

 private:
  void put(std::string_view text) {
    unsigned_number(text.size());
    if (!text.empty()) next_ = std::copy_n(text.data(), text.size(), room_for(text.size()));
  }
  void put(const std::string& text) { put(std::string_view(text)); }
  void put(const text::JsonText& text) { put(text.view()); }
  void put(ModuleHash hash) { eight_bytes(hash.value); }
  void put(JobId id) { signed_number(id.value); }
  void put(std::int32_t number) { signed_number(number); }
  void put(double value) { eight_bytes(std::bit_cast<std::uint64_t>(value)); }
  void put(Duration value) { signed_number(value.count()); }
  void put(TimePoint value) { signed_number(value.time_since_epoch().count()); }

  template <class T>
  void put(const std::vector<T>& values) {
    unsigned_number(values.size());
    for (const T& value : values) put(value);
  }
  template <class T>
  void put(const std::optional<T>& value) {
    optionals(value);
  }
  template <class T>
  void put(const Rare<T>& value) {
    flags(static_cast<bool>(value));
    if (value) put(*value);
  }
  template <class... Ts>
  void put(const std::variant<Ts...>& value) {
    unsigned_number(value.index());
    std::visit([this](const auto& alternative) { put(alternative); }, value);
  }
  template <class T>
  requires std::is_enum_v<T> || std::unsigned_integral<T>
  void put(T value) { unsigned_number(static_cast<std::uint64_t>(value)); }
  template <class T>
  requires std::is_class_v<T>
  void put(const T& value) {
    if constexpr (!std::is_empty_v<T>) fields(*this, value);
  }

  void signed_number(std::int64_t value) {
    const auto bits = static_cast<std::uint64_t>(value);
    unsigned_number(value < 0 ? ~(bits << 1U) : bits << 1U);
  }
  void eight_bytes(std::uint64_t value) {
    char* next = room_for(8);
    for (unsigned shift = 0; shift < 64; shift += 8) {
      *next++ = static_cast<char>((value >> shift) & 0xffU);
    }
    next_ = next;
  }

  /// Where the next bytes go.
  [[nodiscard]] char* room_for(std::size_t bytes) {
    if (static_cast<std::size_t>(end_ - next_) < bytes) grow(bytes);
    return next_;
  }
  void grow(std::size_t bytes);

  std::array<char, 384> small_{};  // Most rows, bodies and answers fit here.
  std::string large_;              // Unless this is empty, it has the bytes and room for more.
  char* next_ = small_.data();
  char* end_ = small_.data() + small_.size();
  std::uint64_t version_ = unversioned;
};

/// Never reads past the end and allocates no more than the bytes left could fill, a little room to
/// begin with apart: whatever the bytes are, the worst that happens is UnreadableRecord.
class Reader {
 public:
  template <class T>
  using Field = T&;

  Reader(std::string_view what, std::string_view bytes) : what_(what), bytes_(bytes) {}

  template <class... Ts>
  void operator()(Ts&... values) {
    (take(values), ...);
  }

  /// Of an older record they stay as they are by default.
  template <class... Ts>
  void since(std::uint64_t version, Ts&... values) {
    if (version_ >= version) (take(values), ...);
  }

  template <class... Ts>
  void optionals(std::optional<Ts>&... values) {
    const std::uint64_t present = mask(sizeof...(Ts));
    unsigned bit = 0;
    (((present >> bit++) & 1U ? take(values.emplace()) : values.reset()), ...);
  }

  template <std::same_as<bool>... Bools>
  void flags(Bools&... values) {
    const std::uint64_t set = mask(sizeof...(Bools));
    unsigned bit = 0;
    ((values = ((set >> bit++) & 1U) != 0), ...);
  }

  template <class T, std::same_as<bool>... Bools>
  void flags_and(std::optional<T>& value, Bools&... values) {
    bool there = false;
    flags(values..., there);
    value.reset();
    if (there) take(value.emplace());
  }

  std::uint64_t version(std::uint64_t newest);  // the first thing to read
  void end();                                   // the last
  [[noreturn]] void refuse(std::string_view why) const;

 private:
  void take(std::string& text) { text.assign(slice()); }
  void take(text::JsonText& text) { text = text::JsonText(std::string(slice())); }
  void take(ModuleHash& hash) { hash.value = eight_bytes(); }
  void take(JobId& id) { id.value = signed_number(); }
  void take(std::int32_t& value);
  void take(double& value);
  void take(Duration& value) { value = Duration(signed_number()); }
  void take(TimePoint& value) { value = TimePoint(Duration(signed_number())); }

  template <class T>
  void take(std::vector<T>& values) {
    const std::uint64_t count = unsigned_number();
    if (count > left()) refuse("it counts more elements than bytes are left");
    values.clear();
    values.reserve(std::min<std::uint64_t>(count, reserved_max));
    for (std::uint64_t taken = 0; taken < count; ++taken) take(values.emplace_back());
  }
  template <class T>
  void take(std::optional<T>& value) {
    optionals(value);
  }
  template <class T>
  void take(Rare<T>& value) {
    value = Rare<T>();
    if (mask(1) != 0) take(value.ensure());
  }
  template <class... Ts>
  void take(std::variant<Ts...>& value) {
    const std::uint64_t index = unsigned_number();
    if (index >= sizeof...(Ts)) refuse("it holds an alternative this stepd does not know");
    std::uint64_t candidate = 0;
    ((candidate++ == index ? take(value.template emplace<Ts>()) : void()), ...);
  }
  template <class T>
  requires std::is_enum_v<T>
  void take(T& value) {
    const std::uint64_t number = unsigned_number();
    // Whatever lies beyond the last was written by a newer stepd.
    if (number >= enumerators<T>.size()) {
      refuse("it holds an enumerator this stepd does not know");
    }
    value = static_cast<T>(number);
  }
  template <std::unsigned_integral T>
  void take(T& value) {
    const std::uint64_t number = unsigned_number();
    if (number > std::numeric_limits<T>::max()) refuse("a number is too large for its field");
    value = static_cast<T>(number);
  }
  template <class T>
  requires std::is_class_v<T>
  void take(T& value) {
    if constexpr (!std::is_empty_v<T>) fields(*this, value);
  }

  [[nodiscard]] std::size_t left() const { return bytes_.size() - place_; }
  [[nodiscard]] std::uint64_t mask(std::size_t bits);
  [[nodiscard]] std::uint64_t unsigned_number() {
    const bool is_one_byte = left() != 0 && static_cast<unsigned char>(bytes_[place_]) < 0x80U;
    return is_one_byte ? static_cast<unsigned char>(bytes_[place_++]) : longer_number();
  }
  [[nodiscard]] std::uint64_t longer_number();
  [[nodiscard]] std::int64_t signed_number();
  [[nodiscard]] std::uint64_t eight_bytes();
  [[nodiscard]] std::string_view slice();

  static constexpr std::uint64_t reserved_max = 16;  // elements

  std::string_view what_;  // "definition": for messages
  std::string_view bytes_;
  std::size_t place_ = 0;
  std::uint64_t version_ = unversioned;
};

}  // namespace stepd::engine::codec
