#include "model/large_value.hpp"

#include <charconv>
#include <format>
#include <ranges>
#include <utility>

#include "base/encoding/hexadecimal.hpp"

namespace stepd::engine {
namespace {

constexpr std::string_view stand_in_closing = "\"}";
constexpr std::size_t words_least = 6;

template <class Number>
bool read_number(std::string_view word, Number& number) {
  const auto [end, error] = std::from_chars(word.data(), word.data() + word.size(), number);
  return error == std::errc{} && end == word.data() + word.size();
}

}  // namespace

std::string to_json(const StandIn& stand_in) {
  std::string json =
      std::format("{}{} {} {} {} {} {}", text::stand_in_opening, std::to_underlying(stand_in.kind),
                  stand_in.owner.value, text::hexadecimal(stand_in.digest), stand_in.stored_bytes,
                  stand_in.whole_bytes, stand_in.count);
  for (const PieceOwner owner : stand_in.inner_owners) json += std::format(" {}", owner.value);
  return json.append(stand_in_closing);
}

std::optional<StandIn> parse_stand_in(std::string_view json) {
  if (!text::is_stand_in(json)) return std::nullopt;
  json.remove_prefix(text::stand_in_opening.size());
  const std::size_t end = json.find('"');
  if (end == std::string_view::npos || !json.substr(end).starts_with(stand_in_closing)) return {};
  std::vector<std::string_view> words;
  for (const auto word : json.substr(0, end) | std::views::split(' ')) words.emplace_back(word);
  if (words.size() < words_least || words[0].size() != 1) return std::nullopt;
  StandIn read{.digest = text::from_hexadecimal(words[2]).value_or(""),
               .kind = static_cast<StandIn::Kind>(words[0].front())};
  bool is_sound = read.digest.size() == digest_bytes && read_number(words[1], read.owner.value) &&
                  read_number(words[3], read.stored_bytes) &&
                  read_number(words[4], read.whole_bytes) && read_number(words[5], read.count);
  for (const std::string_view word : words | std::views::drop(words_least)) {
    PieceOwner owner;
    is_sound = is_sound && read_number(word, owner.value);
    read.inner_owners.insert(owner);
  }
  return is_sound ? std::optional(std::move(read)) : std::nullopt;
}

std::vector<PlacedStandIn> stand_ins_in(std::string_view bytes) {
  std::vector<PlacedStandIn> found;
  if (!bytes.contains('$')) return found;
  for (std::size_t at = bytes.find(text::stand_in_opening); at != std::string_view::npos;
       at = bytes.find(text::stand_in_opening, at + 1)) {
    auto stand_in = parse_stand_in(bytes.substr(at));
    if (!stand_in) continue;
    const std::size_t closing = bytes.find(stand_in_closing, at + text::stand_in_opening.size());
    found.push_back({at, closing + stand_in_closing.size(), *std::move(stand_in)});
  }
  return found;
}

std::set<PieceOwner> owners_named_in(std::string_view bytes) {
  std::set<PieceOwner> owners;
  for (PlacedStandIn& each : stand_ins_in(bytes)) {
    owners.insert(each.stand_in.owner);
    owners.merge(each.stand_in.inner_owners);
  }
  return owners;
}

std::size_t whole_size(std::string_view json) {
  std::size_t size = json.size();
  for (const auto& [begin, end, stand_in] : stand_ins_in(json)) {
    size = size - (end - begin) + stand_in.whole_bytes;
  }
  return size;
}

}  // namespace stepd::engine
