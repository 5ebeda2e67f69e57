#include "host/executors/diagnostics/debug_info.hpp"

#include <dwarf.h>
#include <elfutils/libdwfl.h>

#include <boost/core/demangle.hpp>
#include <filesystem>
#include <map>
#include <memory>
#include <optional>
#include <ranges>

#include "base/encoding/hexadecimal.hpp"

namespace stepd::diagnostics {
namespace {

using contained::StackFrame;
using contained::StackTrace;

int find_no_debug_file(Dwfl_Module*, void**, const char*, Dwarf_Addr, const char*, const char*,
                       GElf_Word, char**) {
  return -1;
}

// The standard search is not used, because it may ask a debuginfod server.
constexpr Dwfl_Callbacks with_debug_files{.find_debuginfo = dwfl_build_id_find_debuginfo};
// Reading those of the C library would take longer than all the rest.
constexpr Dwfl_Callbacks without_debug_files{.find_debuginfo = find_no_debug_file};

/// Demangles a name. A long one loses its template arguments.
std::string function_name(const char* symbol) {
  constexpr std::size_t long_from = 80;
  if (symbol == nullptr) return {};
  std::string name = symbol;
  if (name.starts_with("_Z")) name = boost::core::demangle(symbol);
  if (name.size() < long_from) return name;
  std::string shorter;
  int depth = 0;
  for (const char c : name) {
    if (c == '>' && depth > 0) --depth;
    if (depth == 0) shorter += c;
    if (c == '<' && depth++ == 0) shorter += "...";
  }
  return depth == 0 ? shorter : name;  // The brackets of `operator<` have no partner.
}

const char* text_attribute(Dwarf_Die& entry, unsigned name) {
  Dwarf_Attribute attribute{};
  return dwarf_formstring(dwarf_attr_integrate(&entry, name, &attribute));
}

Dwarf_Word number_attribute(Dwarf_Die& entry, unsigned name) {
  Dwarf_Attribute attribute{};
  Dwarf_Word number = 0;
  return dwarf_formudata(dwarf_attr(&entry, name, &attribute), &number) == 0 ? number : 0;
}

std::string source_text(Dwarf_Die& unit, const char* file, Dwarf_Word line) {
  if (file == nullptr) return {};
  const char* folder = text_attribute(unit, DW_AT_comp_dir);
  const auto path = std::filesystem::path(folder == nullptr ? "" : folder) / file;
  return path.lexically_normal().string() + (line == 0 ? "" : ":" + std::to_string(line));
}

std::string source_at(Dwarf_Die& unit, Dwarf_Addr address) {
  Dwarf_Line* line = dwarf_getsrc_die(&unit, address);
  int number = 0;
  if (line == nullptr || dwarf_lineno(line, &number) != 0) return {};
  return source_text(unit, dwarf_linesrc(line, nullptr, nullptr), static_cast<Dwarf_Word>(number));
}

std::string source_of_call(Dwarf_Die& unit, Dwarf_Die& inlined) {
  Dwarf_Files* files = nullptr;
  if (dwarf_getsrcfiles(&unit, &files, nullptr) != 0) return {};
  const Dwarf_Word file = number_attribute(inlined, DW_AT_call_file);
  return source_text(unit, dwarf_filesrc(files, file, nullptr, nullptr),
                     number_attribute(inlined, DW_AT_call_line));
}

/// Collects the functions that have code, the outer ones first. `dwarf_getscopes` misses those in
/// namespaces and local classes, such as lambdas.
void collect_functions(Dwarf_Die& parent, std::vector<Dwarf_Die>& functions) {
  Dwarf_Die child{};
  for (int ended = dwarf_child(&parent, &child); ended == 0;
       ended = dwarf_siblingof(&child, &child)) {
    const int tag = dwarf_tag(&child);
    if ((tag == DW_TAG_subprogram || tag == DW_TAG_inlined_subroutine) &&
        (dwarf_hasattr(&child, DW_AT_low_pc) != 0 || dwarf_hasattr(&child, DW_AT_ranges) != 0)) {
      functions.push_back(child);
    }
    collect_functions(child, functions);
  }
}

/// A linker leaves the entries of the code that it discards, and moves them to address zero.
bool covers(Dwarf_Die& entry, Dwarf_Addr address) {
  Dwarf_Addr base = 0;
  Dwarf_Addr low = 0;
  Dwarf_Addr high = 0;
  for (auto next = dwarf_ranges(&entry, 0, &base, &low, &high); next > 0;
       next = dwarf_ranges(&entry, next, &base, &low, &high)) {
    if (low > 1 && low <= address && address < high) return true;
  }
  return false;
}

class DebugInfo final {
 public:
  explicit DebugInfo(const StackFrame& frame)
      : session_(dwfl_begin(is_of_runtime(frame) ? &without_debug_files : &with_debug_files),
                 dwfl_end) {
    std::error_code missing;
    if (!session_ || !std::filesystem::is_regular_file(frame.binary, missing)) return;
    module_ = dwfl_report_elf(session_.get(), "", frame.binary.c_str(), -1, 0, true);
    dwfl_report_end(session_.get(), nullptr, nullptr);
  }

