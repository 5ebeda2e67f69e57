#pragma once

#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>

namespace stepd::engine {

/// A name-based UUID (RFC 9562, version 5) of these parts, in 36 characters. Idempotency keys are
/// made of it, so it is part of the stored format: the same parts give the same text in every
/// release (A11).
[[nodiscard]] std::string cause_digest(std::initializer_list<std::string_view> parts);

/// Returns the `key_root` of a job whose key names its work for ever (A14).
[[nodiscard]] std::string root_of_job_key(std::uint64_t lineage, std::string_view tenant,
                                          std::string_view key);

/// Returns the `key_root` of a schedule's job for an instant (S1).
[[nodiscard]] std::string root_of_firing(std::uint64_t lineage, std::string_view cause);

/// Returns what stands for `digest` if its message reuses an id that has expired so many times.
[[nodiscard]] std::string in_generation(std::string digest, std::uint32_t generation);

}  // namespace stepd::engine
