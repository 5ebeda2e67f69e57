#pragma once

#include <vector>

#include "base/json/problem.hpp"
#include "model/catalogue.hpp"
#include "model/definition.hpp"
#include "model/message.hpp"

namespace stepd::engine {

/// What is wrong with a message that somebody wants published, by the places of POST /v1/messages:
/// its names, the size and form of its body, and what the loaded subscribers that would get it say
/// of that. Empty: it can be published.
[[nodiscard]] std::vector<text::Problem> problems_of(const Publish& message,
                                                     const Catalogue& catalogue,
                                                     const Limits& limits);

/// Lower case words with dots between them: what step types are called.
[[nodiscard]] bool is_dotted_name(std::string_view name);

/// The same: "site.register_user"; a fault's has "fault:" before it.
[[nodiscard]] bool is_message_type(std::string_view type);

}  // namespace stepd::engine