  [[nodiscard]] StackTrace resolve(StackFrame frame) {
    if (module_ == nullptr) return {frame};
    frame.build_id = build_id();
    frame.function = symbol_at(frame.address);
    auto unit = unit_at(frame.address);
    if (!unit) return {frame};
    frame.source = source_at(*unit, frame.address);
    auto [known, is_new] = functions_.try_emplace(unit->addr);
    if (is_new) collect_functions(*unit, known->second);
    StackTrace frames;
    for (Dwarf_Die& function : known->second | std::views::reverse) {
      if (!covers(function, frame.address)) continue;
      const char* name = text_attribute(function, DW_AT_linkage_name);
      if (name == nullptr) name = text_attribute(function, DW_AT_name);
      if (dwarf_tag(&function) == DW_TAG_subprogram) {
        if (frame.function.empty()) frame.function = function_name(name);
        break;
      }
      frames.push_back(frame);
      frames.back().function = function_name(name);
      frame.source = source_of_call(*unit, function);
    }
    frames.push_back(std::move(frame));
    return frames;
  }

 private:
  [[nodiscard]] std::string build_id() const {
    const unsigned char* bytes = nullptr;
    GElf_Addr unused = 0;
    const int size = dwfl_module_build_id(module_, &bytes, &unused);
    if (size <= 0) return {};
    return text::hexadecimal(std::string(bytes, bytes + size));
  }

  [[nodiscard]] std::string symbol_at(Dwarf_Addr address) const {
    GElf_Off offset = 0;
    GElf_Sym symbol{};
    const char* name =
        dwfl_module_addrinfo(module_, address, &offset, &symbol, nullptr, nullptr, nullptr);
    return function_name(offset < symbol.st_size ? name : nullptr);
  }

  /// All units are searched, because clang writes no `.debug_aranges`.
  [[nodiscard]] std::optional<Dwarf_Die> unit_at(Dwarf_Addr address) const {
    Dwarf_Addr bias = 0;
    for (Dwarf_Die* unit = dwfl_module_nextcu(module_, nullptr, &bias); unit != nullptr;
         unit = dwfl_module_nextcu(module_, unit, &bias)) {
      if (covers(*unit, address)) return *unit;
    }
    return std::nullopt;
  }

  std::unique_ptr<Dwfl, decltype(&dwfl_end)> session_;
  Dwfl_Module* module_ = nullptr;
  std::map<const void*, std::vector<Dwarf_Die>> functions_;  // They are listed by unit.
};

}  // namespace

StackTrace resolve_frames(const StackTrace& trace) {
  std::map<std::string, DebugInfo> binaries;
  StackTrace resolved;
  for (const StackFrame& frame : trace) {
    DebugInfo& info = binaries.try_emplace(frame.binary, frame).first->second;
    for (StackFrame& each : info.resolve(frame)) resolved.push_back(std::move(each));
  }
  return resolved;
}

}  // namespace stepd::diagnostics
