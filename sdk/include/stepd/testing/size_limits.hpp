#pragma once

#include <cstddef>
#include <stdexcept>
#include <stepd/testing/record.hpp>
#include <string>
#include <string_view>

/// The test kit applies stepd's limits on the size of arguments and outputs.
namespace stepd::detail {

[[nodiscard]] inline std::length_error too_large(const std::string& subject, std::size_t bytes,
                                                 const std::string& setting, std::size_t limit,
                                                 const char* field) {
  return std::length_error(subject + " " + std::to_string(bytes) + " bytes, but stepd's " +
                           setting + " is " + std::to_string(limit) +
                           ": put large data into job.files and pass its path, or raise the " +
                           "setting in [limits], and surroundings." + field + " in this test");
}

/// Throws std::length_error if stepd would refuse arguments of this size.
inline void check_arguments_size(std::size_t bytes, std::string_view owner,
                                 const testing::Surroundings& around) {
  if (bytes <= around.args_bytes_max) return;
  throw too_large("the arguments of " + std::string(owner) + " have", bytes, "args_bytes_max",
                  around.args_bytes_max, "args_bytes_max");
}

/// Throws std::length_error if stepd would refuse an output of this size.
inline void check_output_size(std::size_t bytes, std::string_view owner,
                              const testing::Surroundings& around) {
  if (bytes <= around.text_max) return;
  throw too_large("the output of " + std::string(owner) + " has", bytes, "output_bytes_max",
                  around.text_max, "text_max");
}

/// Throws std::length_error if stepd would park a function whose results have this size.
inline void check_history_size(std::size_t bytes, const std::string& function) {
  if (bytes <= std::size_t{256} << 20U) return;
  throw std::length_error("the results of the operations of " + function +
                          " have more than 256 MiB: divide the function into sub-workflows");
}

}  // namespace stepd::detail
