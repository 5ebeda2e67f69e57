#include "plugins/brokers/kafka_rewound_range.hpp"

#include <sstream>

namespace brokers {

std::string offset_metadata(const RewoundRange& range) {
  if (range.from >= range.until) return "stepd";
  return "stepd rewind " + range.rewind + " " + std::to_string(range.from) + " " +
         std::to_string(range.until);
}

std::optional<RewoundRange> rewound_range_in(std::string_view metadata) {
  std::istringstream words{std::string{metadata}};
  std::string word;
  if (!(words >> word) || word != "stepd") return std::nullopt;
  RewoundRange range;
  return words >> word >> range.rewind >> range.from >> range.until ? range : RewoundRange{};
}

}  // namespace brokers
