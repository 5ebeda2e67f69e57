#include "host/features/content_hash.hpp"

#include "base/system/sha256.hpp"

namespace stepd::http {

engine::ContentHash content_hash(std::string_view canonical) { return {plugin::sha256(canonical)}; }

}  // namespace stepd::http
