#include "host/features/jobs/render.hpp"

namespace stepd::http {

std::string_view name_of(plugin::Standing standing) {
  switch (standing) {
    case plugin::Standing::loaded:
      return "loaded";
    case plugin::Standing::refused:
      return "refused";
    case plugin::Standing::replaced:
      return "replaced";
    case plugin::Standing::withdrawn:
      return "withdrawn";
  }
  return "";
}

void write_plugin(JsonWriter& json, const plugin::PluginLine& line) {
  json.begin_object();
  json.member_or_null("id", line.id);
  json.member_or_null("version", line.version);
  json.member("file", line.file);
  json.member_or_null("module",
                      line.module == engine::ModuleHash{} ? std::string{} : to_text(line.module));
  json.member_or_null("sdk", line.sdk);
  json.key("step_types");
  json.begin_array();
  for (const std::string& type : line.step_types) json.text(type);
  json.end_array();
  json.member("state", name_of(line.standing));
  json.member_or_null("refused", line.refused);
  json.member("in_process", line.in_process);
  json.member("network", line.fence.network);
  json.key("writes");
  if (line.fence.writes) {
    json.begin_array();
    for (const auto& place : *line.fence.writes) json.text(place);
    json.end_array();
  } else {
    json.null();
  }
  json.member_or_null("sha256", line.sha256);
  json.key("libraries");
  json.begin_array();
  for (const plugin::LibraryLine& library : line.libraries) {
    json.begin_object();
    json.member("file", library.file);
    json.member("sha256", library.sha256);
    json.end_object();
  }
  json.end_array();
  json.member_or_null("signed_by", line.signed_by);
  json.member_or_null("warning", line.warning);
  json.end_object();
}

}  // namespace stepd::http
