#include "host/core/values/part_cutter.hpp"

#include <algorithm>
#include <utility>

#include "base/json/json_cursor.hpp"

namespace stepd::values {
namespace {

using engine::StandIn;
using engine::ValueReads;

/// An object with more fields is taken for a map, whose fields nobody reads by name.
constexpr std::size_t record_fields_max = 64;
constexpr std::size_t part_bytes_least = 64;

bool is_template_key(std::string_view key) {
  return (key.starts_with("\"$") || key.starts_with("\"\\")) &&
         text::unquoted(key).starts_with('$');
}

/// Copies a value once, and replaces its parts from the inside out.
class CutPass {
 public:
  /// The fine pass takes smaller parts, and also the large objects below the top.
  CutPass(std::string_view json, const CutRules& rules, const KeepPart& keep, bool is_fine)
      : json_(json),
        cursor_(json),
        rules_(rules),
        keep_(keep),
        is_fine_(is_fine),
        part_bytes_min_(is_fine ? std::max(rules.large_bytes / 8, part_bytes_least)
                                : rules.large_bytes) {}

  std::string result() && {
    copy(rules_.reads, rules_.is_template);
    return std::move(out_);
  }

 private:
  /// Returns whether the value has a template's object, which the engine must find.
  bool copy(const ValueReads* reads, bool is_template) {
    using Kind = text::JsonCursor::Kind;
    const Kind kind = cursor_.kind();
    if (reads != nullptr && reads->is_whole &&
        engine::whole_size(text::JsonCursor(cursor_).take()) <= rules_.readable_bytes) {
      out_ += text::without_blanks(cursor_.take());
      return is_template;
    }
    const bool is_stand_in = text::is_stand_in(json_.substr(cursor_.place()));
    if (!is_stand_in && (kind == Kind::array || kind == Kind::object)) {
      return copy_members(kind == Kind::object, reads, is_template);
    }
    const std::string_view value = cursor_.take();
    if (kind == Kind::string && value.size() >= part_bytes_min_) {
      put(std::string(value), {.whole_bytes = value.size()});
    } else {
      out_ += value;
    }
    return false;
  }

  bool copy_members(bool is_object, const ValueReads* reads, bool is_template) {
    const std::size_t begin = out_.size();
    bool has_template = false;
    std::size_t count = 0;
    out_ += is_object ? '{' : '[';
    for (cursor_.open(); cursor_.more(); ++count) {
      if (count != 0) out_ += ',';
      const std::string_view key = is_object ? cursor_.key() : "";
      if (is_object) out_.append(key) += ':';
      if (is_template && is_template_key(key)) {
        has_template = true;
        text::stands_for(key, "$literal") ? void(copy(reads, false))
                                          : void(out_ += text::without_blanks(cursor_.take()));
        continue;
      }
      const bool has_reads = reads != nullptr && !reads->members.empty();
      const ValueReads* member =
          has_reads ? reads->find(is_object ? text::unquoted(key) : std::to_string(count))
                    : nullptr;
      has_template = copy(member, is_template) || has_template;
    }
    out_ += is_object ? '}' : ']';
    const std::size_t size = out_.size() - begin;
    const bool is_record = is_object && count <= record_fields_max;
    const bool is_large = is_record ? is_fine_ && begin != 0 && size >= rules_.large_bytes
                                    : size >= (begin == 0 ? rules_.large_bytes : part_bytes_min_);
    const bool is_read = reads != nullptr && (is_record || size <= rules_.readable_bytes);
    if (!is_large || is_read || has_template) return has_template;
    std::string part = begin == 0 ? std::move(out_) : out_.substr(begin);
    out_.resize(begin);
    const std::size_t whole_bytes = engine::whole_size(part);
    put(std::move(part), {.whole_bytes = whole_bytes,
                          .kind = is_object ? StandIn::Kind::object : StandIn::Kind::list,
                          .count = count});
    return false;
  }

  void put(std::string part, StandIn described) {
    described.stored_bytes = part.size();
    out_ += engine::to_json(keep_(std::move(part), std::move(described)));
  }

  const std::string_view json_;
  text::JsonCursor cursor_;
  const CutRules& rules_;
  const KeepPart& keep_;
  const bool is_fine_;
  const std::size_t part_bytes_min_;
  std::string out_;
};

}  // namespace

text::JsonText with_stand_ins(const text::JsonText& json, const CutRules& rules,
                              const KeepPart& keep) {
  if (json.view().size() < rules.large_bytes) return json;
  std::string cut = CutPass(json.view(), rules, keep, false).result();
  if (cut.size() >= rules.large_bytes) cut = CutPass(cut, rules, keep, true).result();
  cut.shrink_to_fit();
  return text::JsonText(std::move(cut));
}

}  // namespace stepd::values
