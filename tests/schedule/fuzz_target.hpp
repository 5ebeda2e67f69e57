#pragma once

#include <cstddef>
#include <cstdint>

/// libFuzzer's entry point. It parses the bytes as a cron expression, and aborts if the message is
/// malformed, or if an accepted expression never fires or its instants contradict each other.
// NOLINTNEXTLINE(readability-identifier-naming)
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size);
