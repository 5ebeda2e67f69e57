#include "base/schema/step_schema.hpp"

#include <boost/json/value.hpp>
#include <utility>

#include "base/json/json_value.hpp"
#include "base/schema/patterns.hpp"

namespace stepd::text {

StepSchema::StepSchema(JsonText text) : text_(std::move(text)) {
  if (empty()) return;
  value_ = std::make_shared<const boost::json::value>(value_of(view()));
  patterns_ = std::make_shared<const Patterns>(value());
}

}  // namespace stepd::text
