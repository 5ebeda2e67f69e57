#include "base/json/completed.hpp"

#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "base/json/stand_in.hpp"

namespace stepd::text {
namespace {

namespace json = boost::json;

void append(std::string& to, JsonCursor& cursor, const json::value& value) {
  const json::object* object = value.if_object();
  const json::array* array = value.if_array();
  if ((object == nullptr && array == nullptr) || cursor.kind() == JsonCursor::Kind::string ||
      (object != nullptr && object->contains(stand_in_field) &&
       is_stand_in(JsonCursor(cursor).take()))) {
    to.append(cursor.take());
    return;
  }
  to.push_back(object ? '{' : '[');
  cursor.open();
  std::size_t place = 0;  // what was written comes first, in its order
  for (; cursor.more(); ++place) {
    if (place != 0) to.push_back(',');
    if (object) to.append(cursor.key()).append(":");
    append(to, cursor, object ? (object->begin() + place)->value() : array->at(place));
  }
  for (; object && place < object->size(); ++place) {
    const auto* const added = object->begin() + place;
    to.append(place == 0 ? "" : ",").append(in_quotes(added->key())).append(":");
    to.append(text_of(added->value()));
  }
  to.push_back(object ? '}' : ']');
}

}  // namespace

std::string completed(std::string_view json, const json::value& value) {
  std::string text;
  JsonCursor cursor(json);
  append(text, cursor, value);
  return text;
}

}  // namespace stepd::text
