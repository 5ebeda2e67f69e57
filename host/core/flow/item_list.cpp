#include "host/core/flow/item_list.hpp"

#include "base/json/json_cursor.hpp"
#include "model/flow.hpp"

namespace stepd::flow {

ItemList::ItemList(const FlowCall& call)
    : list_(engine::items_in(call.request.args.view())),
      part_(engine::parse_stand_in(list_)),
      parts_(call.reader, call.request.tenant) {}

/// An item is complete if the window has a byte behind it, since the list ends with a bracket.
std::string_view ItemList::item_at(std::uint64_t offset) {
  if (!part_) return text::JsonCursor(list_.substr(offset)).take();
  for (std::size_t size = engine::piece_bytes - offset % engine::piece_bytes;;
       size += size + engine::piece_bytes) {
    if (offset >= window_offset_ && offset < window_offset_ + window_.size()) {
      const std::string_view rest = std::string_view(window_).substr(offset - window_offset_);
      const std::string_view item = text::JsonCursor(rest).take();
      const bool is_last_window = window_offset_ + window_.size() == part_->stored_bytes;
      if (item.size() < rest.size() || is_last_window) return item;
    }
    window_ = parts_.text_of(*part_, {.offset = offset, .size = size});
    window_offset_ = offset;
  }
}

}  // namespace stepd::flow
