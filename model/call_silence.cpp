#include "model/call_silence.hpp"

#include <chrono>

namespace stepd::engine {

Duration call_silence_max() { return std::chrono::hours(1); }

}  // namespace stepd::engine
