#include "host/core/values/parts.hpp"

#include <algorithm>
#include <format>

#include "base/system/sha256.hpp"
#include "host/core/definition/value_reads.hpp"
#include "model/damage.hpp"

namespace stepd::values {
namespace {

using engine::digest_bytes;
using engine::piece_bytes;

constexpr std::size_t pieces_in(std::size_t bytes) {
  return (bytes + piece_bytes - 1) / piece_bytes;
}

}  // namespace

std::vector<engine::NewPieces> pieces_of(engine::NewPieces text) {
  std::vector<engine::NewPieces> levels;
  while (true) {
    for (std::size_t at = 0; at < text.bytes.size(); at += piece_bytes) {
      text.digests += plugin::sha256(std::string_view(text.bytes).substr(at, piece_bytes));
    }
    const engine::NewPieces& level = levels.emplace_back(std::move(text));
    if (level.digests.size() <= digest_bytes) return levels;
    text = {.tenant = level.tenant, .owner = level.owner, .job = level.job, .bytes = level.digests};
  }
}

std::string PartReader::text_of(const engine::StandIn& part) {
  seen_.emplace(part.digest, part.owner);
  return text_of(part, {.size = part.stored_bytes});
}

std::string PartReader::text_of(const engine::StandIn& part, Range range) {
  if (range.offset >= part.stored_bytes) return {};
  range.size = std::min(range.size, part.stored_bytes - range.offset);
  return read(part, part.stored_bytes, range);
}

/// Reads from the level of the tree that has so many bytes.
std::string PartReader::read(const engine::StandIn& part, std::size_t level_bytes, Range range) {
  const std::size_t first = range.offset / piece_bytes;
  const std::size_t count = pieces_in(range.offset + range.size) - first;
  const std::string digests =
      level_bytes <= piece_bytes
          ? part.digest
          : read(part, pieces_in(level_bytes) * digest_bytes,
                 {.offset = first * digest_bytes, .size = count * digest_bytes});
  auto bytes = reader_.pieces(tenant_, part.owner, digests);
  if (!bytes || bytes->size() < range.offset % piece_bytes + range.size) {
    throw engine::DamagedRecord(
        std::format("a stored value of {} bytes is damaged or has been removed", part.whole_bytes),
        "restore the store from a backup, or cancel the job");
  }
  bytes->erase(0, range.offset % piece_bytes).resize(range.size);
  return *std::move(bytes);
}

text::JsonText PartReader::filled(const text::JsonText& json) {
  if (!text::has_stand_in(json.view())) return json;
  std::string whole;
  whole.reserve(engine::whole_size(json.view()));
  engine::append_whole(whole, json.view(), *this);
  return text::JsonText(std::move(whole));
}

}  // namespace stepd::values
